"""The store on disk: LMDB behind the protocol of `zetcd.mvcc.backend`.

How it works
    `backend` is the one writer and the many readers. `address_space` says how much of it is mapped, `pages` what is
    used, `trust` whether a file can be trusted after the last stop. `checkpoint` opens stores for checkpoints,
    and `defragmentation` makes the file small. `failures` says what an error means.
    `encoded_table` verifies, decompresses and decrypts values, whose bytes are those of `value_format`.
    `table` has the rows below that, and `read_ahead` prefetches for scans.

Not implemented
    Waiting for the disk: the log is the truth, and the store is rebuilt from it.
"""
