"""Implements Raft as a side-effect-free state machine that consumes messages and produces `Ready` objects.

The problem
    Several nodes must agree on a single sequence of commands, called the *log*. Nodes may crash and lose any data that
    has not been written to disk, and the network may delay, duplicate, reorder or drop messages. A *committed* entry
    must never be lost, and the cluster must make progress as long as a majority of its nodes can communicate.

How it works
    Time is divided into *terms*. In each term, at most one *leader* is elected by majority vote. A voter votes at most
    once per term, and only for a candidate whose log is at least as up to date as its own. Only the leader creates new
    log entries, and it replicates them to the other members. An entry is committed once a majority has persisted it,
    provided that it belongs to the leader's current term or precedes a committed entry that does. Because any two
    majorities overlap, every future leader has all committed entries.

    A node has three parts that never block each other: this core, the *wal* actor (the on-disk log) and the *apply*
    actor (the state machine). The core itself never blocks. Its caller feeds it inputs and collects its output once per
    event loop iteration::

        step, tick, propose, read_index, applied, log_read ─►  RawNode  ─► ready()
                                                                            │
              ┌────────────────────────────┬───────────────────────────────┴──────────┐
              ▼                            ▼                                          ▼
        messages: sent immediately    append: to wal, with responses that are   apply: committed
                                      sent only once the write is durable       entries, in order

Worked example
    In a cluster of three members, member 1 is the leader in term 2 and receives a proposal. Each column represents a
    member, and time runs downward. See ``tests/testdata/raft/async_storage_commit_through_followers.txt`` for the full
    trace::

        1 (leader)                          2                              3
        propose "a" as entry 2/3
        ├─ Append [2/3 "a"] ──────────────► accepts, hands it to its wal
        ├─ Append [2/3 "a"] ─────────────────────────────────────────────► the same
        └─ own wal (slow today)             fdatasync                      fdatasync
                                            AppendResp index=3 ─►          AppendResp index=3 ─►
        two of three disks have it:
        commits 3 without its own disk,
        applies, answers the client
        ├─ Append commit=3 ───────────────► applies
        └─ Append commit=3 ──────────────────────────────────────────────► applies
        own wal done: durable=3

Module overview
    `raw_node`     the API; assembles `Ready`          `ready`, `status`  the output
    `raft`         state, roles, clock, dispatch       `options`          the configuration
    `election`     campaigns, votes, lease, transfer   `proposal`         turns commands into entries
    `replication`  replication on the leader           `follower`         replication on followers
    `vetting`      tests a chosen leader first         `transfer`         how long a transfer may take
    `heartbeat`    heartbeats                          `read_only`        linearizable reads
    `membership`   single-member changes               `applying`         committed entries to apply
    `persistence`  durability rules                    `log`              the log; `log_tail`, `term_runs`
    `progress`     the leader's state for each peer    `quorum`, `inflights`
    `recovery`     admits members with a new log       `log_hold`         retains entries for snapshots in transit
    `history`      identifies a message's cluster history and handles conflicting histories
    `old_logs`     detects outdated logs               `divergence`       detects conflicting committed entries
    `refill`       provides a snapshot to a member that has lost its store but still has its log
    `catch_up`     sends a fresh snapshot instead of a long log
    `sync_probe`   finds out which voters can sync before a leader gives up leadership
    `lone_member`  reduces the cluster to one member when the others are lost
    `fitness`      whether this member can lead        `liveness`         detects unresponsive wal and apply actors
    `idle`         computes how many ticks can pass before any work is due
    `early_election` stops waiting for a leader whose connection has closed
    `priority`     selects the preferred leader among the eligible members
    `transfer`     decides how long a leadership transfer may block proposals

Sources
    In comments, "Raft" refers to Ongaro and Ousterhout, *In Search of an Understandable Consensus Algorithm* (extended
    version), and "thesis" refers to Ongaro, *Consensus: Bridging Theory and Practice*. This package implements all of
    Raft §5, as well as §7 and §8. From the thesis, it implements §3.10 (leadership transfer), §4.1 to §4.2.3
    (single-member changes, learners, removed leaders, disruptive members), §6.2 (stepping down without a quorum), §6.4
    (ReadIndex), §9.6 (pre-vote) and §10.2.1 (parallel writes on the leader). ``tests/unit/core/raft/test_paper.py`` has
    one test for each claim. For anything that the papers do not specify, the behavior and terminology follow etcd's
    raft library.

Differences from the papers, and why they are safe
    * A membership change takes effect when it is *committed and passed to the apply actor*, not when it is appended.
      See `membership`.
    * A candidate requests votes only after its term and its own vote are durable; see `persistence`, rule 2.
    * A leader may commit, and a follower may apply, entries that it has not yet written to its own disk. After a crash,
      a member's store can therefore be ahead of its log. The member does not base any vote or response on the lost
      entries. It receives them again from the leader and does not apply them a second time. See `log`.
    * It is safe to lose the commit index in a crash. The stored value is only a hint, and is written along with other
      state or once the member is idle.

Limits
    `options.RaftOptions` limits everything that can grow: entries in flight to each peer (in messages and bytes),
    entries that are not yet committed, durable or applied, entries cached in memory, and pending reads. When a limit is
    reached, proposals and reads are rejected with a `RefusalReason`. Entries that have been evicted from the cache are
    read from disk with `LogRead`. A leader transfers leadership (`fitness`) if its disk falls behind by more than
    ``unstable_bytes_max``, ``unstable_writes_max`` or ``unstable_ticks_max``.

Caveats
    * A two-member cluster becomes unavailable if either member fails. Removing the *leader* of such a cluster can leave
      the other member stuck. If that member has not learned that the removal was committed, it still needs the vote of
      the removed member, whose log may be longer. To avoid this, transfer leadership before removing the member, as the
      raft actor does.
    * If the network duplicates a forwarded proposal, the proposal is appended twice. ZeroMQ never duplicates messages,
      but any transport that can do so must deduplicate them itself.
    * A member that restarts with an empty disk remains in recovery until a leader admits its new log (`recovery`). The
      same applies to a member whose log has been superseded. An *old copy* of a disk is trusted unless another member
      knows that it is outdated (`old_logs`).
    * Reads rely only on messages, not on clocks. Check-quorum and the leader lease, during which candidates are
      ignored, rely on clocks for liveness but never for safety.

Scope
    Joint consensus is not implemented, so a request to change several members at once or to demote a voter is either
    rejected or ignored. Reads never rely on a clock-based leader lease. The core handles only snapshot metadata. Its
    caller transfers the data and then calls `RawNode.report_snapshot`.
"""

from __future__ import annotations

from zetcd.core.raft.membership import bootstrap_entries, next_conf_state
from zetcd.core.raft.options import RaftOptions, RaftStart
from zetcd.core.raft.raw_node import RawNode

__all__ = ["RaftOptions", "RaftStart", "RawNode", "bootstrap_entries", "next_conf_state"]
