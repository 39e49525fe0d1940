"""The LMDB implementation of the storage interface defined in `zetcd.core.mvcc.backend`.

The store has one writer process and many readers (see `backend`). Values are checksummed, and may also be compressed
and encrypted (see `encoded_table`). The store file resides on a tmpfs as long as it fits within its memory budget, and
on disk otherwise (see `placement`). On disk, every operation is verified (see `checked_table`).

Commits are not synced to disk, because the log is the source of truth. After a restart, the `trust` module determines
whether the store file can be reused or must be rebuilt from a checkpoint and the log.
"""
