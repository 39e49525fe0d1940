# shellcheck shell=bash
# As on_call.sh, for commands that need the files of a member or its archive.

set -a
# shellcheck disable=SC1091
. /etc/zetcd/root.env && . /etc/zetcd/archive.env
set +a
zetcd config check --show /etc/zetcd/config.toml
zetcd backup list "$ZETCD_ARCHIVE" --json --write-check

# The encrypted data of a stopped member, which the restore has moved aside.
stopped=$(ls -d /var/lib/zetcd/data.* | tail -1)
zetcd check --from oldest --data-dir "$stopped"
zetcd wal dump "$stopped/wal" >/dev/null
zetcdutl export --data-dir "$stopped" kept.db
zetcdutl export --data-dir "$stopped" --min-index 1 salvaged.db
zetcdutl defrag --data-dir "$stopped"

systemctl stop zetcd-archive
zetcd backup end /etc/zetcd/config.toml
systemctl start zetcd-archive
