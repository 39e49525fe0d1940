#!/usr/bin/env bash
# Compiles the wheel into dist/, and unpacks it in build/release. As root, it installs a C compiler if that is missing.
#   tools/wheel.sh PYTHON CACHE     CACHE holds the libraries of earlier builds; an empty one builds afresh
set -euo pipefail

python=$1 cache=$2

headers="import os, sysconfig, sys; sys.exit(not os.path.exists(sysconfig.get_path('include') + '/Python.h'))"
if ! "$python" -c "$headers"; then
  echo "zetcd: Python's headers are needed; a distribution's package is python3.15-dev or python3.15-devel" >&2
  exit 1
fi
if ! command -v cc >/dev/null; then
  if [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
    echo "zetcd: installing a C compiler"
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends gcc libc6-dev >/dev/null
  else
    echo "zetcd: a C compiler is needed; as root: apt-get install gcc libc6-dev" >&2
    exit 1
  fi
fi
if ! ${CC:-cc} -std=gnu23 -E - </dev/null >/dev/null; then
  echo "zetcd: the C compiler does not support C23; install GCC 16, or name another compiler in CC" >&2
  exit 1
fi
mkdir -p build dist
built=$(mktemp -d build/wheel.XXXXXX)
trap 'rm -rf "$built"' EXIT
env -u PYTHONPATH PYTHONHASHSEED=0 ZETCD_COMPILE=1 ZETCD_LIBRARIES="$cache" \
  "$python" -m hatchling build --target wheel --directory "$built" 2>&1 | sed -u "/^build.wheel/d; /warning: Treating generator/d"
# An identical build stays in place, because running tests may be using it.
if [ ! -e build/release/.stamp ] || ! diff -rq "$built" build/wheel >/dev/null 2>&1; then
  rm -rf build/release build/wheel
  install -D -m 644 -t build/wheel "$built"/*.whl
  "$python" -m zipfile -e build/wheel/*.whl build/release
  touch build/release/.stamp
fi
rm -f dist/*.whl
cp build/wheel/*.whl dist/
