"""`zetcd bench`: measures whether zetcd helps on a disk.

    command      the flags
    running      the reasons to refuse a run, and the order of its steps
    neighbours   finds the members that already use the disk
    members      starts a temporary zetcd or etcd
    measuring    runs the loads on a member
    report       the results, the verdict and the table

Invariant: the load goes only to members that this command has started, on loopback ports that it has reserved.
"""
