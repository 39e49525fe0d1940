name: CI

on:
  push:
    branches: [main]
  pull_request:
  # The release workflow runs this one before it publishes.
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    container:
      image: debian:bookworm
      # The tests make namespaces and loop devices, and keep stores in /dev/shm.
      # They also put overlays in /tmp, which therefore cannot be on the container's own overlay.
      options: --privileged --init --volume /dev:/dev --volume /tmp
    defaults:
      run:
        shell: bash
    steps:
      - name: Install what the actions need
        run: |
          apt-get update -qq
          apt-get install -y -qq --no-install-recommends bzip2 ca-certificates git
          git config --global --add safe.directory '*'
      - uses: actions/checkout@v7
        with:
          # The upgrade tests run earlier releases from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: .ci/run
