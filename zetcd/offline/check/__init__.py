"""``zetcd check``: verifies that a stopped member's files are intact and consistent with each other.

How it works
    The log is the source of truth, and the store is derived from it. Replaying the committed log on top of a checkpoint
    must reproduce the store's contents, so the check reads every file and then rebuilds the store for comparison:

        log          verify every segment, batch, record, checksum and link, and the index and term order
        checkpoints  verify each file's digest, and that the checkpoint marked in the log exists
        store        verify that all rows are readable and all tables consistent (`zetcd.core.repair.scrub`)
        replay       build a temporary store by replaying the log on a checkpoint or an empty store
        hash         compare the HashKV of the two stores at the same revision
        table …      compare every key and value in the two stores

    The member's store is compared with the replayed store at a point that depends on the member's applied index
    (`plan`):

        store at        log           what is compared
        index 90        commit 100    all data at index 90, after which the replay continues to 100
        index 105       last 105      all data at index 105, since applied entries are always committed
        index 120       last 105      key history up to the log's last revision, as the store is ahead

    The check does not write to the member's directories, not even to LMDB's lock file. A member that is started
    during the check waits for it.

Worked example
    In this example, one of the stored values of the key "a" has been altered:

        log             ok       entries 1 to 12, all checksums and links verified
        store           ok       at index 12, revision 9
        hash            corrupt  5ca1ab1e at revision 9, but replaying the log gives 0badcafe
        table rev       corrupt  1 of 8 keys do not match the log
            revision 4.0: store has put of 'a' … value 3 bytes (CRC …), but log has …

Limits
    The check reports damage but does not repair it. Repairs are made automatically by a running member
    (`zetcd.core.repair.policy`). If the store was not closed before a reboot, it would be discarded on the next startup
    anyway, so it is reported as skipped. A skipped check does not count as a pass.
"""

from zetcd.offline.check.check import CheckOptions, check_member
from zetcd.offline.check.member_lock import MemberPaths
from zetcd.offline.check.report import CheckedPart, CheckReport, CheckResult

__all__ = [
    "CheckOptions",
    "CheckReport",
    "CheckResult",
    "CheckedPart",
    "MemberPaths",
    "check_member",
]
