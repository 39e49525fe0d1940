"""Implements the key-value store and its history.

This package performs no I/O itself, and stores its tables in a `backend.Backend`.

How it works
    Every change is appended to the `rev` table as a record, keyed by its (main, sub) revision. The `index` table maps
    each key to a list of small entries, one per revision of the key, sorted *newest first*. The first entry is
    therefore the key's latest state, and any older state can be found with a single seek. Both tables are stored on
    disk, so nothing has to be rebuilt after a restart. Watchers catch up by reading the `rev` table in revision order.

    For example, after put a=1, put b=2 and delete a, the tables contain:

        rev    (2,0)  create 2  version 1  a=1      index  a  (4,0) tombstone · (2,0) put
               (3,0)  create 3  version 1  b=2             b  (3,0) put
               (4,0)  tombstone            a

    To read the range [a, c) at the current revision, the store looks at the newest index entries for keys a and b. It
    skips key a, whose entry is a tombstone, and fetches record (3,0). For a read at revision 3, the newest entry for
    key a is too recent, so the store seeks to (2,0). Compacting at revision 4 keeps (3,0), but removes (2,0) because it
    is superseded by (4,0). The tombstone (4,0) is exactly at the compact revision, so it is retained until the next
    compaction.

Limits
    Hashes from past compactions are not stored. A range read may still have to visit one index entry for each key that
    has been deleted but not yet compacted.
"""
