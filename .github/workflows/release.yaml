# Publishes a tag vX.Y.Z under this repository's name: the image, the chart, the command line and an SBOM, all signed.
# Started by hand, it is a rehearsal: it builds and tries the same, and neither logs in, pushes nor signs.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

env:
  PUBLISHES: ${{ github.event_name == 'push' }}
  REGISTRY: ghcr.io
  # The version of deploy/image/Dockerfile.
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  check:
    runs-on: ubuntu-24.04
    outputs:
      version: ${{ steps.names.outputs.version }}
      image: ${{ steps.names.outputs.image }}
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - id: names
        name: Check that the tag is the version
        run: |
          version=$(cargo metadata --no-deps --format-version 1 | jq -r '.packages[] | select(.name == "maint").version')
          [[ $GITHUB_REF_TYPE != tag ]] || test "v$version" = "$GITHUB_REF_NAME"
          echo "version=$version" >>"$GITHUB_OUTPUT"
          echo "image=$REGISTRY/${GITHUB_REPOSITORY,,}" >>"$GITHUB_OUTPUT"
      - run: cargo install --locked cargo-deny@0.19.0
      - run: cargo deny --locked check
      - run: "MAINT_TEST_CI=1 cargo test --locked -- --include-ignored --skip tools::"

  image:
    needs: check
    strategy:
      matrix:
        include:
          - {arch: amd64, runner: ubuntu-24.04}
          - {arch: arm64, runner: ubuntu-24.04-arm}
    runs-on: ${{ matrix.runner }}
    permissions:
      contents: read
      packages: write
    env:
      TAG: ${{ needs.check.outputs.image }}:${{ needs.check.outputs.version }}-${{ matrix.arch }}
    steps:
      - uses: actions/checkout@v4
      - name: Build and try the image
        run: |
          docker build -f deploy/image/Dockerfile -t "$TAG" \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" .
          docker run --rm --read-only -v "$PWD/tests/fixtures/three-node-k3s:/dump:ro" "$TAG" check worker2 --from /dump
      - name: Push
        if: env.PUBLISHES == 'true'
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker push "$TAG"

  # Not static: on a workstation, glibc loads the shared libraries that nsswitch.conf names. The binary needs at
  # most the glibc that it is built with, so Linux builds in a container with 2.31, where rustup adds the toolchain.
  cli:
    needs: check
    strategy:
      fail-fast: false
      matrix:
        include:
          - {name: linux-amd64, runner: ubuntu-24.04, container: "rust:1-bullseye"}
          - {name: linux-arm64, runner: ubuntu-24.04-arm, container: "rust:1-bullseye"}
          - {name: darwin-arm64, runner: macos-15, container: ""}
    runs-on: ${{ matrix.runner }}
    container: ${{ matrix.container }}
    env:
      ARCHIVE: maint-${{ needs.check.outputs.version }}-${{ matrix.name }}.tar.gz
      # `maint init` prints this address.
      MAINT_CHART: oci://${{ needs.check.outputs.image }}/charts/maint
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - name: Build and try the binary
        run: |
          cargo build --locked --release --bin maint
          target/release/maint check worker2 --from tests/fixtures/three-node-k3s
          tar -czf "$ARCHIVE" LICENSE -C target/release maint
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.name }}
          overwrite: true
          path: ${{ env.ARCHIVE }}

  # What a cluster needs does not wait for the command line.
  image-and-chart:
    needs: [check, image]
    runs-on: ubuntu-24.04
    permissions:
      contents: read
      packages: write
      # cosign signs with this workflow's identity.
      id-token: write
    env:
      VERSION: ${{ needs.check.outputs.version }}
      IMAGE: ${{ needs.check.outputs.image }}
    steps:
      - uses: actions/checkout@v4
      - uses: azure/setup-helm@v4
      - uses: sigstore/cosign-installer@v3
      - name: Package the chart
        run: |
          sed -i "s|^  repository: \"\"|  repository: $IMAGE|" deploy/chart/values.yaml
          helm lint --strict deploy/chart
          helm package deploy/chart --destination dist
      - uses: anchore/sbom-action@v0
        with:
          file: Cargo.lock
          format: spdx-json
          output-file: dist/maint.spdx.json
          upload-artifact: false
          upload-release-assets: false
      - uses: actions/upload-artifact@v4
        with:
          name: chart-and-sbom
          overwrite: true
          path: dist
      - name: Log in
        if: env.PUBLISHES == 'true'
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          helm registry login "$REGISTRY" --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
      - name: Publish and sign the image and the chart
        if: env.PUBLISHES == 'true'
        run: |
          digest_of() { docker buildx imagetools inspect --raw "$1" | sha256sum | sed 's/^/sha256:/; s/ .*//'; }
          docker buildx imagetools create --tag "$IMAGE:$VERSION" "$IMAGE:$VERSION"-{amd64,arm64}
          digest=$(digest_of "$IMAGE:$VERSION")
          cosign sign --yes --recursive "$IMAGE@$digest"
          cosign attest --yes --type spdxjson --predicate dist/maint.spdx.json "$IMAGE@$digest"

          helm push "dist/maint-$VERSION.tgz" "oci://$IMAGE/charts" 2>&1 | tee pushed
          cosign sign --yes "$IMAGE/charts/maint@$(sed -n 's/^Digest: //p' pushed)"

  # It has the binaries that were built. If a failed build is run again, this job follows and adds its file.
  release:
    needs: [check, image-and-chart, cli]
    if: ${{ !cancelled() && needs.image-and-chart.result == 'success' }}
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      id-token: write
    env:
      VERSION: ${{ needs.check.outputs.version }}
      IMAGE: ${{ needs.check.outputs.image }}
    steps:
      - uses: sigstore/cosign-installer@v3
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true
      - run: sha256sum maint* | tee SHA256SUMS
      - name: Create the release
        if: env.PUBLISHES == 'true'
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          cosign sign-blob --yes --bundle SHA256SUMS.bundle SHA256SUMS
          if gh release view "$GITHUB_REF_NAME" >/dev/null; then
            gh release upload "$GITHUB_REF_NAME" --clobber ./*
          else
            notes="The chart is \`oci://$IMAGE/charts/maint\`, version $VERSION, and the image is \`$IMAGE:$VERSION\`."
            gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes --notes "$notes" ./*
          fi
