# Runs each long stage of .ci/run that needs no real nodes, other than the benchmarks.
name: weekly

on:
  schedule:
    - cron: "17 3 * * 6"
  workflow_dispatch:

permissions:
  contents: read

env:
  CARGO_INCREMENTAL: "0"

jobs:
  stage:
    strategy:
      fail-fast: false
      matrix:
        stage: [fresh-seeds, year, packages, all-tests, all-control-plane, mutants, kine, doc]
    runs-on: ubuntu-24.04
    timeout-minutes: 340
    # The container of ci.yaml.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
          # In stage `packages`, Cargo clones the checkout.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - run: .ci/run tools ${{ matrix.stage }}
