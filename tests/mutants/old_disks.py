"""Mutants for old disks that come back, and for disks that are rolled back to an earlier copy."""

from __future__ import annotations

from typing import Final

from tests.mutants.mutant import Edit, Mutant, NamedTests, Seeds

_OLD_LOGS: Final = "zetcd/core/raft/old_logs.py"
_DIVERGENCE: Final = "zetcd/core/raft/divergence.py"
_NOTHING_IS_SUPERSEDED: Final = (
    Edit(_OLD_LOGS, "    _record_admitted(r, ((peer, index),))\n", ""),
)
_NOBODY_KNOWS_BETTER: Final = (
    Edit(_OLD_LOGS, "    _merge(r, r.old_logs.acknowledged, pairs)\n", ""),
)
_NOBODY_DIVERGES: Final = (
    Edit(_DIVERGENCE, "    if newest <= BOOTSTRAP_TERM:\n", "    if True:\n"),
)
_ONE_LEADER_A_TERM: Final = (Edit(_DIVERGENCE, "own.get(start.term, start) != start", "False"),)

_COPY: Final = Seeds(100, options=("--meeting", "--story", "4"))
_SEARCH: Final = NamedTests(
    ("tests/search/test_search.py",), "the exhaustive search must find it, too"
)

OLD_DISKS: Final = (
    Mutant(
        "superseded log votes",
        "a disk that was not mounted at one start elects a leader that lacks acknowledged writes",
        _NOTHING_IS_SUPERSEDED,
        Seeds(120),
    ),
    Mutant(
        "superseded log votes, searched",
        "the same bug, for the exhaustive search",
        _NOTHING_IS_SUPERSEDED,
        _SEARCH,
    ),
    Mutant(
        "admitted logs forgotten at a restart",
        "members know only in memory which log they have admitted",
        (Edit(_OLD_LOGS, "= dict(known.admitted)", "= {}"),),
        Seeds(120),
    ),
    Mutant(
        "entries overtake the record of an admission",
        "a member helps to admit a log without knowing that it supersedes another",
        (
            Edit(
                "zetcd/core/raft/replication.py",
                "append if known is None else replace(append, known_logs=known)",
                "append",
            ),
        ),
        NamedTests(
            ("tests/unit/core/raft/test_old_logs.py",),
            "takes the loss of every heartbeat to one member",
        ),
    ),
    Mutant(
        "old copy votes though known",
        "a copy of a disk votes for a member that knows what it has forgotten",
        _NOBODY_KNOWS_BETTER,
        _COPY,
    ),
    Mutant(
        "old copy votes though known, searched",
        "the same bug, for the exhaustive search",
        _NOBODY_KNOWS_BETTER,
        _SEARCH,
    ),
    Mutant(
        "diverged member serves",
        "a member answers reads with other committed entries than its leader's",
        _NOBODY_DIVERGES,
        _COPY,
    ),
    Mutant(
        "diverged member serves, searched",
        "the same bug, for the exhaustive search",
        _NOBODY_DIVERGES,
        _SEARCH,
    ),
    Mutant(
        "two leaders of one term taken for one",
        "a member adds one leader's entries to those of another with the same term",
        _ONE_LEADER_A_TERM,
        _COPY,
    ),
    Mutant(
        "snapshot replaces the only copy",
        "a contradiction that the leader has compacted is not seen",
        (
            Edit(
                _DIVERGENCE,
                "(start.index <= commit and contradicts(r, start.index, start.term))",
                "False",
            ),
        ),
        _COPY,
    ),
)
