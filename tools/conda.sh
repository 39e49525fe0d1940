#!/usr/bin/env bash
# Installs programs that the tests need from conda-forge into build/NAME.
#   tools/conda.sh NAME [PACKAGE...]
set -euo pipefail

case $1 in
  apiserver) packages=(kubernetes-server=1.34) ;;
  helm) packages=(kubernetes-helm shellcheck lua actionlint) ;;
  seaweedfs) packages=(seaweedfs) ;;
  *) packages=("${@:2}") ;;
esac
exec micromamba create -y -q -p "$PWD/build/$1" -c conda-forge "${packages[@]}"
