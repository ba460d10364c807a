name: Tests
on:
  push: { branches: [main] }
  pull_request:
permissions: { contents: read }

jobs:
  # Both suites, as .ci/run runs them: a missing server fails the run. As root, because tests mount file systems and run
  # servers as users of their own.
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - name: Install micromamba, with which bin/setup installs Vault
        run: |
          "$CONDA/bin/conda" create --yes --prefix "$RUNNER_TEMP/mamba" --override-channels --channel conda-forge micromamba
          sudo install "$RUNNER_TEMP/mamba/bin/micromamba" /usr/local/bin
      - run: sudo env "PATH=$PATH" bash .ci/run
