"""Lists the slow tests that CI leaves to the gate, because another test covers the same area."""

from __future__ import annotations

_REAL = "tests/integration"
_ROUND = "tests/robustness/test_rounds.py::test_every_promise_holds_when"
_MANUAL = "tests/manual/test_manual.py"
_MEMORY = f"{_REAL}/test_store_in_memory.py"
_UPGRADE = "tests/compatibility/test_rolling_upgrade.py::test_a_rolling_upgrade_loses_nothing"
_SEEDS = "tests/simulation/test_simulation.py::test_promises_hold"
_LIFECYCLE = "tests/lifecycle/test_lifecycle.py::test_a_lifecycle_keeps_every_promise"
_CASE = "tests/surroundings/test_cases.py::test_that"
_LOAD = "tests/rig/test_load.py::test_zetcd_serves_what_etcd_serves"
_SEARCH = "tests/search/test_search.py::test_no_order_of_events_breaks_a_promise"
_OPERATOR = "tests/simulation/operator/test_operator_simulation.py::test_the_invariants_hold_under_random_faults"
#: The suite test-overlapping runs these. Each prefix of a test id maps to the test that covers the same area in CI.
OVERLAPPING = {
    f"{_REAL}/test_disasters.py::test_one_command": "tests/unit/offline/test_rejoin.py",
    f"{_REAL}/test_disasters.py::test_members_with_new_addresses_keep_every_write[two": (
        "tests/unit/core/membership/test_peer_table.py"
    ),
    f"{_REAL}/test_slow_calls.py::test_the_verdict_names": "tests/unit/health/verdict/test_slow_calls.py",
    f"{_REAL}/test_backup_retention.py": "tests/compatibility/test_shared_archive.py",
    f"{_CASE}[a_quiet_watch": "tests/unit/runtime/test_listening.py",
    "tests/surroundings/test_shared_link.py": "tests/unit/gateway/watches/test_unread.py",
    "tests/protocol/test_under_load.py": "tests/protocol/test_clients.py",
    f"{_REAL}/native_clients/test_services.py::test_the_services_outlast": (
        f"{_REAL}/native_clients/test_services.py::test_each_service_leads"
    ),
    "tests/protocol/test_learned_keys.py": f"{_REAL}/python_client/test_following.py",
    "tests/protocol/test_replacement.py": f"{_REAL}/python_client/test_following.py",
    f"{_CASE}[writes_and_snapshots": "tests/unit/runtime/peers/test_links.py",
    f"{_CASE}[a_snapshot_crosses": "tests/unit/core/checkpoint/test_receiving.py",
    f"{_CASE}[the_log_crosses": "tests/unit/core/raft/test_replication.py",
    f"{_CASE}[a_distant_founder": f"{_REAL}/test_lost_disks.py",
    f"{_CASE}[a_distant_follower": "tests/unit/gateway/test_request_pipeline_cluster.py",
    f"{_MEMORY}::test_a_small_store": f"{_MEMORY}::test_a_store_that_outgrows_a_memory_limit",
    f"{_MEMORY}::test_a_follower_with_the_minimum": "tests/unit/runtime/test_memory_budget.py",
    f"{_MEMORY}::test_a_store_is_in_memory_after_a_snapshot": "tests/unit/actors/apply/test_store_moves.py",
    "tests/manual/test_own_authority.py": _MANUAL,
    "tests/manual/test_roll_back.py": _UPGRADE,
    "tests/manual/test_sequences.py::test_a_disaster": _MANUAL,
    "tests/manual/test_sequences.py::test_a_short_sequence": _MANUAL,
    "tests/manual/test_users_and_roles.py": f"{_REAL}/etcd_api/test_auth.py",
    "tests/manual/test_deploy.py::test_alerts_fire": "tests/manual/test_deploy.py::test_every_metric",
    f"{_ROUND}[kill -9 the leader]": f"{_REAL}/test_cluster_faults.py",
    f"{_ROUND}[kill -9 all members]": f"{_ROUND}[power loss of all members]",
    f"{_ROUND}[fdatasync + 300 ms": f"{_REAL}/test_slow_disk.py",
    f"{_SEEDS}[1]": f"{_SEEDS}[0]",
    _LIFECYCLE: _MANUAL,
    "tests/rig/test_cells.py::test_a_layout": f"{_REAL}/test_stalled_disk.py",
    f"{_ROUND}[10000 leases": f"{_REAL}/test_watch_lease.py",
    f"{_ROUND}[50 watchers": f"{_REAL}/test_watch_bursts.py",
    f"{_ROUND}[kill -9 apply-0": f"{_REAL}/test_actor_faults.py",
    f"{_ROUND}[log: flipped bits": f"{_REAL}/test_repair.py",
    f"{_ROUND}[a member starts on an empty disk": f"{_REAL}/test_lost_disks.py",
    f"{_ROUND}[torn log": "tests/property/test_wal_recovery.py",
    f"{_ROUND}[network: a follower hears nothing": f"{_REAL}/test_snapshot_transfer.py",
    f"{_ROUND}[network: messages doubled": f"{_SEEDS}[0]",
    f"{_ROUND}[SIGSTOP": f"{_REAL}/test_actor_faults.py",
    f"{_ROUND}[SIGSEGV": f"{_REAL}/test_restart_paths.py",
    f"{_ROUND}[snapshot stream": "tests/unit/core/checkpoint/test_receiving.py",
    f"{_ROUND}[the leader is killed during": f"{_REAL}/test_snapshot_transfer.py",
    f"{_ROUND}[leaders of": _UPGRADE,
    f"{_ROUND}[wall clock": "tests/unit/core/lease/test_lessor.py",
    f"{_ROUND}[disk full": f"{_REAL}/test_accidents.py",
    f"{_ROUND}[shortage: no descriptors": f"{_ROUND}[shortage: no memory",
    f"{_ROUND}[shortage: no threads": f"{_ROUND}[shortage: no memory",
    f"{_ROUND}[EIO": f"{_ROUND}[xfs",
    "tests/robustness/test_cutover.py": f"{_REAL}/standby/test_cutover.py",
    "tests/robustness/test_harness.py::test_a_cluster_that_does_not_sync": "tests/robustness/test_checkers.py",
    f"{_SEEDS}_with_background_work": "tests/unit/runtime/files/test_log_background.py",
    f"{_SEEDS}_with_priorities": f"{_REAL}/test_leader_priority.py",
    **{f"{_OPERATOR}[{seed}]": f"{_OPERATOR}[1]" for seed in (21, 41, 61, 81)},
    f"{_SEARCH}[removal-and-elections]": f"{_SEARCH}[removal]",
    f"{_SEARCH}[founding-again]": f"{_SEARCH}[founding]",
    f"{_SEARCH}[remount-of-two]": f"{_SEARCH}[remount]",
    f"{_SEARCH}[superseded-of-five]": f"{_SEARCH}[superseded]",
    f"{_SEARCH}[promotion]": f"{_SEARCH}[removal]",
    f"{_SEARCH}[unknown-copy]": f"{_SEARCH}[known-copy]",
    f"{_LOAD}[rolling-restart]": f"{_REAL}/test_rolling_restart.py",
    f"{_LOAD}[expiring-leases]": f"{_REAL}/test_watch_lease.py",
    f"{_LOAD}[watches-of": f"{_LOAD}[watches-in-one-stream]",
    f"{_LOAD}[watches-in-many-streams]": f"{_REAL}/etcd_api/test_many_streams.py",
    f"{_LOAD}[watchers-of-a-large-value]": f"{_REAL}/test_watch_bursts.py",
    f"{_REAL}/test_bench.py": "tests/unit/bench/test_publishing.py",
    f"{_REAL}/test_repair.py::test_clientv3_sees_no_more": f"{_REAL}/test_stepping_aside.py",
    f"{_REAL}/etcd_api/test_apiserver.py": f"{_REAL}/etcd_api/test_go_client.py",
    f"{_REAL}/etcd_api/test_python_clients.py": f"{_REAL}/etcd_api/test_go_client.py",
    f"{_REAL}/grpc_transport/test_go_programs.py": f"{_REAL}/grpc_transport/test_grpcio.py",
    f"{_REAL}/standby/test_prepare.py": f"{_REAL}/standby/test_cutover.py",
    f"{_REAL}/standby/test_cutover.py::test_what_is_in_the_way": "tests/unit/standby/test_readiness.py",
    f"{_REAL}/standby/test_regions.py::test_neither_a_rehearsal": "tests/search/test_disaster.py",
    f"{_REAL}/test_peer_tls.py::test_a_cluster_moves_from_http": (
        f"{_REAL}/test_peer_tls.py::test_certificates_that_members_make_themselves"
    ),
    f"{_REAL}/test_divergence.py::test_a_leader_that_differs": (
        f"{_REAL}/test_divergence.py::test_without_a_majority_the_alarm_stops_writes"
    ),
    f"{_REAL}/test_health.py::test_a_replacement_is_refused": _MANUAL,
    f"{_REAL}/test_names.py": "tests/unit/runtime/peers/test_member_query.py",
    "tests/differential/test_commands.py": f"{_REAL}/test_zetcdctl.py",
    "tests/protocol/test_late_requests.py": "tests/protocol/test_clients.py",
    "tests/unit/common/test_compiled.py::test_a_build_is_not_disturbed": (
        "tests/unit/common/test_compiled.py::test_a_module_of_the_api"
    ),
    "tests/console/test_overview.py::test_the_sentences_follow": (
        f"{_REAL}/test_health.py::test_the_verdict_follows_failures"
    ),
    "tests/differential/test_login.py::test_a_client_with_a_password_reconnects": f"{_REAL}/test_logged_in_clients.py",
    "tests/manual/test_kubeadm.py": f"{_REAL}/launcher/test_kubeadm.py",
    "tests/robustness/test_damage.py::test_a_flipped_bit": f"{_REAL}/test_repair.py",
    "tests/robustness/test_damage.py::test_no_damage_changes": f"{_REAL}/test_repair.py",
    "tests/rig/test_cells.py::test_a_seeded_cell_is_no_worse_than_before[1": (
        "tests/rig/test_cells.py::test_a_seeded_cell_is_no_worse_than_before[0"
    ),
    "tests/tidy/test_library_cache.py::test_a_library_is_compiled_again": (
        "tests/tidy/test_library_cache.py::test_a_source_that_is_written"
    ),
    f"{_REAL}/etcd_api/test_go_client.py::test_the_go_client_finds_nothing_wrong_as": f"{_REAL}/etcd_api/test_auth.py",
    f"{_REAL}/launcher/test_tls.py::test_revoking_a_certificate": (
        f"{_REAL}/launcher/test_tls.py::test_certificates_are_revoked"
    ),
    f"{_REAL}/launcher/test_hosts.py::test_a_member_in_a_hardened_unit": _MANUAL,
    f"{_REAL}/native_clients/test_keys_and_ports.py::test_keys_that_do_not_fit": (
        f"{_REAL}/native_clients/test_keys_and_ports.py::test_a_running_client_follows"
    ),
    f"{_REAL}/native_clients/test_python_package.py::test_both_are_installed": (
        f"{_REAL}/native_clients/test_python_package.py::test_the_client_alone"
    ),
    f"{_REAL}/native_clients/test_secured.py::test_renewals_do_not_wait": f"{_REAL}/test_logged_in_clients.py",
    f"{_REAL}/standby/test_following.py::test_the_buffer_outlasts": "tests/unit/standby/test_following.py",
    f"{_REAL}/standby/test_regions.py::test_a_replicator_beside": (
        f"{_REAL}/standby/test_regions.py::test_a_standby_replaces"
    ),
    f"{_REAL}/test_backup.py::test_an_encrypted_archive_outlives": _MANUAL,
    f"{_REAL}/test_backup_copies.py::test_a_clone_beside": f"{_REAL}/test_backup_copies.py::test_old_copies",
    f"{_REAL}/test_backup_endpoints.py::test_an_archiver_is_left_alone": _MANUAL,
    f"{_REAL}/test_divergence.py::test_a_comparison_without": (
        f"{_REAL}/test_divergence.py::test_a_wrong_entry_is_replaced"
    ),
    f"{_REAL}/test_divergence.py::test_a_leader_with_a_wrong_entry": (
        f"{_REAL}/test_divergence.py::test_a_wrong_entry_is_replaced"
    ),
    f"{_REAL}/test_divergence.py::test_a_member_that_differs": f"{_REAL}/test_divergence.py::test_without_a_majority",
    f"{_REAL}/test_divergence.py::test_the_verdict": f"{_REAL}/test_divergence.py::test_a_wrong_entry_is_replaced",
    f"{_REAL}/test_encryption.py::test_a_running_cluster": f"{_REAL}/test_nothing_unencrypted.py",
    f"{_REAL}/test_etcd_snapshots.py::test_three_members_restore": _MANUAL,
    f"{_REAL}/test_failure_policy.py::test_a_stopped_actor_that_leading": f"{_REAL}/test_actor_faults.py",
    f"{_REAL}/test_failure_policy.py::test_clients_of_a_stopped_actor_learn_the_truth_of_their_puts[wal": (
        f"{_REAL}/test_failure_policy.py::test_a_stopped_wal"
    ),
    f"{_REAL}/test_full_store.py::test_writes_come_back": _MANUAL,
    f"{_REAL}/test_health.py::test_a_member_of_another_history": f"{_REAL}/test_histories.py::test_a_second_founding",
    f"{_REAL}/test_histories.py::test_after_founding_until": f"{_REAL}/test_histories.py::test_a_second_founding",
    f"{_REAL}/test_histories.py::test_members_come_back_empty": f"{_REAL}/test_lost_disks.py",
    f"{_REAL}/test_long_start.py::test_a_load_that_progresses": "tests/unit/test_supervisor.py",
    f"{_REAL}/test_lost_disks.py::test_an_empty_member_does_not_outvote_what_was_acknowledged[new": (
        f"{_REAL}/test_lost_disks.py::test_an_empty_member_does_not_outvote_what_was_acknowledged[existing"
    ),
    f"{_REAL}/test_membership.py::test_a_dead_member_is_replaced": _MANUAL,
    f"{_REAL}/test_offline_check.py::test_members_are_well": "tests/unit/offline/check/test_check.py",
    f"{_REAL}/test_old_disks.py::test_the_member_with_the_only_copy": (
        f"{_REAL}/test_old_disks.py::test_a_disk_that_is_mounted_again"
    ),
    f"{_REAL}/test_peer_tls.py::test_a_member_of_another_name": (
        f"{_REAL}/test_peer_tls.py::test_a_member_of_another_authority"
    ),
    f"{_REAL}/test_peer_tls.py::test_the_actor_is_replaced_alone": f"{_REAL}/test_actor_faults.py",
    f"{_REAL}/test_repair.py::test_a_member_gives_up": "tests/simulation/repair/test_accidents.py",
    f"{_REAL}/test_repair.py::test_bad_sectors": "tests/simulation/repair/test_accidents.py",
    f"{_REAL}/test_restart_paths.py::test_a_damaged_checkpoint": f"{_REAL}/test_checkpoints.py",
    f"{_REAL}/test_restart_paths.py::test_a_follower_after_an_os_crash": (
        f"{_REAL}/test_restart_paths.py::test_after_an_os_crash"
    ),
    f"{_REAL}/test_restart_paths.py::test_a_store_that_loses_pages": f"{_REAL}/test_rebuilding.py",
    f"{_REAL}/test_restart_paths.py::test_without_log_and_checkpoint": f"{_REAL}/test_repair.py",
    f"{_REAL}/test_setup.py::test_the_first_recovery_file": _MANUAL,
    f"{_REAL}/test_setup.py::test_values_under_the_disk_key": _MANUAL,
    f"{_REAL}/test_snapshot_transfer.py::test_a_transfer_that_is_cut_goes_on[sender": (
        f"{_REAL}/test_snapshot_transfer.py::test_a_transfer_that_is_cut_goes_on[receiver"
    ),
    f"{_REAL}/test_snapshot_transfer.py::test_checkpoints_made_during": (
        f"{_REAL}/test_snapshot_transfer.py::test_a_follower_that_was_away"
    ),
    f"{_REAL}/test_stalled_disk.py::test_a_member_serves_while_its_disk_does_not_answer[xfs": (
        f"{_REAL}/test_stalled_disk.py::test_a_member_serves_while_its_disk_does_not_answer[ext4"
    ),
    f"{_REAL}/test_stalled_disk.py::test_stalls_of_a_majority": (
        "tests/simulation/test_simulation.py::test_a_sound_majority"
    ),
    f"{_REAL}/test_stepping_aside.py::test_health_fails": f"{_REAL}/test_stepping_aside.py::test_clients_move",
    f"{_REAL}/test_store_in_memory.py::test_stalled_watchers_give_way_and_resume_without_a_gap[Native": (
        f"{_REAL}/test_store_in_memory.py::test_stalled_watchers_give_way_and_resume_without_a_gap[Grpc"
    ),
    f"{_REAL}/test_survivor.py::test_two_damaged_members": _MANUAL,
    f"{_REAL}/test_withdrawn_access.py::test_no_copied_key": f"{_REAL}/test_withdrawn_access.py::test_a_deleted_user",
    **{
        f"{_REAL}/native_clients/test_own_checks.py::test_a_client_passes_its_own_checks[{language}-test": (
            "tests/protocol/test_clients.py"
        )
        for language in ("c", "go", "java", "rust", "typescript")
    },
    "tests/differential/test_command_lines.py::test_generated_lines": "tests/unit/commands/zetcdctl/test_flags.py",
    f"{_REAL}/etcd_api/test_foreign_clients.py": f"{_REAL}/etcd_api/test_go_client.py",
    "tests/console/test_access.py": "tests/console/test_keys.py",
    "tests/console/test_next_user.py::test_an_active_user": (
        "tests/console/test_next_user.py::test_the_page_renews"
    ),
    "tests/console/test_proxy.py::test_an_active_user": (
        "tests/console/test_next_user.py::test_the_page_renews"
    ),
    "tests/console/test_proxy.py::test_it_leaves_a_frozen_member": (
        "tests/console/test_proxy.py::test_the_overview_moves"
    ),
    "tests/console/test_live.py::test_an_editor_and_a_key_say_that_the_cluster_was_restored[falling": (
        "tests/console/test_live.py::test_a_watch_starts_over"
    ),
    f"{_REAL}/test_cluster_faults.py::test_the_leader_is_killed_again": (
        f"{_REAL}/test_cluster_faults.py::test_each_node_is_killed"
    ),
    f"{_REAL}/test_zetcd_bench.py::test_a_stall": "tests/unit/commands/bench/test_report.py",
    f"{_REAL}/test_failover_of_clients.py": "tests/protocol/test_conformance.py",
    f"{_REAL}/test_restart_paths.py::test_kills_at_any_moment": f"{_ROUND}[power loss of all members]",
}
