# Runs .ci/run without its stage `nodes`. The weekly workflow runs real nodes.
name: ci

on:
  push:
    branches: ["**"]
  pull_request:

permissions:
  contents: read

# The cache holds only dependencies, so incremental state would be written in vain.
env:
  CARGO_INCREMENTAL: "0"

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  run:
    name: .ci/run, without real nodes
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      # .ci/run installs Debian's packages. The version is that of deploy/image/Dockerfile.
      image: rust:1.100-bookworm
      # The control-plane cases create network namespaces.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - uses: Swatinem/rust-cache@v2
        with:
          # The linter has a directory of its own.
          cache-directories: target/lint
      - run: .ci/run --skip nodes

  macos:
    name: cargo test on macOS, for which the release has a binary
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: Swatinem/rust-cache@v2
      - run: "MAINT_TEST_CI=1 cargo test --locked -- --include-ignored --skip tools::"
