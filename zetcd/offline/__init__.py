"""Tools for checking, restoring and recovering a member's files while the member is stopped.

How it works
    `check` verifies that the log, the checkpoints and the store are intact and consistent. `restore` creates a member's
    data directory from a snapshot file. For data recovery, `survey` finds all usable data in a member's files, even if
    they are damaged, and `rebuild` builds a store from that data. The rebuilt store can then be exported by `stopped`,
    or turned into a single-member cluster by `lone_member` (``--force-new-cluster``).
"""
