name: CI

on:
  push:
  pull_request:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  run:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The tests need root on Debian, create namespaces and run scripts in /dev/shm. They also mount overlays, whose
    # directories cannot be on the container's own overlay.
    container: &debian
      image: rust:1.100-bookworm
      options: --privileged --init --tmpfs /dev/shm:exec --volume /tmp --volume /var/cache
    steps:
      - &checkout
        uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - &micromamba
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - &prepare
        run: |
          chown -R root: . "$HOME"
          chmod 1777 /tmp
          rustup component add clippy rustfmt
      - run: .ci/run

  list:
    if: &scheduled github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - *checkout
      - id: list
        run: |
          steps=$(awk '/^(step|begin) / { print $2 }' .ci/extended | jq -cnR '[inputs] - ["install", "build"]')
          echo "steps=$steps" >>"$GITHUB_OUTPUT"

  # One job for each step, because a hosted runner ends a job after six hours. The script allows one hour each for
  # install, build and the step.
  extended:
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 190
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    container: *debian
    steps:
      - *checkout
      - *micromamba
      - *prepare
      - run: .ci/extended "$STEP"
        env:
          STEP: ${{ matrix.step }}

  advisories:
    if: *scheduled
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container: rust:1.100-bookworm
    steps:
      - *checkout
      - run: cargo install --locked --debug cargo-deny@^0.19
      - run: cargo deny --locked check advisories
