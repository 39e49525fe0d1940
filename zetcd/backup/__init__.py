"""Archives a member's log continuously, and restores from the archive.

How it works
    ``zetcd backup run`` runs as a separate process alongside a member. It reads new entries from the on-disk log once
    per second, and uploads committed entries as an archive segment within ten seconds. ``restore`` builds a data
    directory from a base backup and the subsequent segments. ``verify`` does the same but discards the result.
    `zetcd.core.archive` defines the formats and the schedule, and `zetcd.commands.backup` defines the command-line
    interface.

Structure
    Most commands are implemented in a module of the same name. They access the archive through `repository`, which uses
    one of the object stores in `stores`. `archiver` copies the log into a folder chosen by `continuity` and `forks`, so
    that different histories are never mixed. During a restore, `catalog` opens the default folder, which `choice`
    records, `points` resolves a revision, a time or a named restore point, and `replay` rebuilds the store as of that
    point. `activity` tells which folders still gain revisions.

Limits
    Restoring only a subset of the keys into a new cluster is not supported.
"""
