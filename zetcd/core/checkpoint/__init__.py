"""Side-effect-free logic for checkpoints and snapshots, including the file format and scheduling.

How it works
    A *checkpoint* is a single file that contains the entire state machine as of one applied index. It consists of the
    store's contents in `blocks`, followed by a description and a trailer with a SHA-256 digest of both (see
    `checkpoint_format` and docs/internals/formats.md). A checkpoint serves as the starting point after a restart, as
    the snapshot for a lagging peer (Raft §7) and as a backup. `policy` schedules checkpoints so that they write at most
    four times as many bytes as the log does.

    `sending` and `receiving` control the chunked transfer of a checkpoint to another member.

Worked example for one member with ``snapshot-count = 10000``

    ::

        index    1 ......... 5000 ......... 10000 ..... 10240 ...
        log      [ segment 0     ][ segment 1     ][ segment 2      segment being written
                                   the copy begins ▲       ▲ mark of checkpoint 10000 becomes durable
        A small store retains two checkpoints, plus the log since the older checkpoint. After the checkpoint at index
        20000, segments are therefore deleted if they end at or below index (10000 minus snapshot-catchup-entries).

    A checkpoint becomes valid once its mark has been durably written to the log. Log entries before the oldest retained
    checkpoint (see ``checkpoints-kept``) may be deleted, unless they are needed by an archive or by a member that is
    receiving a snapshot.

Limits
    Checkpoints are not incremental. Each one contains the entire store.
"""
