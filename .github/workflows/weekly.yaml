# Runs each long stage of .ci/run that needs no real nodes, other than the benchmarks, and stage `k3s` on k3s's releases.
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

  k3s:
    strategy:
      fail-fast: false
      matrix:
        # The oldest minor release that the chart accepts, and the newest.
        release: [v1.31.14+k3s1, v1.37.4+k3s1]
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    container:
      image: rust:1.100-bookworm
      options: --privileged --init
      volumes:
        # containerd cannot keep the nodes' images on the container's overlay file system.
        - cache:/var/cache
        - /lib/modules:/lib/modules:ro
    env:
      MAINT_TEST_K3S: /var/cache/k3s
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: .ci/run tools
      - name: Load the kernel's modules, which a node may not do
        run: |
          apt-get install -y -qq --no-install-recommends kmod
          modprobe --all overlay br_netfilter nf_conntrack vxlan
      - name: Download k3s, and check its sums
        shell: bash
        env:
          RELEASE: ${{ matrix.release }}
        run: |
          mkdir -p "$MAINT_TEST_K3S"
          cd "$MAINT_TEST_K3S"
          url=https://github.com/k3s-io/k3s/releases/download/${RELEASE/+/%2B}
          sums=$(curl --fail --silent --show-error --location --retry 3 "$url/sha256sum-amd64.txt")
          for file in k3s k3s-airgap-images-amd64.tar.zst; do
            curl --fail --silent --show-error --location --retry 3 --output "$file" "$url/$file"
            awk -v file="$file" '$2 == file' <<<"$sums" | sha256sum --check --strict
          done
          chmod +x k3s
      - run: .ci/run k3s
