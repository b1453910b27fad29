# Each run takes another seed, so the sampled sweeps reach new cases over time.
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

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    env:
      ELYSIACTL_TEST_SEED: ${{ inputs.seed || format('{0}000', github.run_number) }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: echo "ELYSIACTL_TEST_SEED=$ELYSIACTL_TEST_SEED" | tee -a "$GITHUB_STEP_SUMMARY"
      - run: .ci/run
      # A seed alone gives each simulation one history. With a duration, the next seeds follow.
      - run: ELYSIACTL_TEST_DURATION=15m .ci/thorough keeps_the_promises no_night_has_a_false_alarm
        if: ${{ !cancelled() }}
