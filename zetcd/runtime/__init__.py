"""The I/O layer for the actors: clocks, files, mailboxes, sockets, LMDB and processes.

How it works
    An actor's core only makes decisions, and this package performs the I/O. Each kind of resource has a small protocol
    (`Clock`, `Mailbox`, `FileSystem`, `Backend`), a real implementation, and a test double in `tests/doubles`. The same
    actor classes can therefore run as separate processes in production and on a single thread in a simulation. This
    package imports the definitions of the formats and tables that it stores or transmits (such as `zetcd.core.wal` and
    `zetcd.core.mvcc`), but never imports a gateway. Actors get the current time from `clock`, although a few modules in
    this package read the system clock directly to time their own waits.
"""
