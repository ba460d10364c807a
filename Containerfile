# The image for MPC nodes and CI jobs: podman build --tag quorate .
# It has quorate, Node and a shell. Add the program of a node on top: FROM quorate
FROM docker.io/library/node:24-trixie AS package
WORKDIR /quorate
COPY CHANGELOG.md LICENSE README.md package.json package-lock.json rolldown.config.ts ./
COPY bin bin
COPY ceremonies ceremonies
COPY docs docs
COPY examples examples
COPY src src
RUN npm pack
RUN npm install --global --prefix /installed --omit=optional --ignore-scripts quorate-*.tgz

FROM docker.io/library/debian:trixie-slim
COPY --from=package /usr/local/bin/node /usr/local/bin/
COPY --from=package /installed /usr/local
# As the manifests of `quorate deploy kubernetes` run it.
USER 10001:10001
CMD ["quorate", "help"]
