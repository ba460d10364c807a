name: Install micromamba
description: bin/setup installs HashiCorp Vault and other servers with micromamba.
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        "$CONDA/bin/conda" create --yes --prefix "$RUNNER_TEMP/mamba" --override-channels --channel conda-forge micromamba
        sudo install "$RUNNER_TEMP/mamba/bin/micromamba" /usr/local/bin
