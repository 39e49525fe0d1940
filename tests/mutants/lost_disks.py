"""Mutants for members that have lost all or part of their disk."""

from __future__ import annotations

from typing import Final

from tests.mutants.mutant import Edit, Mutant, NamedTests

_RECOVERY: Final = "zetcd/core/raft/recovery.py"

LOST_DISKS: Final = (
    Mutant(
        "new log counts at once",
        "a member that has lost its disk votes and acknowledges as if it had forgotten nothing",
        (
            Edit(
                "zetcd/runtime/files/log_storage.py", "is_recovering=True)", "is_recovering=False)"
            ),
        ),
    ),
    Mutant(
        "new log admitted too early",
        "the leader does not wait for the others to have what the lost log may have promised",
        (Edit(_RECOVERY, "(indexes) >= progress.admission_index", "(indexes) >= 0"),),
        NamedTests(
            ("tests/unit/core/raft/test_recovery.py",),
            "takes the leader's disk as well, or an old vote that is still on its way",
        ),
    ),
    Mutant(
        "recovering member acknowledges",
        "entries are committed with the help of a member that may yet have voted against them",
        (
            Edit(
                "zetcd/core/raft/follower.py",
                "if not m.is_commit_update and not r.log_identity.is_recovering:",
                "if not m.is_commit_update:",
            ),
        ),
        NamedTests(
            ("tests/unit/core/raft/test_recovery.py",),
            "takes an old vote for another candidate that is still on its way",
        ),
    ),
    Mutant(
        "founded without all",
        "a founder counts when most of the others have accepted it",
        (
            Edit(
                _RECOVERY,
                "    if missing_founders(r):\n        return\n",
                "    if 2 * len(missing_founders(r)) >= len(r.conf.voters):\n        return\n",
            ),
        ),
        NamedTests(
            ("tests/unit/core/raft/test_recovery.py",),
            "takes a founder that was away since the first start and a lost disk elsewhere",
        ),
    ),
    Mutant(
        "founder forgets whom it knew",
        "any new log of a founder is accepted, however long the cluster has been running",
        (
            Edit(
                _RECOVERY,
                "is_open or dict(r.log_identity.founders).get(m.sender) == m.log_id",
                "is_open or m.log_id != 0",
            ),
        ),
    ),
    Mutant(
        "one of three leads alone",
        "a refusal for want of a say counts as consent, however many members there are",
        (
            Edit(
                _RECOVERY,
                "        others == [r.recovery_responses.recovering_voter]\n",
                "        r.recovery_responses.recovering_voter in others\n",
            ),
        ),
        NamedTests(
            (
                (
                    "tests/unit/core/raft/test_recovery.py"
                    "::test_of_three_members_two_votes_are_needed_whoever_is_recovering"
                ),
            ),
            "few runs hold such an election while a member is recovering",
        ),
    ),
    Mutant(
        "start not checked",
        "a member that counts incarnations anew is told the results of its old batches",
        (
            Edit(
                "zetcd/actors/apply/pending_responses.py",
                "is_of_this_start = origin.start_id == self._config.start_id",
                "is_of_this_start = True",
            ),
        ),
        NamedTests(
            ("tests/unit/actors/test_apply_actor.py",),
            "takes a batch under way with the same number as one that the log brings back",
        ),
    ),
)
