# Checks that take long, or whose result can change without a commit.
name: Scheduled

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: fuzzing, step: fuzz }
          - { name: drills, step: drills, minutes: 180 }
          - { name: demonstrations, step: demonstrations }
          - { name: simulation, step: simulation, minutes: 360 }
          - { name: sanitizer, step: longer }
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ matrix.minutes || 120 }}
    env:
      RUSTUP_TOOLCHAIN: "1.95"
      TACHOMETER_FUZZ_SECONDS: 120
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install --profile minimal "$RUSTUP_TOOLCHAIN"
      - run: ./check ${{ matrix.step }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: findings-${{ matrix.name }}
          path: fuzz/artifacts

  # What a new project gets: the newest release of each dependency, on the newest compiler.
  newest:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    env:
      RUSTUP_TOOLCHAIN: stable
      CARGO_RESOLVER_INCOMPATIBLE_RUST_VERSIONS: allow
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install --profile minimal stable
      - run: ./check newest
      - run: cargo update && cargo test --workspace --all-features && ./check slow

  # Miri selects the portable back end. It is too slow for the tests, so it runs the program of `./check portable`.
  miri:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    env:
      RUSTUP_TOOLCHAIN: nightly
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install --profile minimal --component miri,rust-src nightly
      - run: .ci/prometheus miri

  advisories:
    strategy:
      fail-fast: false
      matrix:
        # Each has a lock file of its own.
        manifest: [Cargo.toml, benches/rivals/Cargo.toml]
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - uses: EmbarkStudios/cargo-deny-action@v2
        with:
          rust-version: "1.95"
          manifest-path: ${{ matrix.manifest }}
          arguments: --workspace
          command: check advisories
