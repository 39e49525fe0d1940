"""Decides which tests `make test` runs, and which tests must share a worker.

`make test` runs every test that is not marked ``slow``. In the `QUICK_SUITES`, a test that takes more than about half
a second carries that mark itself. In the other suites, every test gets it, except for the `STORIES`.
`make test-extended` runs the slow tests, unless they are listed in `OVERLAPPING`, and repeats the stories on the wheel.
"""

from __future__ import annotations

from tests.compatibility.record import PREVIOUS_RELEASE

QUICK_SUITES = ("tidy", "unit", "datadriven", "property", "fuzz")
#: These suites start no process and patch classes, so they always run the sources.
MODEL_SUITES = ("simulation", "search")
#: The tests of the compiled modules. The rest of the quick suites runs only on the sources.
COMPILED_UNITS = (
    "tests/datadriven/",
    "tests/unit/common/test_compiled.py",
    *(f"tests/unit/{each}/" for each in ("actors", "api/http2", "gateway", "runtime")),
    *(
        f"tests/unit/core/{each}/"
        for each in ("apply", "etcd_snapshot", "lease", "mvcc", "raft", "wal", "watch")
    ),
)
#: Run the fast suites first to catch mistakes early. The longest groups come next, so that all workers finish at about
#: the same time.
_ORDER = (
    *QUICK_SUITES,
    "protocol",
    "robustness",
    "compatibility",
    "manual",
    "console",
    "simulation",
    "search",
    "lifecycle",
)

_REAL = "tests/integration"
#: The tests of whole clusters that `make test` runs. They need only Python, and no root privileges.
STORIES = {
    "one member": f"{_REAL}/test_single_node.py::test_the_api_end_to_end",
    "failover": f"{_REAL}/test_cluster_faults.py::test_sigterm_of_the_leader_hands_leadership_over",
    "durability": f"{_REAL}/test_cluster_faults.py::test_all_nodes_killed_at_once_keep_what_was_acknowledged",
    "slow disks": f"{_REAL}/test_slow_disk.py::test_a_leader_with_a_slow_disk_commits_through_its_followers",
    "watches": f"{_REAL}/test_watch_lease.py::test_a_watch_from_the_past_and_one_from_now_see_the_same",
    "leases": f"{_REAL}/test_watch_lease.py::test_a_lease_expires_everywhere_and_never_early",
    "gRPC": f"{_REAL}/etcd_api/test_kv.py::test_a_transaction_takes_one_branch_and_nests",
    "JSON": f"{_REAL}/etcd_api/test_http.py::test_a_key_goes_in_by_json_and_comes_out_by_grpc",
    "zetcdctl": f"{_REAL}/test_zetcdctl.py::test_put_get_and_del",
    "simulation": "tests/simulation/test_simulation.py::test_a_few_seeds_pass",
}

_ROUND = "tests/robustness/test_rounds.py::test_every_promise_holds_when"
_MEMORY = f"{_REAL}/test_store_in_memory.py"
_UPGRADE = "tests/compatibility/test_rolling_upgrade.py::test_a_rolling_upgrade_loses_nothing"
_ALTERNATION = (
    "tests/compatibility/test_store_in_memory.py"
    "::test_each_release_uses_the_newest_store_and_never_a_stale_one"
)
_LOCKS = "tests/compatibility/test_locks.py::test_every_difference_from_a_release_is_a_corrected_wrong_result"
_DISASTER = "tests/manual/test_sequences.py::test_a_disaster_ends_with_the_copy_that_the_plan_named"
_WRONG_ARCHIVE = (
    f"{_REAL}/test_divergence.py"
    "::test_the_verdict_leads_from_an_archived_wrong_entry_to_a_right_archive"
)
_SEEDS = "tests/simulation/test_simulation.py::test_promises_hold"
_LIFECYCLE = "tests/lifecycle/test_lifecycle.py::test_a_lifecycle_keeps_every_promise"
_CASE = "tests/surroundings/test_cases.py::test_that"
_LOAD = "tests/rig/test_load.py::test_zetcd_serves_what_etcd_serves"
_SEARCH = "tests/search/test_search.py::test_no_order_of_events_breaks_a_promise"
_OPERATOR = "tests/simulation/operator/test_operator_simulation.py::test_the_invariants_hold_under_random_faults"
#: Slow tests that are excluded from CI and run by `make test-overlapping`. Each test id prefix maps to the test that
#: covers the same area in CI.
OVERLAPPING = {
    f"{_REAL}/test_disasters.py::test_one_command": "tests/unit/offline/test_rejoin.py",
    f"{_REAL}/test_disasters.py::test_members_with_new_addresses_keep_every_write[two": (
        "tests/unit/core/membership/test_peer_table.py"
    ),
    f"{_REAL}/test_backup_retention.py": "tests/compatibility/test_shared_archive.py",
    f"{_CASE}[a_quiet_watch": "tests/unit/runtime/test_listening.py",
    "tests/surroundings/test_shared_link.py": "tests/unit/gateway/watches/test_unread.py",
    "tests/protocol/test_under_load.py": "tests/protocol/test_clients.py",
    f"{_CASE}[writes_and_snapshots": "tests/unit/runtime/peers/test_links.py",
    f"{_CASE}[a_snapshot_crosses": "tests/unit/core/checkpoint/test_receiving.py",
    f"{_CASE}[the_log_crosses": "tests/unit/core/raft/test_replication.py",
    f"{_CASE}[a_distant_follower": "tests/unit/gateway/test_request_pipeline_cluster.py",
    f"{_MEMORY}::test_a_small_store_leaves_room_for_lists_and_a_backlog[256": (
        f"{_MEMORY}::test_a_small_store_leaves_room_for_lists_and_a_backlog[512"
    ),
    f"{_MEMORY}::test_a_follower_with_the_minimum": "tests/unit/runtime/test_memory_budget.py",
    f"{_MEMORY}::test_a_store_is_in_memory_after_a_snapshot": "tests/unit/actors/apply/test_store_moves.py",
    "tests/manual/test_own_authority.py": "tests/manual/test_manual.py",
    "tests/manual/test_roll_back.py": f"{_UPGRADE}[0.7.0]",
    **{
        f"{test}[{release}]": f"{test}[{PREVIOUS_RELEASE}]"
        for test in (_UPGRADE, _ALTERNATION, _LOCKS)
        for release in ("0.8.0", "0.9.0", "0.10.0")
    },
    f"{_UPGRADE}[0.6.0]": f"{_UPGRADE}[0.7.0]",
    f"{_UPGRADE}[0.5.0]": f"{_UPGRADE}[0.7.0]",
    f"{_UPGRADE}[0.4.0]": f"{_UPGRADE}[0.7.0]",
    f"{_ALTERNATION}[0.6.0]": f"{_ALTERNATION}[0.7.0]",
    f"{_ALTERNATION}[0.5.0]": f"{_ALTERNATION}[0.7.0]",
    f"{_UPGRADE}[0.2.0]": f"{_UPGRADE}[0.7.0]",
    f"{_UPGRADE}[0.1.0]": "tests/compatibility/test_directories.py",
    f"{_LOCKS}[0.5.0]": f"{_LOCKS}[0.7.0]",
    f"{_LOCKS}[0.6.0]": f"{_LOCKS}[0.7.0]",
    "tests/compatibility/test_downgrade.py::test_no_release_executes": "tests/compatibility/test_fences.py",
    f"{_DISASTER}[2-": f"{_DISASTER}[9-",
    "tests/manual/test_users_and_roles.py": f"{_REAL}/etcd_api/test_auth.py",
    "tests/manual/test_deploy.py::test_alerts_fire": "tests/manual/test_deploy.py::test_every_metric",
    f"{_ROUND}[kill -9 the leader]": f"{_REAL}/test_cluster_faults.py",
    f"{_ROUND}[kill -9 all members]": f"{_ROUND}[power loss of all members]",
    f"{_ROUND}[fdatasync + 300 ms": f"{_REAL}/test_slow_disk.py",
    f"{_UPGRADE}[0.3.0]": "tests/compatibility/test_downgrade.py",
    f"{_SEEDS}[1]": f"{_SEEDS}[0]",
    _LIFECYCLE: "tests/manual/test_manual.py",
    "tests/rig/test_cells.py::test_a_layout": f"{_REAL}/test_stalled_disk.py",
    f"{_ROUND}[10000 leases": f"{_REAL}/test_watch_lease.py",
    f"{_ROUND}[50 watchers": f"{_REAL}/test_watch_bursts.py",
    f"{_ROUND}[kill -9 apply-0": f"{_REAL}/test_actor_faults.py",
    f"{_ROUND}[log: flipped bits": "tests/robustness/test_damage.py",
    f"{_ROUND}[a member starts on an empty disk": f"{_REAL}/test_lost_disks.py",
    f"{_ROUND}[torn log": "tests/property/test_wal_recovery.py",
    f"{_ROUND}[network: a follower hears nothing": f"{_REAL}/test_snapshot_transfer.py",
    f"{_ROUND}[network: messages doubled": f"{_SEEDS}[0]",
    f"{_ROUND}[SIGSTOP": f"{_REAL}/test_actor_faults.py",
    f"{_ROUND}[SIGSEGV": f"{_REAL}/test_restart_paths.py",
    f"{_ROUND}[snapshot stream": "tests/unit/core/checkpoint/test_receiving.py",
    f"{_ROUND}[the leader is killed during": f"{_ROUND}[leaders of",
    f"{_ROUND}[EIO": f"{_ROUND}[xfs",
    "tests/robustness/test_cutover.py": f"{_REAL}/standby/test_cutover.py",
    "tests/robustness/test_harness.py::test_a_cluster_that_does_not_sync": "tests/robustness/test_checkers.py",
    f"{_SEEDS}_with_background_work": "tests/unit/runtime/files/test_log_background.py",
    f"{_SEEDS}_with_priorities": f"{_REAL}/test_leader_priority.py",
    **{f"{_OPERATOR}[{seed}]": f"{_OPERATOR}[1]" for seed in (21, 41, 61, 81)},
    f"{_SEARCH}[removal-and-elections]": f"{_SEARCH}[removal]",
    f"{_SEARCH}[founding-again]": f"{_SEARCH}[founding]",
    f"{_SEARCH}[restore-beside-old-version]": f"{_SEARCH}[restore]",
    f"{_SEARCH}[remount-of-two]": f"{_SEARCH}[remount]",
    f"{_SEARCH}[superseded-of-five]": f"{_SEARCH}[superseded]",
    f"{_SEARCH}[promotion]": f"{_SEARCH}[removal]",
    f"{_SEARCH}[unknown-copy]": f"{_SEARCH}[known-copy]",
    f"{_LOAD}[rolling-restart]": f"{_REAL}/test_rolling_restart.py",
    f"{_LOAD}[expiring-leases]": f"{_REAL}/test_watch_lease.py",
    f"{_LOAD}[watches-of": f"{_LOAD}[watches-in-one-stream]",
    f"{_LOAD}[watches-in-many-streams]": f"{_REAL}/etcd_api/test_many_streams.py",
    f"{_LOAD}[watchers-of-a-large-value]": f"{_REAL}/test_watch_bursts.py",
    f"{_REAL}/test_bench.py::test_a_delay_of_5_ms": f"{_REAL}/test_bench.py::test_one_workload",
    f"{_REAL}/test_bench.py::test_the_sweep": f"{_REAL}/test_device.py",
    f"{_REAL}/test_bench.py::test_the_benchmarks_standby": f"{_REAL}/standby/test_cutover.py",
    f"{_REAL}/test_repair.py::test_clientv3_sees_no_more": f"{_REAL}/test_stepping_aside.py",
    f"{_REAL}/etcd_api/test_apiserver.py": f"{_REAL}/etcd_api/test_go_client.py",
    f"{_REAL}/etcd_api/test_python_clients.py": f"{_REAL}/etcd_api/test_foreign_clients.py",
    f"{_REAL}/grpc_transport/test_go_programs.py::test_h2spec": f"{_REAL}/grpc_transport/test_grpcio.py",
    f"{_REAL}/standby/test_prepare.py": f"{_REAL}/standby/test_cutover.py",
    f"{_REAL}/standby/test_cutover.py::test_what_is_in_the_way": "tests/unit/standby/test_readiness.py",
    f"{_REAL}/standby/test_regions.py::test_neither_a_rehearsal": "tests/search/test_disaster.py",
    f"{_REAL}/test_peer_tls.py::test_a_cluster_moves_from_http": (
        f"{_REAL}/test_peer_tls.py::test_certificates_that_members_make_themselves"
    ),
    f"{_REAL}/test_divergence.py::test_a_leader_that_differs": (
        f"{_REAL}/test_divergence.py::test_without_a_majority_the_alarm_stops_writes"
    ),
    f"{_WRONG_ARCHIVE}[1]": f"{_WRONG_ARCHIVE}[3]",
    f"{_REAL}/test_health.py::test_a_replacement_is_refused": (
        f"{_REAL}/test_membership.py::test_a_dead_member_is_replaced"
    ),
    f"{_REAL}/test_names.py": "tests/unit/runtime/peers/test_member_query.py",
    "tests/differential/test_commands.py": f"{_REAL}/test_zetcdctl.py",
    "tests/protocol/test_late_requests.py::test_all_clients_share": "tests/protocol/test_clients.py",
    "tests/unit/common/test_compiled.py::test_a_build_is_not_disturbed": (
        "tests/unit/common/test_compiled.py::test_a_module_of_the_api"
    ),
}

#: The gate runs these stories on Kubernetes for every release: the chart's basic story, and the upgrades from the
#: previous release under the chart, the operator and kubeadm. The others take turns.
_EVERY_TURN = (
    "test_three_members_survive_a_lost_pod_a_lost_volume_and_an_upgrade",
    f"test_chart_and_members_go_up_and_back[{PREVIOUS_RELEASE}]",
    "test_operator_and_members_go_up_back_and_up_again",
    "test_a_control_plane_and_its_members_go_up_and_back",
)
TURNS = 5
#: Begins each line in which pytest names a story whose turn it is not.
LEFT_OUT = "left out: "

#: Groups of tests that must run sequentially on one worker because they share builds, fixed addresses or a cluster.
_GROUPS = {
    "tests/protocol/": "clients",
    f"{_REAL}/native_clients/": "clients",
    "tests/manual/": "manual",
    "tests/console/": "console",
    "tests/compatibility/": "releases",
    "tests/robustness/": "robustness",
    f"{_REAL}/test_repair.py": "repair",
    f"{_REAL}/etcd_api/test_kv.py": "etcd API",
    f"{_REAL}/etcd_api/test_http.py": "etcd API",
}
#: The tests in these files share nothing, and on one worker they would outlast the rest of their target.
_SPREAD = ("tests/unit/test_supervisor.py", "tests/fuzz/test_fuzz.py")


def suite_of(node_id: str) -> str:
    """Return the subdirectory of ``tests`` that contains a test."""
    return node_id.removeprefix("tests/").split("/")[0]


def out_of_turn(stories: list[str], turn: int) -> list[str]:
    """Return the stories on Kubernetes that a turn leaves out."""
    rotating = sorted(each for each in stories if not each.endswith(_EVERY_TURN))
    return [each for at, each in enumerate(rotating) if (at - turn) % TURNS]


def position_of(node_id: str) -> int:
    """Return a sort key for a test. Tests in the same suite keep their relative order."""
    suite = suite_of(node_id)
    return _ORDER.index(suite) if suite in _ORDER else len(_ORDER)


def is_slow(node_id: str) -> bool:
    """Return whether a test is slow even if it has no mark of its own."""
    return (
        suite_of(node_id) not in QUICK_SUITES and node_id.partition("[")[0] not in STORIES.values()
    )


def has_only_slow_tests(path: str) -> bool:
    """Return whether `is_slow` holds for every test in a file or directory."""
    return is_slow(path) and not any(each.startswith(path) for each in STORIES.values())


def needs_sources(node_id: str) -> bool:
    """Return whether a test may patch zetcd's code, which compiled modules would refuse or ignore."""
    return suite_of(node_id) in (*QUICK_SUITES, *MODEL_SUITES) and not node_id.startswith(
        COMPILED_UNITS
    )


def group_of(node_id: str) -> str:
    """Return the name of a test's worker group. Unless it is `_SPREAD`, a file runs on one worker."""
    if node_id.startswith(_SPREAD):
        return node_id
    shared = (group for start, group in _GROUPS.items() if node_id.startswith(start))
    return next(shared, node_id.partition("::")[0])
