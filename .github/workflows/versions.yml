# Runs an ordinary week on the official image of each supported minor version and on `latest`, five upgrades, and the probes.
name: Versions

on:
  schedule:
    - cron: "43 3 * * 6"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install
      - run: |
          mkdir programs
          cargo test --no-run --test formats --test simulation --message-format json > built.json
          jq -r 'select(.executable) | "\(.target.name) \(.executable)"' built.json |
            while read -r name path; do cp "$path" "programs/$name"; done
      - uses: actions/upload-artifact@v7
        with:
          name: programs
          path: programs
          retention-days: 1

  week:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        versions:
          - 1.27.27
          - 1.28.16
          - 1.29.11
          - 1.30.23
          - 1.31.22
          - 1.32.27
          - 1.33.18
          - 1.34.20
          - 1.35.23
          - 1.36.24
          - 1.37.18
          - 1.38.26
          - 1.39.18
          - 1.40.12
          - 1.41.3
          - latest
          - 1.27.27 1.41.3
          - 1.33.18 1.41.3
          - 1.34.20 1.41.3
          - 1.36.24 1.41.3
          - 1.38.11 1.41.3
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: programs
          path: programs
      - run: sudo apt-get update && sudo apt-get install --yes nginx
      - env:
          VERSIONS: ${{ matrix.versions }}
        run: |
          images=()
          for version in $VERSIONS; do
            images+=("semitechnologies/weaviate:$version")
            docker pull --quiet "${images[-1]}"
          done
          chmod +x programs/*
          tests/scripts/week.py programs/elysiactl "${images[@]}" --test-programs programs

  probes:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    strategy:
      fail-fast: false
      matrix:
        # The columns of tests/scripts/probe_suite/answers.md. A newer version must answer as the last one.
        version: [1.30.23, 1.38.11, 1.39.18, 1.40.12, 1.41.3, latest]
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: programs
          path: programs
      - env:
          IMAGE: semitechnologies/weaviate:${{ matrix.version }}
        run: |
          docker pull --quiet "$IMAGE"
          tests/scripts/probes.py programs/elysiactl "$IMAGE"
