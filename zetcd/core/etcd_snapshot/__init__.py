"""Converts zetcd's tables to and from etcd snapshot files. This package has no side effects.

How it works
    `Export` writes the tables as a bbolt file that ``etcdutl snapshot restore`` can read. It processes one bucket at a
    time and writes a limited number of records per step. `Import` loads a snapshot file created by zetcd or etcd into
    empty tables. `status_of` reports the same information as ``etcdutl snapshot status``.

        zetcd table        etcd bucket
        rev                key        8-byte main, "_", 8-byte sub, "t" for a tombstone → KeyValue
        meta: state        meta       consistent_index, term, confState, storageVersion, compact revisions
        lease              lease      id → Lease
        alarm              alarm      AlarmMember →
        member             members    id in hex → JSON
        auth               auth, authUsers, authRoles    enabled flag and revision, User, Role
        index, lease_keys  no bucket (derived from the records; etcd keeps them in memory)

    A saved snapshot ends with a 32-byte SHA-256 digest of the preceding data. The length of that data is a multiple of
    512, so the file size is always 32 bytes more than a multiple of 512.

Worked example: put a=1 (revision 2), delete a (3), put b=2 (4)

    ::

        key   0000000000000002_0000000000000000    key "a" create 2 mod 2 version 1 value "1"
              0000000000000003_0000000000000000t   key "a"
              0000000000000004_0000000000000000    key "b" create 4 mod 4 version 1 value "2"

Limits
    An import does not complete a compaction that was in progress in etcd. The member resumes the compaction after the
    import, just as etcd would.
"""

from zetcd.core.etcd_snapshot.exporting import Export
from zetcd.core.etcd_snapshot.importing import Import
from zetcd.core.etcd_snapshot.status import hash_kv, status_of

__all__ = ["Export", "Import", "hash_kv", "status_of"]
