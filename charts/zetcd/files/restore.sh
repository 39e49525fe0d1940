#!/bin/sh
# Fills an empty volume before its member starts: restore.sh SERVICE-URL SNAPSHOT-FILE RESTORE-COMMAND...
# With a SNAPSHOT-FILE, it waits until that is there.
set -eu
service=$1 snapshot=$2
shift 2
cd /var/lib/zetcd

if [ -d data/wal ]; then
  echo "This member has data: nothing is restored."
  exit 0
fi
while :; do
  if ETCDCTL_ENDPOINTS=$service zetcdctl endpoint health >/dev/null 2>&1; then
    echo "The cluster serves, and fills this member: nothing is restored."
    exit 0
  fi
  if [ -z "$snapshot" ] || [ -e "$snapshot" ]; then
    break
  fi
  echo "Waiting for $snapshot; \`helm get notes\` shows how to copy it."
  sleep 3
done

# Under another name, so that an interrupted restore is not taken for data.
rm -rf restoring
"$@" --data-dir restoring
mv -T restoring data
rm -f "$snapshot"
sync -f .
