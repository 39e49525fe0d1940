# Alerting rules for Prometheus. docs/monitoring.md says how to respond to each alert.
# The rules expect the scrape job to be named zetcd.

groups:
  - name: zetcd
    rules:
      - alert: ZetcdNoQuorum
        expr: sum by (job) (up{job="zetcd"}) < count by (job) (up{job="zetcd"}) / 2 + 0.5
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster has no quorum. Members that are up: {{ $value }}."

      - alert: ZetcdWritesDoNotWork
        expr: max by (job) (zetcd_cluster_writable{job="zetcd"}) == 0 unless on (job) zetcd_standby_following
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No member reports that the cluster is accepting writes. For details, run: zetcdctl status"

      - alert: ZetcdAtRisk
        expr: max by (job) (zetcd_cluster_status{job="zetcd", status="at-risk"}) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "One more failure could stop writes. For details, run: zetcdctl status"

      - alert: ZetcdWarning
        expr: max by (job) (zetcd_cluster_status{job="zetcd", status="warning"}) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The cluster is accepting writes but has a problem. For details, run: zetcdctl status"

      - alert: ZetcdMemberDown
        expr: up{job="zetcd"} == 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "Member {{ $labels.instance }} cannot be scraped."

      - alert: ZetcdNoLeader
        expr: etcd_server_has_leader{job="zetcd"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Member {{ $labels.instance }} has no leader."

      - alert: ZetcdLeaderChanges
        expr: increase(etcd_server_leader_changes_seen_total{job="zetcd"}[15m]) > 3
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The leader has changed {{ $value | humanize }} times in the last 15 minutes."

      - alert: ZetcdAlarm
        expr: etcd_debugging_server_alarms{job="zetcd"} == 1
        labels: {severity: critical}
        annotations:
          summary: "The {{ $labels.alarm_type }} alarm is active, so writes are being rejected."

      - alert: ZetcdSpaceLow
        expr: etcd_mvcc_db_total_size_in_use_in_bytes{job="zetcd"} / etcd_server_quota_backend_bytes{job="zetcd"} > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The store on {{ $labels.instance }} is using {{ $value | humanizePercentage }} of its quota."

      - alert: ZetcdSlowDisk
        expr: >-
          histogram_quantile(0.99, sum by (instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket{job="zetcd"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The 99th percentile of fdatasync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}."

      - alert: ZetcdSlowNetwork
        expr: >-
          histogram_quantile(0.99, sum by (instance, To, le) (rate(etcd_network_peer_round_trip_time_seconds_bucket{job="zetcd"}[5m]))) > 0.15
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The 99th percentile of the round-trip time from {{ $labels.instance }} to {{ $labels.To }} is {{ $value | humanizeDuration }}."

      - alert: ZetcdFailedProposals
        expr: rate(etcd_server_proposals_failed_total{job="zetcd"}[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Writes through {{ $labels.instance }} are being rejected or have an unknown outcome."

      - alert: ZetcdRestarts
        expr: increase(zetcd_actor_restarts_total{job="zetcd"}[15m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.actor }} process on {{ $labels.instance }} has restarted {{ $value | humanize }} times in the last 15 minutes."

      - alert: ZetcdDescriptorsLow
        expr: max by (instance) (zetcd_actor_open_fds{job="zetcd"}) / on (instance) process_max_fds{job="zetcd"} > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A process on {{ $labels.instance }} is using {{ $value | humanizePercentage }} of its file descriptor limit."

      - alert: ZetcdNotEncrypted
        expr: zetcd_encryption_members_without_key{job="zetcd"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot encrypt its writes because another member lacks the key."

      - alert: ZetcdCertificateExpires
        expr: zetcd_certificate_expiry_time_seconds{job="zetcd"} - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.listener }} {{ $labels.file }} on {{ $labels.instance }} expires within 14 days, or has expired."

      # This alert fires early, because a source that serves Kubernetes keeps only five minutes of history.
      - alert: ZetcdStandbyBehind
        expr: max by (job) (zetcd_standby_following{job="zetcd"}) == 0 or min by (job) (zetcd_standby_lag_seconds{job="zetcd"}) >= 10
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The standby is not keeping up with its source. For details, run: zetcd status"

      - alert: ZetcdArchiveBehind
        expr: zetcd_archive_lag_seconds{job="zetcd"} > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Changes on {{ $labels.instance }} have been waiting to be archived for {{ $value | humanizeDuration }}."

      - alert: ZetcdDamageRepaired
        expr: zetcd_repairs_last_day{job="zetcd"} > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has repaired damaged files. Check its disk and its memory."

      - alert: ZetcdRepairTakesLong
        expr: zetcd_repairing{job="zetcd"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has been repairing its {{ $labels.part }} for 15 minutes and is not serving clients."

      # Remove this rule if snapshots are your only backup.
      - alert: ZetcdNotArchived
        expr: count by (job) (up{job="zetcd"} == 1) unless count by (job) (zetcd_archive_lag_seconds{job="zetcd"})
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "No running member is being archived by zetcd backup run."

      - alert: ZetcdBackupTaskFails
        expr: zetcd_backup_failing_tasks{job="zetcd"} > 0
        for: 2h
        labels: {severity: warning}
        annotations:
          summary: "Base backups, test restores or pruning keep failing on {{ $labels.instance }}."

      - alert: ZetcdArchiveHasGap
        expr: zetcd_backup_gaps > min_over_time(zetcd_backup_gaps[1h])
        labels: {severity: warning}
        annotations:
          summary: "The archive of cluster {{ $labels.cluster }} has a new gap."

      - alert: ZetcdBackupNotProved
        expr: >-
          time() - zetcd_backup_proved_time_seconds > 3 * 86400
          unless time() - zetcd_backup_proved_time_seconds <= on (cluster) group_left max by (cluster) (zetcd_backup_proof_interval_seconds)
        labels: {severity: warning}
        annotations:
          summary: "The backup of cluster {{ $labels.cluster }} failed its last test restore, or its next one is overdue."
