name: setup
description: Provides what .ci/run does not install by itself, in a container with Debian and Rust.

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      with:
        go-version-file: tests/cluster/kine/go.mod
        cache-dependency-path: tests/cluster/etcd/go.sum
    - uses: actions/setup-python@v6
      with:
        python-version-file: .python-version
    - uses: mamba-org/setup-micromamba@v2
      with:
        init-shell: none
    # The checkout has another owner than the container's user, and the tests ask Git for the tracked files.
    - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      shell: bash
