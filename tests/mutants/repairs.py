"""Mutants in which a repair makes the damage worse or trusts an incomplete log."""

from __future__ import annotations

from typing import Final

from tests.mutants.mutant import Edit, Mutant, NamedTests, Seeds

_POLICY: Final = "zetcd/core/repair/policy.py"
_RECOVERY: Final = "zetcd/runtime/files/log_recovery.py"
_ACCIDENTS: Final = Seeds(200, options=("--repair",))

REPAIRS: Final = (
    Mutant(
        "repair: any damage costs the log",
        "a member gives up its log and its vote for a segment that a checkpoint could replace",
        (
            Edit(_POLICY, "damage is None or damage.is_usable or ", "damage is None or "),
            Edit(_POLICY, " is not None and self._can_be_readmitted():", " is not None:"),
        ),
        _ACCIDENTS,
    ),
    Mutant(
        "repair: a read error costs the log",
        "an unreadable log is replaced at once, although the error may pass and nobody leads",
        (
            Edit(
                _POLICY,
                "PERSISTENT_ERROR_SECONDS: Final = 10.0",
                "PERSISTENT_ERROR_SECONDS: Final = 0.0",
            ),
            Edit(
                _POLICY,
                " and self._can_be_readmitted():",
                " and (lost.is_unreadable or self._can_be_readmitted()):",
            ),
        ),
        _ACCIDENTS,
    ),
    Mutant(
        "repair: the intact member survives",
        "a member that is behind is chosen, although the stores of damaged members have later writes",
        (
            Edit(
                "zetcd/health/survivor.py",
                "(_reach(members[key], committed), members[key].is_intact)",
                "(members[key].is_intact, _reach(members[key], committed))",
            ),
        ),
        NamedTests(
            ("tests/unit/health/test_survivor.py::test_members_are_ranked",),
            "the intact member must also be behind the damaged ones",
        ),
    ),
    Mutant(
        "repair: a lost end passes for a torn write",
        "a member votes with a log that lacks its last acknowledged batches",
        (Edit(_RECOVERY, "if synced_offset > end.cursor.offset:", "if False:"),),
        _ACCIDENTS,
    ),
    Mutant(
        "repair: the vote before a gap counts",
        "a member votes again, because the batch with its last vote was skipped",
        (
            Edit(
                _RECOVERY,
                "True\n        self._knows_vote = False",
                "True\n        self._knows_vote = True",
            ),
        ),
        NamedTests(
            ("tests/unit/runtime/files/test_log_recovery.py",),
            "takes damage to a vote that no later batch repeats",
        ),
    ),
)
