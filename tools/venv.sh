#!/usr/bin/env bash
# Creates a virtual environment with Python 3.15 or newer.
#   tools/venv.sh FOLDER
set -euo pipefail

for python in python3 python3.15; do
  if "$python" -c 'import sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null; then
    echo "zetcd: creating $1" >&2
    exec "$python" -m venv --clear "$1"
  fi
done
echo "zetcd: Python 3.15 or newer is needed; found: $(python3 --version 2>&1 || true)" >&2
echo "zetcd: put python3.15 on the PATH; see \"Install Python\" in docs/setup.md" >&2
exit 1
