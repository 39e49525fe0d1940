"""Mutants that confuse two histories, or that let a member removal leave a write on only one disk."""

from __future__ import annotations

from typing import Final

from tests.mutants.mutant import Edit, Mutant, NamedTests, Seeds

_HISTORY: Final = "zetcd/core/raft/history.py"
_OLD_MEMBERS_COMMIT: Final = (
    Edit(
        "zetcd/core/raft/replication.py",
        "        index = min(index, r.open_changes[0])\n",
        "        pass\n",
    ),
)
_EVERYBODY_IS_HEARD: Final = (
    Edit(
        _HISTORY,
        "    if not stamp == known.id == known.stamp and m.sender != r.node_id:\n",
        "    if False:\n",
    ),
)
_NOBODY_YIELDS: Final = (
    Edit(_HISTORY, "and state.older is None and not is_dismissed:", "and False:"),
)
_ONLY_THE_REVISION: Final = (
    Edit(
        "zetcd/core/raft/recovery.py", "    return is_same and m.restored", "    return m.restored"
    ),
    Edit(_HISTORY, "not second.id and first.digest == second.digest", "not second.id"),
)


def _meeting(story: int, count: int = 20) -> Seeds:
    return Seeds(count, options=("--meeting", "--story", str(story)))


_SEARCH: Final = NamedTests(
    ("tests/search/test_search.py",), "the exhaustive search must find it, too"
)

HISTORIES: Final = (
    Mutant(
        "forced cluster repeats revisions",
        "a survivor continues at its own revision, although clients have seen later ones",
        (Edit("zetcd/offline/lone_member.py", "bump_entry(outcome.increase) if", 'b"" if'),),
        NamedTests(("tests/unit/offline/test_lone_member.py",), "takes a person's command"),
    ),
    Mutant(
        "a restored cluster repeats terms",
        "the first leader of a restored cluster has term 2, although clients have seen later ones",
        (Edit("zetcd/core/raft/raft.py", "max(self.term + 1, term_min)", "self.term + 1"),),
        NamedTests(("tests/unit/core/raft/test_election.py",), "takes a person's command"),
    ),
    Mutant(
        "a recovery renews old leases",
        "a client keeps renewing the lease of a lock that was lost, while another client holds the lock",
        (
            Edit(
                "zetcd/core/apply/recovery.py", "is_inherited = 0, True", "is_inherited = 0, False"
            ),
        ),
        NamedTests(("tests/unit/core/apply/test_recovery.py",), "takes a person's command"),
    ),
    Mutant(
        "old members commit behind a removal",
        "a write is acknowledged that one of the two remaining members lacks, and that one leads alone",
        _OLD_MEMBERS_COMMIT,
        _meeting(0, 40),
    ),
    Mutant(
        "old members commit behind a removal, searched",
        "the same bug, for the exhaustive search",
        _OLD_MEMBERS_COMMIT,
        _SEARCH,
    ),
    Mutant(
        "term won without the two who stay",
        "a member that is being removed helps to win a term that one of the other two wins alone",
        (
            Edit(
                "zetcd/core/raft/election.py",
                "        pair = membership.remaining_voter_pair(r)\n",
                "        pair = ()\n",
            ),
        ),
        NamedTests(
            ("tests/unit/core/raft/test_election.py",),
            "takes three timeouts and two stalls: the suite search finds it",
        ),
    ),
    Mutant(
        "former member is heard",
        "a member of the history before a restore gets the votes of the restored members",
        _EVERYBODY_IS_HEARD,
        NamedTests(
            (
                "tests/unit/core/raft/test_history.py::test_a_former_member_gets_no_vote_from_a_restored_cluster",
            ),
            "a restore raises the term far above that of any former member in the simulator",
        ),
    ),
    Mutant(
        "former member is heard, searched",
        "the same bug, for the exhaustive search",
        _EVERYBODY_IS_HEARD,
        _SEARCH,
    ),
    Mutant(
        "second founding serves on",
        "founders that have lost their disks serve an empty store beside the survivor",
        _NOBODY_YIELDS,
        _meeting(2),
    ),
    Mutant(
        "backups compared by revision",
        "members that were restored from different backups of one revision found a cluster",
        _ONLY_THE_REVISION,
        _meeting(3),
    ),
    Mutant(
        "backups compared by revision, searched",
        "the same bug, for the exhaustive search",
        _ONLY_THE_REVISION,
        _SEARCH,
    ),
)
