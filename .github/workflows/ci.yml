# The checks of each commit: the test command and the steps of `./check all`, spread over jobs.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

env:
  CARGO_INCREMENTAL: 0
  RUSTUP_TOOLCHAIN: "1.95"

jobs:
  # These need only Rust.
  quick:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: format, run: ./check format }
          - { name: tests, run: cargo test --workspace --all-features && ./check slow }
          - { name: tests on ARM, run: cargo test --workspace --all-features && ./check slow, system: ubuntu-24.04-arm }
          - { name: documentation, run: ./check docs }
          - { name: features, run: ./check features }
          - { name: lowest versions, run: ./check lowest }
          - { name: packages, run: ./check packages }
          - { name: rivals, run: ./check rivals }
          - { name: models, run: ./check madsim models stress }
          # The test suite uses Linux's system calls, so these run a cluster instead.
          - { name: macOS, run: "cargo run -- raft --for 10s --listen 127.0.0.1:0", system: macos-15 }
          - { name: Windows, run: "cargo run -- raft --for 10s --listen 127.0.0.1:0", system: windows-2025 }
    runs-on: ${{ matrix.system || 'ubuntu-24.04' }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install --profile minimal --component clippy,rustfmt ${{ env.RUSTUP_TOOLCHAIN }}
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.name }}
      - run: ${{ matrix.run }}

  # These need what .ci/install provides, which includes Debian's packages.
  installed:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: lints, steps: lints }
          - { name: platforms, steps: oldest platforms portable prost }
          - { name: servers and browser, steps: examples benches external jemalloc }
          - { name: instructions and drill, steps: instructions replay drill }
    runs-on: ubuntu-24.04
    container: rust:1.95-bookworm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup toolchain install --profile minimal --component clippy,rustfmt "$RUSTUP_TOOLCHAIN"
      - uses: Swatinem/rust-cache@v2
        with:
          key: ${{ matrix.name }}
      # The cache keeps only Cargo's own files intact.
      - run: rm -rf target/tools && .ci/install all
      - run: ./check ${{ matrix.steps }}

  # Advisories appear without a commit, so they are checked on a schedule.
  dependencies:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          rust-version: ${{ env.RUSTUP_TOOLCHAIN }}
          arguments: --workspace
          command: check bans licenses sources
