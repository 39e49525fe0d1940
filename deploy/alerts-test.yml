# Shows that each alert fires when it must, and rests while all is well: promtool test rules deploy/alerts-test.yml

rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: all is well
    interval: 1m
    input_series:
      - {series: 'up{job="zetcd", instance="node1"}', values: "1x60"}
      - {series: 'up{job="zetcd", instance="node2"}', values: "1x60"}
      - {series: 'up{job="zetcd", instance="node3"}', values: "1x60"}
      - {series: 'etcd_server_has_leader{job="zetcd", instance="node1"}', values: "1x60"}
      - {series: 'etcd_server_leader_changes_seen_total{job="zetcd", instance="node1"}', values: "1x60"}
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="zetcd", instance="node1"}', values: "100x60"}
      - {series: 'etcd_server_quota_backend_bytes{job="zetcd", instance="node1"}', values: "1000x60"}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="zetcd", instance="node1", le="0.004"}', values: "0+60x60"}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="zetcd", instance="node1", le="+Inf"}', values: "0+60x60"}
      - {series: 'zetcd_actor_restarts_total{job="zetcd", instance="node1", actor="apply-0"}', values: "0x60"}
      - {series: 'zetcd_actor_open_fds{job="zetcd", instance="node1", actor="gateway-0"}', values: "100x60"}
      - {series: 'process_max_fds{job="zetcd", instance="node1"}', values: "65536x60"}
      - {series: 'zetcd_archive_lag_seconds{job="zetcd", instance="node1"}', values: "9x60"}
      - {series: 'zetcd_backup_proved_time_seconds{job="node", cluster="c1"}', values: "0x60"}
    alert_rule_test:
      - {eval_time: 30m, alertname: ZetcdNoQuorum}
      - {eval_time: 30m, alertname: ZetcdMemberDown}
      - {eval_time: 30m, alertname: ZetcdNoLeader}
      - {eval_time: 30m, alertname: ZetcdLeaderChanges}
      - {eval_time: 30m, alertname: ZetcdSpaceLow}
      - {eval_time: 30m, alertname: ZetcdSlowDisk}
      - {eval_time: 30m, alertname: ZetcdRestarts}
      - {eval_time: 30m, alertname: ZetcdDescriptorsLow}
      - {eval_time: 30m, alertname: ZetcdArchiveBehind}
      - {eval_time: 30m, alertname: ZetcdArchiveHasGap}
      - {eval_time: 30m, alertname: ZetcdBackupNotProved}

  - name: the verdict is healthy, has a warning, is at risk, and then writes stop
    interval: 1m
    input_series:
      - {series: 'zetcd_cluster_writable{job="zetcd", instance="node1"}', values: "1x59 0x19"}
      - {series: 'zetcd_cluster_writable{job="zetcd", instance="node2"}', values: "1x39 0x39"}
      - {series: 'zetcd_cluster_status{job="zetcd", instance="node1", status="warning"}', values: "0x19 1x19 0x39"}
      - {series: 'zetcd_cluster_status{job="zetcd", instance="node1", status="at-risk"}', values: "0x39 1x19 0x19"}
    alert_rule_test:
      - {eval_time: 19m, alertname: ZetcdWarning}
      - {eval_time: 39m, alertname: ZetcdAtRisk}
      - {eval_time: 59m, alertname: ZetcdWritesDoNotWork}
      - eval_time: 39m
        alertname: ZetcdWarning
        exp_alerts:
          - exp_labels: {severity: warning, job: zetcd}
            exp_annotations: {summary: "The cluster is accepting writes but has a problem. For details, run: zetcdctl status"}
      - eval_time: 59m
        alertname: ZetcdAtRisk
        exp_alerts:
          - exp_labels: {severity: critical, job: zetcd}
            exp_annotations: {summary: "One more failure could stop writes. For details, run: zetcdctl status"}
      - eval_time: 70m
        alertname: ZetcdWritesDoNotWork
        exp_alerts:
          - exp_labels: {severity: critical, job: zetcd}
            exp_annotations: {summary: "No member reports that the cluster is accepting writes. For details, run: zetcdctl status"}

  - name: one of three members is down
    interval: 1m
    input_series:
      - {series: 'up{job="zetcd", instance="node1"}', values: "1x10"}
      - {series: 'up{job="zetcd", instance="node2"}', values: "1x10"}
      - {series: 'up{job="zetcd", instance="node3"}', values: "0x10"}
    alert_rule_test:
      - {eval_time: 10m, alertname: ZetcdNoQuorum}
      - eval_time: 10m
        alertname: ZetcdMemberDown
        exp_alerts:
          - exp_labels: {severity: warning, job: zetcd, instance: node3}
            exp_annotations: {summary: "Member node3 cannot be scraped."}

  - name: two of three members are down, then three of three
    interval: 1m
    input_series:
      - {series: 'up{job="zetcd", instance="node1"}', values: "1x9 0x9"}
      - {series: 'up{job="zetcd", instance="node2"}', values: "0x19"}
      - {series: 'up{job="zetcd", instance="node3"}', values: "0x19"}
    alert_rule_test:
      - eval_time: 8m
        alertname: ZetcdNoQuorum
        exp_alerts:
          - exp_labels: {severity: critical, job: zetcd}
            exp_annotations: {summary: "The cluster has no quorum. Members that are up: 1."}
      - eval_time: 18m
        alertname: ZetcdNoQuorum
        exp_alerts:
          - exp_labels: {severity: critical, job: zetcd}
            exp_annotations: {summary: "The cluster has no quorum. Members that are up: 0."}

  - name: two of four members are down
    interval: 1m
    input_series:
      - {series: 'up{job="zetcd", instance="node1"}', values: "1x10"}
      - {series: 'up{job="zetcd", instance="node2"}', values: "1x10"}
      - {series: 'up{job="zetcd", instance="node3"}', values: "0x10"}
      - {series: 'up{job="zetcd", instance="node4"}', values: "0x10"}
    alert_rule_test:
      - eval_time: 8m
        alertname: ZetcdNoQuorum
        exp_alerts:
          - exp_labels: {severity: critical, job: zetcd}
            exp_annotations: {summary: "The cluster has no quorum. Members that are up: 2."}

  - name: a member in trouble
    interval: 1m
    input_series:
      - {series: 'etcd_server_has_leader{job="zetcd", instance="node1"}', values: "0x30"}
      - {series: 'etcd_server_leader_changes_seen_total{job="zetcd", instance="node1"}', values: "0+1x30"}
      - {series: 'etcd_debugging_server_alarms{job="zetcd", instance="node1", server_id="1f", alarm_type="NOSPACE"}', values: "1x30"}
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="zetcd", instance="node1"}', values: "900x30"}
      - {series: 'etcd_server_quota_backend_bytes{job="zetcd", instance="node1"}', values: "1000x30"}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="zetcd", instance="node1", le="0.512"}', values: "0x30"}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="zetcd", instance="node1", le="1.024"}', values: "0+60x30"}
      - {series: 'etcd_disk_wal_fsync_duration_seconds_bucket{job="zetcd", instance="node1", le="+Inf"}', values: "0+60x30"}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="zetcd", instance="node1", To="2e", le="0.1"}', values: "0x30"}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="zetcd", instance="node1", To="2e", le="0.2"}', values: "0+60x30"}
      - {series: 'etcd_network_peer_round_trip_time_seconds_bucket{job="zetcd", instance="node1", To="2e", le="+Inf"}', values: "0+60x30"}
      - {series: 'etcd_server_proposals_failed_total{job="zetcd", instance="node1"}', values: "0+60x30"}
      - {series: 'zetcd_actor_restarts_total{job="zetcd", instance="node1", actor="apply-0"}', values: "0+1x30"}
      - {series: 'zetcd_actor_open_fds{job="zetcd", instance="node1", actor="gateway-0"}', values: "900x30"}
      - {series: 'process_max_fds{job="zetcd", instance="node1"}', values: "1000x30"}
      - {series: 'zetcd_archive_lag_seconds{job="zetcd", instance="node1"}', values: "0+60x30"}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="ZetcdNoLeader"}', value: 1}
          - {labels: '{alertname="ZetcdLeaderChanges"}', value: 1}
          - {labels: '{alertname="ZetcdAlarm"}', value: 1}
          - {labels: '{alertname="ZetcdSpaceLow"}', value: 1}
          - {labels: '{alertname="ZetcdSlowDisk"}', value: 1}
          - {labels: '{alertname="ZetcdSlowNetwork"}', value: 1}
          - {labels: '{alertname="ZetcdFailedProposals"}', value: 1}
          - {labels: '{alertname="ZetcdRestarts"}', value: 1}
          - {labels: '{alertname="ZetcdDescriptorsLow"}', value: 1}
          - {labels: '{alertname="ZetcdArchiveBehind"}', value: 1}

  - name: no member is archived at first, and then pruning fails
    interval: 2m
    input_series:
      - {series: 'up{job="zetcd", instance="node1"}', values: "1x150"}
      - {series: 'zetcd_archive_lag_seconds{job="zetcd", instance="node1"}', values: "_x60 0x90"}
      - {series: 'zetcd_backup_failing_tasks{job="zetcd", instance="node1"}', values: "_x60 1x90"}
    alert_rule_test:
      - eval_time: 90m
        alertname: ZetcdNotArchived
        exp_alerts:
          - exp_labels: {severity: warning, job: zetcd}
            exp_annotations:
              summary: "No running member is being archived by zetcd backup run."
      - {eval_time: 150m, alertname: ZetcdNotArchived}
      - {eval_time: 150m, alertname: ZetcdBackupTaskFails}
      - eval_time: 270m
        alertname: ZetcdBackupTaskFails
        exp_alerts:
          - exp_labels: {severity: warning, job: zetcd, instance: node1}
            exp_annotations:
              summary: "Base backups, test restores or pruning keep failing on node1."

  - name: a standby follows, falls behind, catches up, and then stops following
    interval: 1m
    input_series:
      - {series: 'zetcd_cluster_writable{job="zetcd", instance="node1"}', values: "0x40"}
      - {series: 'zetcd_standby_following{job="zetcd", instance="node1"}', values: "1x29 0x10"}
      - {series: 'zetcd_standby_lag_seconds{job="zetcd", instance="node1"}', values: "0.1x9 30x9 0.1x20"}
    alert_rule_test:
      - {eval_time: 9m, alertname: ZetcdWritesDoNotWork}
      - {eval_time: 9m, alertname: ZetcdStandbyBehind}
      - eval_time: 15m
        alertname: ZetcdStandbyBehind
        exp_alerts: &standby_behind
          - exp_labels: {severity: critical, job: zetcd}
            exp_annotations:
              summary: "The standby is not keeping up with its source. For details, run: zetcd status"
      - {eval_time: 25m, alertname: ZetcdStandbyBehind}
      - {eval_time: 35m, alertname: ZetcdStandbyBehind, exp_alerts: *standby_behind}

  - name: the archive gets a gap
    interval: 1m
    input_series:
      - {series: 'zetcd_backup_gaps{job="zetcd", cluster="c1"}', values: "0x10 1x90"}
    alert_rule_test:
      - eval_time: 15m
        alertname: ZetcdArchiveHasGap
        exp_alerts:
          - exp_labels: {severity: warning, job: zetcd, cluster: c1}
            exp_annotations:
              summary: "The archive of cluster c1 has a new gap."
      - {eval_time: 90m, alertname: ZetcdArchiveHasGap}

  - name: a member lacks the disk key
    interval: 1m
    input_series:
      - {series: 'zetcd_encryption_members_without_key{job="zetcd", instance="node1"}', values: "0x10 1x30"}
    alert_rule_test:
      - {eval_time: 20m, alertname: ZetcdNotEncrypted}
      - eval_time: 30m
        alertname: ZetcdNotEncrypted
        exp_alerts:
          - exp_labels: {severity: warning, job: zetcd, instance: node1}
            exp_annotations:
              summary: "node1 cannot encrypt its writes because another member lacks the key."

  - name: a certificate expires after 15 days
    interval: 1h
    input_series:
      - {series: 'zetcd_certificate_expiry_time_seconds{job="zetcd", instance="node1", listener="peer", file="cert-file"}', values: "1296000x30"}
    alert_rule_test:
      - {eval_time: 23h, alertname: ZetcdCertificateExpires}
      - eval_time: 25h
        alertname: ZetcdCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: zetcd, instance: node1, listener: peer, file: cert-file}
            exp_annotations:
              summary: "The peer cert-file on node1 expires within 14 days, or has expired."

  - name: the archive was proved at the beginning, and never again
    interval: 1h
    input_series:
      - {series: 'zetcd_backup_proved_time_seconds{job="node", cluster="c1"}', values: "0x80"}
    alert_rule_test:
      - {eval_time: 71h, alertname: ZetcdBackupNotProved}
      - eval_time: 73h
        alertname: ZetcdBackupNotProved
        exp_alerts:
          - exp_labels: {severity: warning, job: node, cluster: c1}
            exp_annotations:
              summary: "The backup of cluster c1 failed its last test restore, or its next one is overdue."

  - name: a proof that needs the recovery file is due later
    interval: 1h
    input_series:
      - {series: 'zetcd_backup_proved_time_seconds{job="zetcd", cluster="c1"}', values: "0x100"}
      - {series: 'zetcd_backup_proof_interval_seconds{job="zetcd", cluster="c1"}', values: "345600x100"}
    alert_rule_test:
      - {eval_time: 95h, alertname: ZetcdBackupNotProved}
      - eval_time: 97h
        alertname: ZetcdBackupNotProved
        exp_alerts:
          - exp_labels: {severity: warning, job: zetcd, cluster: c1}
            exp_annotations:
              summary: "The backup of cluster c1 failed its last test restore, or its next one is overdue."
