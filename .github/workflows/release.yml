# A tag such as v1.0.0 builds the release files, and attaches them to a draft release. No signing key is stored here,
# so a maintainer signs and publishes the draft: see "Make a release" in CONTRIBUTING.md.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions: {}

defaults:
  run:
    shell: bash

jobs:
  build:
    runs-on: ubuntu-24.04
    # Each of the two optimized builds takes 50 minutes of CPU time. A hosted runner ends a job after six hours.
    timeout-minutes: 300
    container: rust:1.100-bookworm
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Compare the tag with the version
        run: |
          version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
              echo "error: the tag is $GITHUB_REF_NAME, but the version in Cargo.toml is $version" >&2
              exit 1
          fi
      - name: Install the tools
        run: |
          chown -R root: . "$HOME"
          apt-get update -qq
          apt-get install -qq -y --no-install-recommends elfutils python3-venv rpm xz-utils
          rustup target add aarch64-unknown-linux-gnu
      - run: packaging/release
      - uses: actions/upload-artifact@v6
        with:
          name: release
          path: target/packages/release
          if-no-files-found: error

  # A separate job, so that the build scripts of dependencies never run with a token that can write.
  attach:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: release
      - name: Create the draft release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum --check --strict SHA256SUMS
          options=(--draft --verify-tag --title "ecconfigd ${GITHUB_REF_NAME#v}" --notes "See CHANGELOG.md.")
          [[ $GITHUB_REF_NAME != *-* ]] || options+=(--prerelease)
          gh release create "$GITHUB_REF_NAME" "${options[@]}" ecconfigd* SHA256SUMS
