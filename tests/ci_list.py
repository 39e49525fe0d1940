"""Lists the slow tests that CI runs, by feature. The gate's suite test-overlapping runs all the others.

An entry is the beginning of a test id, and a final ``[`` ends the function's name.
Name a whole file only if its tests share their members or start none.
"""

from __future__ import annotations

from tests.compatibility.record import PREVIOUS_RELEASE
from zetcd import __version__


def _in(file: str, *tests: str) -> tuple[str, ...]:
    return tuple(f"tests/{file}.py::test_{each}" for each in tests or [""])


def _real(file: str, *tests: str) -> tuple[str, ...]:
    return _in(f"integration/{file}", *tests)


def _cases(file: str, test: str, *cases: object) -> tuple[str, ...]:
    return _in(file, *(f"{test}[{each}" for each in cases))


_SEARCHES = ("removal", "lost-disks", "founding", "restore", "remount", "superseded", "known-copy")
_STORED = "compatibility/test_directories", "members_of_a_released_version_open_whole"
_STORED_USERS = "compatibility/test_features", "a_member_opens_whole_and_its_rules_hold"

FEATURES = {
    "cores, actors and parsers in one process": (
        *(f"tests/{each}/" for each in ("datadriven", "fuzz", "property")),
        *(
            f"tests/unit/{each}/"
            for each in ("actors", "api", "backup", "client", "commands", "core")
        ),
        *(f"tests/unit/{each}/" for each in ("gateway", "health", "offline", "runtime", "setup")),
        *("tests/unit/supervision/", "tests/unit/test_docs.py", "tests/unit/test_supervisor.py"),
        *_in("unit/common/test_compiled", "a_module_of_the_api"),
        *_in("unit/common/test_version"),
    ),
    "simulations and searches": (
        *_in("simulation/test_simulation", "promises_hold[0]", "promises_hold_while", "each_call"),
        *_in("simulation/test_simulation", "histories_that", "a_sound_majority", "a_lost_leader"),
        *_in("simulation/test_simulation", "seeds_that_once_failed", "the_same_seed"),
        *_in("simulation/test_calls"),
        *_in("simulation/test_machines"),
        *_in("simulation/repair/test_accidents"),
        *_in(
            "simulation/operator/test_operator_simulation",
            *("the_invariants_hold_under_random_faults[1]", "seeds_that_found", "a_seed_always"),
        ),
        *_cases(
            "search/test_search",
            "no_order_of_events_breaks_a_promise",
            *(f"{each}]" for each in _SEARCHES),
        ),
        *_in("search/test_cutover"),
        *_in("search/test_disaster"),
    ),
    "the tools of the tests and releases": (
        *_in("tidy/test_client_types"),
        *_in("tidy/test_gate"),
        *_in("tidy/test_long_suites"),
        *_in("tidy/test_tiers"),
        *_in("robustness/test_checkers"),
        *_in("rig/test_judge"),
        *_in("applications/test_judge"),
        *_real("test_crash_check", "only_the_tests"),
    ),
    "starts, stops and restarts": (
        *_real("test_single_node", "without_a_file", "sigterm_ends_everything"),
        *_real("test_first_start", "a_member_that_starts_before_it_is_added"),
        *_real("test_restart_paths", "after_a_clean_stop", "after_an_os_crash"),
        *_real("test_actor_faults", "five_deaths", "sigkill_of_the_supervisor"),
        *_real("test_failure_policy", "a_stopped_wal"),
        *_real("test_late_imports"),
        *_real("test_logs", "logrotate"),
        *_real("test_open_ports"),
        *_real("test_ipv6", "a_cluster_uses_only_ipv6"),
    ),
    "members and elections": (
        *_real("test_membership", "a_cluster_grows", "what_etcd_refuses"),
        *_real("test_readiness", "a_learner_that_is_ready_knows"),
        *_real("test_rolling_restart"),
        *_real("test_leader_priority"),
        *_real("test_snapshot_transfer", "a_follower_that_was_away"),
        *_real("test_peer_tls", "a_leader_that_is_killed"),
        *_cases(
            "robustness/test_rounds",
            "every_promise_holds_when",
            "partition: leader alone",
            "power loss of all",
        ),
    ),
    "guards against a wrong start": (
        *_real("test_wrong_starts", "members_whose_disks_are_missing"),
        *_real("test_histories", "a_second_founding"),
        *_real(
            "test_lost_disks", "an_empty_member_does_not_outvote_what_was_acknowledged[existing"
        ),
        *_real("test_old_disks", "a_disk_that_is_mounted_again"),
        *_real("test_clones", "a_clone_of_a_running_member"),
        *_real("test_missing_mounts", "a_forgotten_bind_mount", "old_data_below"),
    ),
    "slow, full and damaged disks": (
        *_real("test_stalled_disk", "a_member_serves_while_its_disk_does_not_answer[ext4"),
        *_real("test_stepping_aside", "clients_move"),
        *_real("test_store_in_memory", "a_store_outgrows_a_small_tmpfs"),
        *_real("test_log_reserve", "the_switch_to_the_reserve"),
        *_real("test_accidents", "an_only_member_serves"),
        *_real("test_maintenance", "a_full_store", "defragmentation_shrinks"),
        *_real("test_repair", "a_single_member_repairs"),
        *_real("test_divergence", "a_wrong_entry_is_replaced"),
        *_real("test_offline_check", "a_changed_value"),
    ),
    "etcd's API": (
        *(
            f"tests/integration/etcd_api/test_{each}.py"
            for each in ("kv", "http", "watch", "web_socket")
        ),
        *_real("etcd_api/test_services", "a_lease_lives", "a_lock_goes"),
        *_real("etcd_api/test_metrics"),
        *_real("etcd_api/test_etcdctl"),
        *_real("etcd_api/test_go_client", "the_go_client_finds_nothing_wrong["),
        *_real("grpc_transport/test_grpcio"),
        *_in("differential/test_differential"),
        *_real("test_bad_input", "a_negative_vector"),
        *_real("test_large_reads"),
    ),
    "users, keys and encryption": (
        *_real("etcd_api/test_auth", "every_case", "users_may_do_what_the_tables_say"),
        *_real("etcd_api/test_client_certificates", "a_certificate_says_who"),
        *_real("etcd_api/test_tokens", "a_watch_outlives_its_token"),
        *_real("test_logged_in_clients", "nobody_may_do_nothing", "a_client_with_a_password"),
        *_real("test_native_encryption", "zetcdctl_with_keys", "a_key_says_who"),
        *_real("test_nothing_unencrypted", "no_file_holds"),
        *_real("test_audit", "who_did_what"),
    ),
    "the verdict and the console": (
        *_real("test_health", "the_verdict_follows_failures"),
        *_real("test_top"),
        *_in("console/test_lint"),
        *_in("console/test_keys"),
        *_in("console/test_users"),
        *_real("test_zetcdctl_console", "requests_reach"),
    ),
    "backups, recoveries and the standby": (
        *_real("test_backup", "everything_is_deleted"),
        *_real("test_backup_endpoints", "revert_leaves_locks"),
        *_real("test_exact_revert", "a_bad_migration", "nothing_is_written"),
        *_real("test_backup_copies", "a_drill_is_not_reverted"),
        *_real("test_etcd_snapshots", "there_and_back_again"),
        *_real("test_hidden_keys", "a_restore_hides_keys"),
        *_real("test_survivor", "an_encrypted_member"),
        *_real("test_runbooks"),
        *_real("standby/test_member", "clients_reach_one_cluster"),
        *_real("standby/test_following", "three_members_with_tls"),
    ),
    "zetcdctl": (
        *_real("test_zetcdctl", "both_protocols", "a_snapshot_over", "watch_runs_a_program"),
        *_real("test_zetcdctl_quick", "both_paths_print_the_same"),
        *_real("test_zetcdctl_sent_writes", "a_write_whose_connection_is_lost"),
        *_real("test_zetcdctl_scripts", "the_job_gets_a_signal_once"),
        *_real("test_zetcd_bench", "a_signal_ends_the_member"),
    ),
    "the clients": (
        *_in("protocol/test_clients"),
        *_in("protocol/test_failover"),
        *_real(
            "native_clients/test_own_checks",
            *(
                f"a_client_passes_its_own_checks[{each}-lint"
                for each in ("c", "go", "java", "rust", "typescript")
            ),
        ),
        *_real("native_clients/test_examples", "an_example_puts", "an_example_passes"),
        *_real("native_clients/test_secured", "a_password_or_a_key"),
        *_real("native_clients/test_services", "each_service_leads"),
        *_real("native_clients/test_python_package", "the_client_alone"),
        *_real("python_client/test_recipes", "a_cache_lists_in_pages", "a_registration_returns"),
        *_real("python_client/test_lead", "a_deleted_key"),
        *_real(
            "python_client/test_twins", "a_removed_member_that_starts_afresh_gets_no_request[tcp"
        ),
        *_real("native_clients/test_directory", "one_call_gives"),
        *_real("python_client/test_testing", "the_fixtures_work", "running_clients_see_a_restore"),
        *_real("test_fence", "a_put_that_timed_out"),
    ),
    "the previous release, and a sample of each stored format": (
        *_cases(*_STORED, *(f"0.{minor}.0-one" for minor in (1, 2, 3, 4)), PREVIOUS_RELEASE),
        *_cases(*_STORED_USERS, "0.2.0-encrypted", "0.3.0-users", PREVIOUS_RELEASE),
        *_cases(
            "compatibility/test_features",
            "an_archive_is_restored_whole",
            "users-0.2.0",
            f"encrypted-{PREVIOUS_RELEASE}",
        ),
        *_in("compatibility/test_setup_files", "a_join_secret", "a_recovery_file_names"),
        *_cases(
            "compatibility/test_setup_files",
            "a_recovery_file_restores_the_data_and_the_access_of_an_application",
            PREVIOUS_RELEASE,
        ),
        *_in("compatibility/test_spare_segments"),
        *_in("compatibility/test_operator_record"),
        *_in("compatibility/test_formats"),
        *_in("compatibility/test_previous_manual"),
        *_in("compatibility/test_rolling_upgrade"),
        *_in("compatibility/test_downgrade", "releases_with_older_formats"),
        *_in(
            "compatibility/test_full_stop",
            "a_rolling_upgrade_is_refused_and_a_full_stop_keeps_all_data[0.3.0",
        ),
    ),
    "the manual, and zetcd init under systemd": (
        *_in("manual/test_tutorial"),
        *_in("manual/test_by_hand"),
        *_in("manual/test_statements"),
        *_in("manual/test_sizing"),
        *_in(
            "manual/test_deploy", "every_metric", "the_manual_says", "panels", "systemd_understands"
        ),
        *_cases(
            "manual/test_manual",
            "the_commands_work",
            "Set up",
            "Is the cluster",
            "What fills",
            "Open the archive",
            "Undo a mistake",
        ),
        *_real("test_setup", "members_join_and_one_is_replaced"),
    ),
    "in place of etcd: its flags, its image and kubeadm": (
        *_real("launcher/test_cluster", "a_cluster_as_in"),
        *_real("launcher/test_tls", "a_client_with_a_certificate", "a_client_without_one"),
        *_real("launcher/test_container", "no_client_port_opens"),
        *_real("launcher/test_kubeadm"),
    ),
    "the charts and the operator": (
        *(
            f"tests/charts/test_{each}.py"
            for each in ("zetcd", "operator", "platforms", "releases")
        ),
        *(
            f"tests/charts/test_{each}.py"
            for each in ("health_check", "packaging", "certificates_job")
        ),
        *_in(
            "charts/test_corpus", "values_render", "the_defaults", "the_definition", "a_spec_keeps"
        ),
        *_cases(
            "charts/test_volumes",
            "an_archive_is_restored_at_one_point_and_never_founded_beside",
            __version__,
        ),
        *_real("test_operator_members", "the_operator_manages"),
    ),
}
IN_CI = tuple(each for tests in FEATURES.values() for each in tests)
