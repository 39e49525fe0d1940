# Publishes a release when its tag is pushed. CONTRIBUTING.md lists the settings that the repository needs.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

env:
  TAG: ${{ github.ref_name }}

jobs:
  tag:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: make check-tag

  test:
    needs: tag
    uses: ./.github/workflows/ci.yml

  # This job only saves time, because `make release` builds any wheel that is missing.
  wheel:
    needs: tag
    strategy:
      matrix:
        python: ["3.15"]
        machine: [x86_64, aarch64]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: make wheels PYTHONS=${{ matrix.python }} MACHINES=${{ matrix.machine }}
      - uses: actions/upload-artifact@v7
        with:
          name: wheel-${{ matrix.python }}-${{ matrix.machine }}
          path: dist/all/*.whl

  publish:
    needs: [test, wheel]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    environment: release
    permissions:
      contents: write
      packages: write
      # The package index trusts this workflow's identity, so the repository stores no token.
      id-token: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - uses: actions/download-artifact@v8
        with:
          pattern: wheel-*
          path: dist/all
          merge-multiple: true
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Install the image builder and the emulator
        run: sudo apt-get update -qq && sudo apt-get install -y -qq buildah qemu-user-static
      - name: Name the registry after the repository
        run: echo "REGISTRY=ghcr.io/${GITHUB_REPOSITORY,,}" >>"$GITHUB_ENV"
      - run: make release
      - run: make release-images
      - run: make publish
        env:
          INDEX: ${{ vars.PACKAGE_INDEX || 'pypi' }}
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}
