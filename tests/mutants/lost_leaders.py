"""Mutants for the writes, leases and snapshot transfers that outlive a leader."""

from __future__ import annotations

from typing import Final

from tests.mutants.mutant import Edit, Mutant, NamedTests, Seeds

_BATCHING: Final = "zetcd/gateway/writes/batching.py"
_MESSAGES: Final = "zetcd/gateway/routing/node_messages.py"
_NEW_TERM: Final = "        self._queues.record_leader(info)\n"
_ADMIT_OLDER_TERM: Final = Edit(
    "zetcd/core/raft/raft.py",
    "if kind is ForwardProposal:",
    "if kind in (ForwardProposal, BoundProposal):",
)
_SEEDS: Final = Seeds(options=("--election",))
_LOST_WRITES: Final = ("tests/unit/gateway/writes/test_lost_writes.py",)

LOST_LEADERS: Final = (
    Mutant(
        "write repeated as soon as the term changes",
        "a write that survived the election is applied twice",
        (
            Edit(
                _MESSAGES,
                _NEW_TERM,
                _NEW_TERM
                + "        self._queues.proposals.repeat_lost(ApplyReached(0, info.term), now)\n",
            ),
        ),
        _SEEDS,
    ),
    Mutant(
        "write repeated after apply restarted",
        "a write whose result died with the apply actor is applied twice",
        (
            Edit(
                _BATCHING,
                "        name = actor.name",
                "            return\n        name = actor.name",
            ),
        ),
        _SEEDS,
    ),
    Mutant(
        "lost write is not repeated",
        "each lost leader fails calls at the other members",
        (Edit(_MESSAGES, "self._queues.proposals.repeat_lost(message, now)", "pass"),),
        _SEEDS,
    ),
    Mutant(
        "lease timers run from the election",
        "a lease runs out while its renewals wait for a follower to catch up",
        (
            Edit(
                "zetcd/actors/apply/leader_tasks.py",
                "is_provisional=not self._has_caught_up()",
                "is_provisional=False",
            ),
        ),
        _SEEDS,
    ),
    Mutant(
        "snapshot fetch outlives its leader",
        "the cluster takes no writes while a member that it needs waits for a dead sender",
        (
            Edit(
                "zetcd/actors/snapshot/transfer.py",
                "if self._is_superseded_by(offer):",
                "if False:",
            ),
        ),
        _SEEDS,
    ),
    Mutant(
        "former leader relays a bound proposal",
        "a write is both relayed and repeated",
        # The core drops a proposal of an older term before it can be relayed, so both guards must go.
        (
            Edit("zetcd/actors/raft/deferred.py", "type(message) is BoundProposal", "False"),
            _ADMIT_OLDER_TERM,
        ),
        NamedTests(
            (
                "tests/unit/actors/raft/test_deferred.py::test_a_former_leader_relays_no_bound_proposal",
            ),
            "takes a proposal in the middle of a handover",
        ),
    ),
    Mutant(
        "bound proposal of an older term accepted",
        "a delayed write is appended after its gateway has repeated it",
        (_ADMIT_OLDER_TERM,),
        NamedTests(
            ("tests/unit/core/raft/test_proposal.py",),
            "takes a proposal that is delayed until the same member leads again",
        ),
    ),
    Mutant(
        "unbound batch is repeated",
        "a write that an earlier release relays is applied twice",
        (Edit(_BATCHING, "batch.is_bound and batch.term < reached", "batch.term < reached"),),
        NamedTests(
            _LOST_WRITES, "takes an unbound proposal that arrives after the gateway's barrier"
        ),
    ),
    Mutant(
        "batch with an unsent result is repeated",
        "a write whose result did not fit in the outbox is applied twice",
        (Edit(_BATCHING, " and batch_id > reached.unsent_batch_id", ""),),
        _SEEDS,
    ),
    Mutant(
        "batch is bound before the member table",
        "a write that a new apply actor applied without sending a result is applied twice",
        (Edit(_BATCHING, " and self.expects_all_results", ""),),
        NamedTests(
            _LOST_WRITES, "takes a write while the apply actor starts, just before an election"
        ),
    ),
    Mutant(
        "a sent proposal is sent again",
        "a write that the link has accepted is applied twice",
        (Edit("zetcd/actors/raft/proposals.py", " if each[1].data not in sent", ""),),
        _SEEDS,
    ),
)
