"""Mutants for leadership transfer and queued calls."""

from __future__ import annotations

from typing import Final

from tests.mutants.mutant import Edit, Mutant, NamedTests

_DEFERRED: Final = "zetcd/actors/raft/deferred.py"
_TESTS: Final = NamedTests(
    ("tests/unit/actors/raft/test_deferred.py",), "takes a proposal in the middle of a handover"
)

HANDOVER: Final = (
    Mutant(
        "former leader drops late proposals",
        "writes at followers fail whenever the leader restarts",
        (Edit(_DEFERRED, "now >= self.last_leader_at + self._seconds_max\n", "True\n"),),
        _TESTS,
    ),
    Mutant(
        "former leader relays a proposal twice",
        "one write happens twice",
        (
            Edit(
                _DEFERRED,
                "core.propose(message.proposals) is None",
                "core.propose(message.proposals * 2) is None",
            ),
        ),
        _TESTS,
    ),
    Mutant(
        "cancelled call keeps waiting",
        "a write that its client gave up before it began happens later",
        (Edit("zetcd/gateway/etcd/gateway.py", "self._waiting.forget(token)", "pass"),),
        NamedTests(("tests/unit/gateway/etcd/test_waiting_calls.py",), "takes a full gateway"),
    ),
)
