name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  linux:
    name: ${{ matrix.name }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: lints, steps: system_packages format deny workflows book scripts clippy api }
          - { name: rust, steps: system_packages build arrows tidy generated deploy tests clients vectors simulate examples }
          - { name: lab, steps: harnesses servers }
          - { name: released, steps: released }
          - { name: long, steps: long }
          - { name: networks, steps: networks }
          - { name: platforms, steps: system_packages platforms }
          - { name: systemd, steps: systemd }
          - { name: docker, steps: docker }
    env:
      CI_SEEDS: "60"
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          # `released` builds earlier commits.
          fetch-depth: 0
      - name: Install the toolchain of rust-toolchain.toml
        run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.name }}
      - name: Install actionlint
        if: matrix.name == 'lints'
        run: |
          go install github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
          echo "$(go env GOPATH)/bin" >>"$GITHUB_PATH"
      - name: Install cargo-deny
        if: matrix.name == 'lints'
        uses: taiki-e/install-action@v2
        with:
          tool: cargo-deny
      - name: Install micromamba
        uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Check the dependencies for advisories
        if: matrix.name == 'lints'
        run: cargo deny --locked --workspace check advisories
      - name: Allow the user namespaces that tests create
        run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - name: Run the checks, as root so that no test is skipped
        run: sudo --preserve-env env "PATH=$PATH" .ci/run ${{ matrix.steps }}
      - name: Let the cache read the files that root has built
        run: sudo chown -R "$USER" target ~/.cargo

  macos:
    runs-on: macos-15
    timeout-minutes: 60
    env:
      CARGO_INCREMENTAL: "0"
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Install the toolchain of rust-toolchain.toml
        run: rustup toolchain install
      - uses: Swatinem/rust-cache@v2
      - run: cargo test --locked --workspace --no-fail-fast
