"""Always-on comparison of the members' histories: pure, time and randomness are arguments.

How it works
    Members that execute the same log hold the same history, byte by byte. Bit rot, a defect or an
    edit of the file can break that on one member, and every later read there is wrong. So the
    leader compares, about once a minute, the HashKV of all members at one revision:

        leader     round begins: its own current revision R, all members of its store
                   HashQuery(R) to everybody, itself included, repeated each second
        member     hashes its history up to R in small slices, a tenth of the time at most;
                   answers each query with how far it is: working, behind R, done, compacted
        leader     all have answered, or have timed out: compare

    What most voters hold counts as right. A member with another hash is named in the alarm
    CORRUPT, which goes through the log and makes every member refuse changes.

    Worked example, members 1, 2, 3, revision 900, hashes d1 d1 77: member 3 is named. With hashes
    d1 77 and member 3 away nobody knows who is right: the alarm names member 0, which means
    "not known", as in etcd.

    Users and roles are compared beside it, where members hold the same auth revision.

A comparison that failed is not passed
    A member that did not answer, was behind for long, or whose history was compacted meanwhile
    makes the round *failed*: counted, logged and shown separately. What the others answered is
    compared nevertheless. Hashes made with different compact revisions cannot be compared; the
    round is repeated at once, since by then all have the compaction.

Files
    round        one comparison of all members: hashes → who differs
    schedule     when a round begins, and a tally

    The hashes themselves: `zetcd.mvcc.hash`, driven by `zetcd.actors.snapshot.hash_jobs`.

Not implemented
    HashKV covers the history of keys and not leases, members and the index; ``zetcd check``
    compares those. A member that joined with an already wrong snapshot of the leader is equal to it.
"""

from zetcd.divergence.round import Outcome, Round, RoundResult
from zetcd.divergence.schedule import RandomSource, Schedule

__all__ = ["Outcome", "RandomSource", "Round", "RoundResult", "Schedule"]
