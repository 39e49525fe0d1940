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

leave_if_served() {
  if ETCDCTL_ENDPOINTS=$service zetcdctl endpoint health >/dev/null 2>&1; then
    rm -rf restoring "$snapshot"
    echo "The cluster serves, and fills this member: nothing is restored."
    exit 0
  fi
}

while :; do
  leave_if_served
  if [ -z "$snapshot" ] || [ -e "$snapshot" ]; then
    break
  fi
  echo "Waiting for $snapshot; \`helm get notes\` shows how to copy it."
  sleep 3
done

# Under another name, so that an interrupted restore is not taken for data.
rm -rf restoring
"$@" --data-dir restoring
# The others may have begun meanwhile, and this restore may have read what they have archived.
leave_if_served
mv -T restoring data
rm -f "$snapshot"
sync -f .
echo "The data is in place, and the member starts: there is nothing to type."
