"""Detects damage by reading an entire store and cross-checking its tables, without side effects.

How it works
    A `Scrub` performs one full pass over the store. Each step reads a slice of one table and looks up the corresponding
    rows in the other tables, all within a single transaction supplied by the caller. As a result, writes and
    compactions between steps do not cause false positives.

        state        its numbers agree; there are as many index entries as records
        small tables every row can be read and found by its key; the table's row count shows no missing rows
        counts       each block has as many live keys as it says
        lease keys   each is live, and its record names the lease
        records      each has its index entry, and its lease knows the newest
        index        each entry has its record; the live keys add up to what the limits have counted

    The keys in every table must be in ascending order. The tables themselves verify checksums on each read, and raise
    their own exception on a mismatch.

Worked example
    Suppose that a bit flip in the index changes the key "m" to "l":

        records      revision 7.0 has no entry in the index
        index        the entry of revision 7.0 is not what its record says

Limits
    Keys that refer to a missing lease are not reported, because such keys also occur in etcd's files. Usage is totaled
    at a single revision, and the comparison is skipped if that revision is compacted during the scrub. A page that has
    been replaced by an older version of itself is detected only if it is inconsistent with another table or has a
    different number of rows.
"""

from zetcd.core.repair.scrub.round import Scrub, check_newest, scrub_all
from zetcd.core.repair.scrub.rows import Finding

__all__ = ["Finding", "Scrub", "check_newest", "scrub_all"]
