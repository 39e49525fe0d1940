"""Manages a member's files and directories, including the write-ahead log and the checkpoints.

`durable` wraps the system calls used to store data that must survive a power failure, and `log_storage` and
`checkpoints` are built on top of it. If writing or syncing the log fails, the process exits instead of retrying. Event
loops that must not block on disk I/O access their files through `background`.
"""
