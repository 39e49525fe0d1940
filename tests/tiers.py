"""Decides which tests `make test` runs, and which tests must share a worker.

`make test` runs every test that is not marked ``slow``. In the `QUICK_SUITES`, a test that takes more than about half
a second carries that mark itself. In the other suites, every test gets it, except for the `STORIES`.
`make test-rest` runs the slow tests that ci_list.py names, and repeats the stories on the wheel.
"""

from __future__ import annotations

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
    "surroundings",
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

#: The gate runs these stories on Kubernetes for every release: the chart's basic story, and the upgrades from the
#: previous release under the chart, the operator and kubeadm. The others take turns.
_EVERY_TURN = (
    "test_three_members_survive_a_lost_pod_a_lost_volume_and_an_upgrade",
    "test_chart_and_members_go_up_and_back",
    "test_operator_and_members_go_up_back_and_up_again",
    "test_a_control_plane_and_its_members_go_up_and_back",
)
TURNS = 10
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
