name: Tests
on:
  push: { branches: [main] }
  pull_request:
permissions: { contents: read }

jobs:
  # As root, because tests mount file systems and run servers as separate users. full.yml runs all tests every night.
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - uses: ./.github/actions/micromamba
      - run: sudo env "PATH=$PATH" bash .ci/run

  # The real tests need Debian on x86-64. These jobs install quorate as the manual says, and run test/packaging/smoke.
  platform:
    strategy:
      fail-fast: false
      matrix: { runner: [macos-15, macos-15-intel, ubuntu-24.04-arm] }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    env: { QUORATE_SETUP_SUDO: 1 }
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - if: runner.os == 'macOS'
        run: brew install gnupg softhsm opensc
      - run: npm run rehearse
      - run: npm run rehearse -- --seal 2-of-3
      - name: Pack and install
        run: |
          npm pack
          npm install --global --prefix "$RUNNER_TEMP/prefix" ./quorate-*.tgz
      - run: sh bin/setup sh test/packaging/smoke "$RUNNER_TEMP/prefix/bin/quorate"

  # In a step instead of a job container, so that the checkout action runs on the runner's own Node.
  alpine:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - run: >-
          docker run --rm --init --volume "$PWD:/quorate" --workdir /quorate node:24-alpine sh -ec
          'apk add gnupg openssh-client py3-pip && sh bin/setup sh test/packaging/smoke bin/quorate'
