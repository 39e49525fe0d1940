"""Mutants in which a member serves or permanently rejects requests based on untrusted state."""

from __future__ import annotations

from typing import Final

from tests.mutants.mutant import Edit, Mutant, NamedTests, Seeds

_GATE: Final = "zetcd/gateway/admission/gate.py"
_RULE: Final = "zetcd/health/serving.py"
_STANDING: Final = "zetcd/actors/raft/health.py"
_GATE_TESTS: Final = "tests/unit/gateway/admission/test_gate.py"
_RAFT_TESTS: Final = "tests/unit/actors/raft/test_health.py"


def _named(file: str, test: str, why: str) -> NamedTests:
    return NamedTests((f"{file}::{test}",), why)


SERVING: Final = (
    Mutant(
        "compares without a quorum",
        "a transaction without a range counts as serializable",
        (Edit("zetcd/core/mvcc/validation.py", "return bool(operations) and all(", "return all("),),
    ),
    Mutant(
        "read forgets its index",
        "a read that was let through is served from a store that is rebuilt",
        (
            Edit(
                "zetcd/gateway/reads/read_server.py",
                "and self._serving_state.obstacle(Requirement.READING) is not None",
                "and False",
            ),
        ),
        NamedTests(
            (
                "tests/unit/gateway/admission/test_gate.py::test_a_read_keeps_its_index_while_the_store_is_rebuilt",
            ),
            "the store must be rebuilt while a read is waiting",
        ),
    ),
    Mutant(
        "former holder is confirmed",
        "a transaction that writes may compare a key that a recovery hides",
        (
            Edit(
                "zetcd/gateway/routing/router.py",
                "if self._hidden.is_active and",
                "if False and",
            ),
        ),
        _named(
            "tests/unit/gateway/admission/test_hidden_keys.py",
            "test_no_grpc_call_confirms_the_former_holder",
            "the simulator recovers no cluster that has leases",
        ),
    ),
    Mutant(
        "snapshot forgets its index",
        "a snapshot is made of a store that was rebuilt since it was asked for",
        (
            Edit(
                "zetcd/actors/snapshot/client_snapshots.py",
                " and _index_of(source) >= needed_index:",
                ":",
            ),
        ),
        _named(
            "tests/unit/actors/snapshot/test_client_snapshots.py",
            "test_no_snapshot_is_made_of_a_store_below_the_index_of_the_request",
            "takes a store that is replaced between the gateway and the snapshot actor",
        ),
    ),
    Mutant(
        "empty member serves",
        "a new log counts as caught up",
        (Edit(_STANDING, " and (new_log is None or new_log.restored_revision):", ":"),),
        Seeds(count=150),
    ),
    Mutant(
        "replay is served",
        "a member that starts serves its store before that has what the log had",
        (
            Edit(
                _STANDING,
                "serves_from = max(core.status().committed, core.admitted_index)",
                "serves_from = 0",
            ),
        ),
        _named(
            _RAFT_TESTS,
            "test_a_member_that_starts_alone_serves_from_what_it_had",
            "takes a local read during a replay",
        ),
    ),
    Mutant(
        "old store authorizes",
        "a store that is rebuilt, and has no users yet, lets everybody change the members",
        (
            Edit(
                _RULE,
                "Requirement.CURRENT: (Obstacle.STOPPING, *_STORE_OBSTACLES, Obstacle.LEARNER),",
                "Requirement.CURRENT: (Obstacle.STOPPING, Obstacle.LEARNER),",
            ),
        ),
        _named(
            _GATE_TESTS,
            "test_a_store_from_before_the_users_authorizes_nobody",
            "takes users, and a store that is rebuilt from before them",
        ),
    ),
    Mutant(
        "refusal without a quorum",
        "a refusal that rests on the local member table is final at once",
        (
            Edit(
                _GATE, "        NotCapable,\n        PermissionDenied,", "        PermissionDenied,"
            ),
        ),
        Seeds(count=150),
    ),
    Mutant(
        "alarm of a member that is behind",
        "a member that has not applied a compaction raises NOSPACE for all",
        (
            Edit(
                "zetcd/gateway/admission/quota.py",
                "        if pending.is_confirmed:\n",
                "        if True:\n",
            ),
        ),
        _named(
            _GATE_TESTS,
            "test_a_member_that_has_not_applied_a_compaction_raises_no_alarm",
            "takes a store at its quota",
        ),
    ),
)
