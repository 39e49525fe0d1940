"""Defines the write-ahead log format. All I/O is left to `zetcd.runtime.files.log_storage`.

How it works
    The log is a sequence of segments. Each segment is a preallocated 64 MiB file whose unwritten space reads as zeros,
    and contains a header followed by batches. A batch consists of a header, records and an end mark. It is written by a
    single pwrite call and made durable by a single fdatasync call. At most one batch is unsynced at any time, so only
    the last batch in the log can be torn.

    segment   names and headers of segments
    record    what a batch is made of: entries, hard state, checkpoint mark, segment trailer
    batch     framing, checksum chain, the scan from one batch to the next
    recovery  the cut rule: is a bad batch a torn write, or is the log corrupt?
    log_index the state of the log after replay: terms, hard state and entry locations on disk

    A record that starts at index i replaces all entries from i onward. Every segment begins with the current hard state
    and checkpoint mark, so that earlier segments can be deleted entirely.

Worked example
    In the following log, the second batch overwrites the last entry of the first, because a new leader's entries take
    precedence::

        0        512                  704                    832
        +--------+--------------------+----------------------+---- - -
        | segment| batch 1            | batch 2              | zeros
        | header | entries 1,2 term 1 | entry 2 term 2       |
        +--------+--------------------+----------------------+---- - -

    Replaying the example log yields entry 1 with term 1 and entry 2 with term 2. If power is lost before batch 2 is
    synced, any of its sectors may be missing and read as zeros. Recovery then discards the batch, leaving entries 1 and
    2 with term 1. A bit flip in batch 1, on the other hand, is treated as corruption, because the presence of batch 2
    proves that batch 1 was durable. In that case, `zetcd.runtime.files.log_recovery` determines which parts of the log
    can still be trusted. See `docs/internals/formats.md` for the byte-level layout of formats 1 to 3.

    The log structure follows Raft §5.3 (overwriting a conflicting suffix) and §7 (replacing a prefix with a snapshot).
    The method for distinguishing torn writes from corruption is based on "Protocol-Aware Recovery"
    (FAST'18).

Limits
    Damaged entries are never restored individually; they are replaced by a checkpoint or a new log. Segments are
    neither compressed nor reused. The log does not perform any encryption, because the gateways encrypt the entry data.
"""
