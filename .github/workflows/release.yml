# Builds the files of a release and attaches them to the workflow run. It publishes nothing.
name: Release files

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      - name: Install the tools that deploy/release and deploy/check-packages name
        run: |
          rustup toolchain install
          rustup target add x86_64-unknown-linux-musl aarch64-unknown-linux-musl
          pip install ziglang==0.17.1 cargo-zigbuild==0.24.1 maturin==1.17.0 uv
          cargo install --locked cargo-cyclonedx@0.5.10
      - run: deploy/release
      - run: deploy/check-packages wheel deb
      - uses: actions/upload-artifact@v7
        with:
          name: linux
          path: target/release-files
          if-no-files-found: error

  macos:
    runs-on: macos-15 # Apple silicon
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.13"
      - run: rustup toolchain install && pip install maturin==1.17.0
      # deploy/release needs Debian's tools, so the wheel is built directly.
      - run: maturin build --locked --profile dist --out target/release-files
      - run: pip install --no-index target/release-files/*.whl && elysiactl demo
      - name: Pack the program
        run: |
          name=elysiactl-$(elysiactl -V | awk 'NR == 1 { print $2 }')-aarch64-macos
          mkdir "$name"
          cp "$(command -v elysiactl)" LICENSE README.md CHANGELOG.md "$name"
          tar -czf "target/release-files/$name.tar.gz" "$name"
          cd target/release-files
          shasum -a 256 elysiactl-* > SHA256SUMS
      - uses: actions/upload-artifact@v7
        with:
          name: macos
          path: target/release-files
          if-no-files-found: error
