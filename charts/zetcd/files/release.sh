#!/bin/sh
# Runs a restore, unless the image is too old for it. The chart cannot tell that from a tag such as "stable".
version=$(zetcd version) || exit
case $version in "zetcd 0."[0-9].* | "zetcd 0.1"[0-3].*)
  echo "Error: this image has ${version%%,*}, which is too old for this chart." \
    "Set image.tag to 0.14.0 or later, upgrade the release, and delete its pods." >&2
  exit 3
esac
exec "$@"
