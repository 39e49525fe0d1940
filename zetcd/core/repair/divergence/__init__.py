"""Continuously compares the members' stores.

This package has no side effects. The caller supplies the current time and the source of randomness.

How it works
    Members that apply the same log should end up with identical stores. A bug or faulty memory can cause one member to
    diverge, after which it serves incorrect reads. To detect this, the leader compares all members' running digests
    (`zetcd.core.apply.running_digest`) at the same index, four times per ``corrupt-check-time`` interval. The
    comparison does not read the store:

        leader     round begins: its own applied index I, all members of its store
                   DigestQuery(I) to everybody, itself included, repeated each second
        member     answers from memory: its digest at I, or that it is behind, or that it does not know
        leader     all have answered, or have timed out: compare, and send DigestResult to everybody

    The digest shared by a majority of voters is assumed to be correct. A member with a different digest reports its
    store as damaged, and is repaired while the others continue to accept writes. If no digest has a majority, or if a
    member's digest still differs after it has been repaired, a CORRUPT alarm is replicated through the log and all
    members reject writes.

    For example, if members 1, 2 and 3 report the digests d1, d1 and 77, then member 3 repairs its store. If members 1
    and 2 disagree and member 3 is unreachable for two rounds, there is no majority, so the alarm is raised with member
    id 0, as in etcd.

Members that have fetched a snapshot
    A leader with a corrupt store spreads the corruption through its snapshots, so the leader and the recipient could
    together outvote a healthy member. To prevent this, a member that has fetched a snapshot does not count toward a
    majority until its digest has matched that of a majority or of all voters.

Incomplete comparisons
    A round *fails* if any member does not respond, lags behind for too long, or has no digest for the requested index.
    Failed rounds are counted, logged and reported separately. The digests of the remaining members are still compared.

Before the cluster version is set
    There is no running digest yet. Instead, the leader sends a HashQuery once per ``corrupt-check-time`` interval, and
    each member hashes its key history and its users (`zetcd.actors.repair.hash_jobs`). Any mismatch raises the alarm.
    Hashes computed at different compact revisions are not comparable, so the round is then retried after a second.

Limits
    Digests cannot detect data that is corrupted on disk after it has been written. Checksums and the scrubber cover
    that case.
"""

from zetcd.core.repair.divergence.decision import Comparisons
from zetcd.core.repair.divergence.round import ComparisonOutcome, Round, RoundResult
from zetcd.core.repair.divergence.schedule import RandomSource, Schedule

__all__ = ["ComparisonOutcome", "Comparisons", "RandomSource", "Round", "RoundResult", "Schedule"]
