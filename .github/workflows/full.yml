name: All tests
on:
  schedule: [{ cron: '41 1 * * *' }]
  workflow_dispatch:
  workflow_call:
permissions: { contents: read }

jobs:
  full:
    runs-on: ubuntu-24.04
    timeout-minutes: 200
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - uses: ./.github/actions/micromamba
      # The DKLs23 library is for non-commercial use only, so each repository decides in a variable (CONTRIBUTING.md).
      - run: sudo env "PATH=$PATH" "QUORATE_TEST_DKLS=$DKLS" bash .ci/run --full
        env:
          DKLS: ${{ vars.QUORATE_TEST_DKLS }}
