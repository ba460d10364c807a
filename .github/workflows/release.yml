name: Release
on:
  push: { tags: ['v[0-9]+.[0-9]+.[0-9]+'] }
permissions: { contents: read }

jobs:
  # A wrong tag fails here, before the long tests.
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - run: sh bin/release "$GITHUB_REF_NAME"

  test:
    needs: version
    uses: ./.github/workflows/full.yml

  publish:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions: { contents: write }
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      # On Debian 12, because the PKCS#11 addon needs a C library at least as new as the one that it was built with.
      # The container builds from a copy and has no token, so a dependency's code cannot write to the repository.
      - name: Build the package, install it, and run the smoke test
        run: |
          docker run --rm --init --volume "$PWD:/source:ro" --volume "$RUNNER_TEMP/out:/out" node:24-bookworm sh -ec '
            cp -R /source /quorate && cd /quorate
            sh bin/release "$1" /out/release
            npm install --global --prefix /installed /out/release/quorate-*.tgz
            sh bin/setup sh test/packaging/smoke /installed/bin/quorate' sh "$GITHUB_REF_NAME"
      - name: Publish the release
        working-directory: ${{ runner.temp }}/out/release
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file notes.md quorate-* SHA256SUMS
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
