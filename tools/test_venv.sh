#!/usr/bin/env bash
# Creates the environment of `make suite NAME=test-lowest` or `make suite NAME=test-newest` in build/.
#   tools/test_venv.sh lowest|newest PYTHON
set -euo pipefail

folder=build/$1 python=$2
newest=3.14

if [ "$1" = lowest ]; then
  # Install only wheels and prefer the oldest Python, because old releases have no wheels for newer Pythons and fail to
  # build on them.
  echo "zetcd: installing the lowest versions into $folder"
  if python3.11 -c 'import ensurepip' 2>/dev/null; then python=python3.11; fi
  "$python" -m venv --clear "$folder"
  "$2" tools/lowest.py >"$folder/requirements.txt"
  packages=(--only-binary :all: --requirement "$folder/requirements.txt")
else
  echo "zetcd: installing Python $newest and the dependencies into $folder"
  python=python$newest
  if ! $python -c 'import ensurepip' 2>/dev/null; then
    python=$PWD/build/python/bin/python$newest
    [ -x "$python" ] || tools/conda.sh python python=$newest
  fi
  "$python" -m venv --clear "$folder"
  packages=(--no-deps --require-hashes --requirement requirements-dev.lock)
fi
"$folder/bin/python" -m pip --disable-pip-version-check --quiet install --no-compile "${packages[@]}"
touch "$folder/.stamp"
