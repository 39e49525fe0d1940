#!/bin/sh
# A copy of a pod has the id, keys and peers of the original. The first argument is the namespace of the release.
test "$POD_NAMESPACE" = "$1" || { echo "Error: this is a copy of a pod in the namespace $1" >&2; exit 3; }
shift; exec "$@"
