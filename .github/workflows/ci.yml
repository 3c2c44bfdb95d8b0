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
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: lints, steps: system_packages format deny workflows book scripts clippy docs }
          # A new advisory can fail any commit, so it must not hide another result.
          - { name: advisories, steps: advisories }
          - { name: rust, steps: system_packages build arrows tidy generated deploy tests clients vectors simulate examples }
          - { name: lab, steps: harnesses servers }
          - { name: long, steps: long }
          - { name: networks, steps: networks }
          - { name: platforms, steps: system_packages platforms }
          - { name: systemd, steps: systemd }
          - { name: docker, steps: docker }
    uses: ./.github/workflows/linux.yml
    with:
      steps: ${{ matrix.steps }}

  macos:
    strategy:
      fail-fast: false
      matrix:
        # The image `xcode-27` runs macOS 27.
        runner: [macos-15, xcode-27]
    runs-on: ${{ matrix.runner }}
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
        with:
          # Both runners are Darwin on arm64, and one must not load the other's macro libraries.
          key: ${{ matrix.runner }}
      - run: cargo test --locked --workspace --no-fail-fast
