"""Files and directories of a node, and the log on disk.

How it works
    `durable` makes all system calls for data that must survive a loss of power.
    `log_storage` writes the log, `log_scan` and `log_reader` read it.
    `history_file` says which history the log belongs to.
    `synced_end` notes how far it has been durable, and `damaged_files` moves damaged files aside.
    `log_tail` reads it beside a running member, and `archive_hold` keeps it until it is archived.
    `checkpoints` and `incoming_checkpoint` keep copies of the store, which `checkpoint_tables` writes and loads.
    `copy_marks` remembers that the store came from a peer.
    `runtime_directory` holds the actors' sockets;
    `given_directories` checks existing directories, and `etcd_files` recognises the files of an etcd.
    `stamps` notices when log, store and checkpoints do not belong together.
    `rotating_file` is a file of lines that is renamed when it is full, `secret_file` one that only its process reads.
    `gradual_removal` frees the blocks of large files in steps, and `write_behind` writes them at a steady rate.
    `background` accesses files in a thread, for loops that must not wait for a disk.
    `remembered` keeps a small value in a file for such a loop.
    `disk_errors` has the messages for disk failures.

Limits
    A failed write or sync is never retried: it ends the process.
"""
