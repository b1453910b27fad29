# What takes too long for each change: whole sweeps, new seeds, a Mac, and checks of the dependencies and the toolchain.
name: Weekly

on:
  schedule:
    - cron: "17 3 * * 0"
  workflow_dispatch:
    inputs:
      seed:
        description: The seed of an earlier run that you want to repeat

permissions:
  contents: read

env:
  ELYSIACTL_TEST_SEED: ${{ inputs.seed || format('{0}00000', github.run_number) }}

jobs:
  sweeps:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        part: [1, 2, 3, 4, 5, 6]
    env:
      ELYSIACTL_TEST_WHOLE: 1
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: .ci/thorough --partition hash:${{ matrix.part }}/6

  simulations:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: echo "ELYSIACTL_TEST_SEED=$ELYSIACTL_TEST_SEED" | tee -a "$GITHUB_STEP_SUMMARY"
      - run: ELYSIACTL_TEST_WHOLE=1 cargo test --locked
      # A seed alone gives each simulation one history. With a duration, the next seeds follow.
      - run: ELYSIACTL_TEST_DURATION=30m .ci/thorough --test simulation
        if: ${{ !cancelled() }}

  macos:
    runs-on: macos-15 # Apple silicon
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: cargo test --locked --no-fail-fast

  checks:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: cargo install --locked cargo-deny && cargo deny check
      - run: rustup toolchain install 1.92 --profile minimal && cargo +1.92 check --locked
        if: ${{ !cancelled() }}
      - run: RUSTDOCFLAGS='-D warnings' cargo doc --locked --no-deps --lib
        if: ${{ !cancelled() }}
