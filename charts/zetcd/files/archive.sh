#!/bin/sh
# Keeps the archiver running until its pod stops: archive.sh DIRECTORY-TO-MAKE COMMAND...
# A sidecar that exits makes its pod unready, and trouble with the archive must not take a member out of service.
trap 'stop=1; kill $! 2>/dev/null' TERM
mkdir -p "$1"; shift
until [ "$stop" ]; do "$@" & wait $!; [ "$stop" ] || { sleep 10 & wait $!; }; done
wait
