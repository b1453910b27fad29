# Runs an ordinary week on the official image of each supported minor version, and four upgrades.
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
          - 1.36.23
          - 1.37.14
          - 1.38.11
          - 1.39.0
          - 1.27.27 1.39.0
          - 1.33.18 1.39.0
          - 1.34.20 1.39.0
          - 1.36.23 1.39.0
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
