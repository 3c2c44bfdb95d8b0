# Runs some steps of `.ci/run`, for the other workflows.
name: Linux

on:
  workflow_call:
    inputs:
      steps:
        type: string
        required: true

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      CI_SEEDS: "60"
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Install the toolchain of rust-toolchain.toml
        run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ inputs.steps }}
      - name: Install micromamba
        uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Allow the user namespaces that tests create, and let them reach the tools in the cache
        run: |
          sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
          chmod o+x "$HOME"
      - name: Run the checks, as root so that no test is skipped
        run: sudo --preserve-env env "PATH=$PATH" .ci/run ${{ inputs.steps }}
      - name: Let the cache read the files that root has built
        run: mkdir -p target && sudo chown -R "$USER" target ~/.cargo
