# shellcheck shell=bash
# As on_call.sh, for the commands of a manually configured cluster. Root types them on node1.

/opt/zetcd/bin/pip install --quiet "$(ls ./zetcd-*.whl)[backup]"
mkdir new copy
zetcd keys --dir new alice
zetcd backup key backup.key >backup.pub
systemctl stop zetcd-archive
zetcd backup run /etc/zetcd/config.toml --to copy --once --recipient "$(grep -o 'age1[a-z0-9]*' backup.pub)" \
  --every 10 --base-every 24h --keep 7d --keep-weekly 26
systemctl start zetcd-archive
zetcd backup verify copy --identity backup.key --encryption-key-file /etc/zetcd/disk.keys
zetcd backup choose copy "$(ls copy)"
zetcd backup folders copy --json --cluster "$(ls copy)" --write-check --missing-ok --output folders.json --bytes-max 4096
zetcd backup restore --from copy --cluster "$(ls copy)" --identity backup.key \
  --encryption-key-file /etc/zetcd/disk.keys --data-dir from-the-copy --json
zetcd backup take-over --data-dir from-the-copy

mkdir -p /var/lib/prometheus/node-exporter
cp deploy/zetcd-backup-proof.service /etc/systemd/system/
systemctl start zetcd-backup-proof
zetcd backup revert "$ARCHIVE" greet --prefix --leased-keys skip --to-time "1 second ago"
zetcd backup restore --from "$ARCHIVE" --to-time "1 second ago" --data-dir a-second-ago
