# Runs each suite of `make test-long` in its own job, with seeds that are derived from the date.
# The summary of a failed job shows the command that replays it.
name: Nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  plan:
    # GitHub's runners lack cgroup v1. To include the suites that need it, set this variable to the label of your own.
    runs-on: ${{ vars.NIGHTLY_RUNNER || 'ubuntu-24.04' }}
    outputs:
      suites: ${{ steps.plan.outputs.suites }}
      date: ${{ steps.plan.outputs.date }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - id: plan
        run: |
          suites=$(python3 -m tools.suites.long --list 2>>"$GITHUB_STEP_SUMMARY")
          printf 'suites=%s\ndate=%s\n' "$suites" "$(date --utc +%F)" >>"$GITHUB_OUTPUT"

  suite:
    needs: plan
    name: ${{ matrix.suite }}
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.plan.outputs.suites) }}
    runs-on: ${{ vars.NIGHTLY_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 330
    container:
      image: debian:bookworm
      # The tests make namespaces and loop devices, and keep stores in /dev/shm.
      # They also put overlays in /tmp, which therefore cannot be on the container's own overlay.
      options: --privileged --init --volume /dev:/dev --volume /tmp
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
      - run: .ci/install long
      - run: make test-long
        env:
          SUITES: ${{ matrix.suite }}
          DATE: ${{ needs.plan.outputs.date }}
          ZETCD_NO_SKIPS: "1"
