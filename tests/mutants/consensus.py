"""Mutants for elections, replication, commits and membership."""

from __future__ import annotations

from typing import Final

from tests.mutants.mutant import Edit, Mutant, NamedTests, Seeds

_ELECTION: Final = "zetcd/core/raft/election.py"
_FOLLOWER: Final = "zetcd/core/raft/follower.py"
_LOG: Final = "zetcd/core/raft/log.py"
_MEMBERSHIP: Final = "zetcd/core/raft/membership.py"
_PERSISTENCE: Final = "zetcd/core/raft/persistence.py"
_QUORUM: Final = "zetcd/core/raft/quorum.py"
_REPLICATION: Final = "zetcd/core/raft/replication.py"
_SYNC_PROBE: Final = "zetcd/core/raft/sync_probe.py"

CONSENSUS: Final = (
    Mutant(
        "commit without quorum",
        "the furthest member alone decides what is committed",
        (
            Edit(
                _QUORUM,
                "return match_indexes[len(match_indexes) - majority(len(match_indexes))]",
                "return match_indexes[-1]",
            ),
        ),
    ),
    Mutant(
        "elected without majority",
        "one vote less than a majority makes a leader",
        (Edit(_QUORUM, "if granted >= needed:", "if granted >= max(1, needed - 1):"),),
    ),
    Mutant(
        "two votes in a term",
        "a vote is given without looking whether it was given already",
        (
            Edit(
                _ELECTION,
                "is_free = r.vote == m.sender or (r.vote == 0 and r.leader == 0)\n"
                "    is_up_to_date = r.log.is_up_to_date(m.last_index, m.last_term)\n",
                "is_free = True\n"
                "    is_up_to_date = r.log.is_up_to_date(m.last_index, m.last_term)\n",
            ),
        ),
        NamedTests(
            ("tests/unit/core/raft/test_paper.py::test_5_2_one_vote_per_term",),
            "two candidates rarely pass the pre-vote for the same term",
        ),
    ),
    Mutant(
        "vote for a worse log",
        "the length of the log is compared and its last term is not",
        (
            Edit(
                _LOG,
                "        if last_term != self.last_term:\n"
                "            return last_term > self.last_term\n",
                "",
            ),
        ),
        NamedTests(
            ("tests/datadriven/test_raft.py",),
            "one of several hundred clusters",
        ),
    ),
    Mutant(
        "silent leader protected",
        "a member that may not campaign refuses to vote although it has not heard the leader",
        (
            Edit(
                "zetcd/core/raft/raft.py",
                "        if r.role is Role.FOLLOWER:\n",
                "        if r.role is Role.PRE_CANDIDATE:\n",
            ),
        ),
        NamedTests(
            ("tests/unit/core/raft/test_election.py",),
            "stalls a cluster only if the one vote that is missing is a new member's",
        ),
    ),
    Mutant(
        "better log not waited for",
        "a member that has refused a better log, or lacks what is committed, campaigns as soon as ever",
        (
            Edit(
                _ELECTION,
                "r.extra_election_ticks = r.options.election_ticks",
                "r.extra_election_ticks = 0",
            ),
        ),
        NamedTests(
            ("tests/datadriven/test_raft.py",),
            "delays elections by luck only: few seeds show it",
        ),
    ),
    Mutant(
        "vote not durable",
        "a vote leaves before it is on the disk",
        (
            Edit(
                _ELECTION,
                "        r.election_elapsed = 0\n"
                "        persistence.send_when_durable(r, VoteResp(r.node_id, m.sender, r.term))",
                "        r.election_elapsed = 0\n"
                "        r.messages.append(VoteResp(r.node_id, m.sender, r.term))",
            ),
        ),
    ),
    Mutant(
        "vote not written",
        "a vote in the current term changes nothing that is written",
        (
            Edit(
                _PERSISTENCE,
                "            or handed.vote != r.vote\n",
                "",
            ),
        ),
        NamedTests(
            ("tests/unit/core/raft/test_election.py::test_a_vote_in_the_current_term_is_written",),
            "a vote nearly always comes with a new term, which is written anyway",
        ),
    ),
    Mutant(
        "old term committed by counting",
        "an entry of an earlier term is committed because a majority holds it (Raft, figure 8)",
        (
            Edit(
                _REPLICATION,
                "if index <= log.committed or log.term_at(index) != r.term:",
                "if index <= log.committed:",
            ),
        ),
        NamedTests(
            ("tests/datadriven/test_raft.py", "tests/unit/core/raft/test_paper.py"),
            "takes three elections in an order that a few hundred seeds do not come to",
        ),
    ),
    Mutant(
        "leader counts itself too early",
        "a leader's own entries count for the quorum before its own disk has them",
        (
            Edit(
                "zetcd/core/raft/recovery.py",
                "        return r.log.durable\n",
                "        return r.log.last_index\n",
            ),
        ),
        NamedTests(
            (
                "tests/unit/core/raft/test_persistence.py",
                "tests/unit/core/raft/test_replication.py",
            ),
            "takes a power loss while only one follower has synced an acknowledged entry",
        ),
    ),
    Mutant(
        "follower acknowledges too early",
        "an append is accepted before it is on the disk",
        (
            Edit(
                _PERSISTENCE,
                "    if response.index <= r.log.durable and r.persistence.is_state_durable(r):\n",
                "    if response:\n",
            ),
        ),
    ),
    Mutant(
        "committed suffix truncated",
        "an old append that arrives late takes away what newer ones have added",
        (
            Edit(_LOG, "if self.term_at(entry.index) != entry.term:", "if entry.index:"),
            Edit(
                _LOG,
                '        assert index > self.committed, f"entry {index} is committed and cannot be '
                'replaced"\n',
                "",
            ),
            Edit(_FOLLOWER, "if m.prev_index < log.committed:", "if m.prev_index < 0:"),
        ),
    ),
    Mutant(
        "log conflict ignored",
        "entries that differ from the leader's stay",
        (
            Edit(
                _LOG,
                "if self.term_at(entry.index) != entry.term:",
                "if self.term_at(entry.index) is None:",
            ),
        ),
        NamedTests(
            ("tests/unit/core/raft/test_log.py::test_merge_replaces_a_conflicting_suffix",),
            "few runs leave a follower with conflicting entries",
        ),
    ),
    Mutant(
        "previous entry not compared",
        "entries are appended behind whatever is there",
        (
            Edit(
                _LOG,
                "if self.term_at(prev_index) != prev_term:",
                "if self.term_at(prev_index) is None:",
            ),
        ),
        NamedTests(
            ("tests/unit/core/raft/test_log.py::test_merge_refuses_what_does_not_follow",),
            "few runs send an append that follows a conflicting entry",
        ),
    ),
    Mutant(
        "commit beyond what agrees",
        "a follower commits its own suffix because the leader's commit index reaches that far",
        (
            Edit(
                _FOLLOWER,
                "log.commit_to(min(m.commit, last_new))",
                "log.commit_to(min(m.commit, log.last_index))",
            ),
        ),
        NamedTests(
            (
                "tests/unit/core/raft/test_follower.py::test_commit_does_not_reach_beyond_what_matches",
            ),
            "few runs send an append that ends before a conflicting entry",
        ),
    ),
    Mutant(
        "heartbeat overtakes entries",
        "a heartbeat carries the commit index whether the peer has the entries or not",
        (
            Edit(
                "zetcd/core/raft/heartbeat.py",
                "commit = min(progress.match_index, r.log.committed)",
                "commit = r.log.committed",
            ),
            Edit(
                _FOLLOWER,
                "if m.commit > r.log.last_index and not r.log_identity.is_recovering:",
                "if False:",
            ),
            Edit(
                _FOLLOWER,
                "    r.log.commit_to(m.commit)\n",
                "    r.log.commit_to(min(m.commit, r.log.last_index))\n",
            ),
        ),
        NamedTests(
            (
                "tests/unit/core/raft/test_follower.py::test_heartbeat_beyond_the_log_commits_nothing",
            ),
            "few runs send a heartbeat whose commit index is beyond the follower's log",
        ),
    ),
    Mutant(
        "old write counts for new entries",
        "a write of an earlier term is taken for one of the entries that replaced it (ABA)",
        (
            Edit(
                _PERSISTENCE,
                "if m.term == r.term and m.index and r.log.record_durable",
                "if m.index and r.log.record_durable",
            ),
            Edit(
                _LOG,
                "if index <= self.durable or self.term_at(index) != term:",
                "if index <= self.durable or index > self.submitted:",
            ),
        ),
        NamedTests(
            ("tests/datadriven/test_raft.py",),
            "takes three leaders within one fdatasync",
        ),
    ),
    Mutant(
        "two membership changes at once",
        "a change is proposed while the one before it is not committed",
        (
            Edit(
                _MEMBERSHIP,
                "if len(changes) > 1 or r.pending_conf_index > r.log.applying:",
                "if len(changes) > 1:",
            ),
        ),
        NamedTests(
            ("tests/datadriven/test_raft.py", "tests/unit/core/raft/test_membership.py"),
            "loses a quorum only if two leaders each get half of it",
        ),
    ),
    Mutant(
        "campaign with an old membership",
        "a member campaigns although it has not applied a change that it knows to be committed",
        (
            Edit(
                _ELECTION,
                "        and not membership.has_unapplied_change(r)\n",
                "",
            ),
        ),
        NamedTests(
            ("tests/datadriven/test_raft.py", "tests/unit/core/raft/test_election.py"),
            "loses a quorum only if two leaders each get half of it",
        ),
    ),
    Mutant(
        "snapshot without membership",
        "a member that installs a snapshot keeps the membership it had",
        (
            Edit(
                _FOLLOWER,
                "        membership.switch_to(r, snapshot.conf_state)\n",
                "",
            ),
        ),
        NamedTests(("tests/datadriven/test_raft.py",), "snapshots are not simulated yet"),
    ),
    Mutant(
        "snapshot undoes the log",
        "an old snapshot replaces a log that is ahead of it",
        (
            Edit(
                _FOLLOWER,
                "return snapshot.index > log.committed and log.term_at(",
                "return log.term_at(",
            ),
        ),
        NamedTests(
            ("tests/unit/core/raft/test_follower.py",),
            "takes an offer that is older than a compaction",
        ),
    ),
    Mutant(
        "stalled leader never leaves",
        "a leader waits for a probe that cannot commit without a read from its own stalled disk",
        (Edit(_SYNC_PROBE, "return quorum.has_majority(r.conf.voters, synced)", "return False"),),
        Seeds(options=("--stall",)),
    ),
    Mutant(
        "stalled leader leaves too early",
        "a follower that is far behind counts as able to vote without having tested its disk",
        (Edit(_SYNC_PROBE, "        rewrite_log_id(r)\n", ""),),
        Seeds(options=("--stall",)),
    ),
)
