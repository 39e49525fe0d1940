"""Side-effect-free logic for continuous backup: formats, scheduling and restore points.

How it works
    The archive preserves the order of the Raft log. It consists of *base backups*, which are checkpoints, and *archive
    segments*, each of which contains the committed log entries that follow the previous segment. A restore loads a base
    backup and replays the subsequent entries up to the requested revision or time (to the second)::

        base 400      segments  401 … 520 │ 521 … 700 │ 701 … 733
                                               ▲ revision 655: base 400 and 256 entries

    Entries are identical on all members, so any member may archive them and duplicates are harmless. A *running digest*
    is computed over all entries. Each segment records the digest at its start and at its end. These digests prove that
    nothing is missing between two segments, regardless of where the segment boundaries fall.

    Log entries do not record when they were written. Instead, the archiver polls the log once a second and records a
    *timestamp* along with the current log index. A point-in-time restore includes every entry that the archiver had
    seen by the requested time, and nothing written later.

Worked example
    Suppose entries 1 to 9 are archived in two segments, 1 to 5 and 6 to 9. Another member, which had seen only entries
    1 to 7, then takes over and writes 8 to 12. `cover.path_from` selects the segments 1 to 5, 6 to 9 and 8 to 12. The
    reader verifies that entries 8 and 9 produce the same digest in both of the segments that contain them.

Encryption
    Entries and base backups can be encrypted, and the archiver does not need a decryption key. Digests, timestamps and
    object names remain unencrypted, and provide enough information to resume archiving and to compare and join
    segments.

Limits
    Archives are not signed, so anyone with write access to the object store can forge one.
"""
