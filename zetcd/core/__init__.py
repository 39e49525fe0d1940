"""Contains the cores, which implement a member's decision logic and never block.

A core never opens sockets or files, reads the clock, or generates random numbers. Its actor supplies all of these
inputs. This allows the simulator to run entire clusters on a single thread and to reproduce any run from its seed.

    raft        consensus                          wal            log format and recovery
    apply       log entry execution                mvcc           keys, key history and compaction
    lease       leases                             watch          watch event delivery
    auth        users, roles and permissions       membership     membership and cluster version
    checkpoint  checkpoint creation and transfer   etcd_snapshot  etcd snapshot files
    repair      damage detection and repair        archive        continuous backup
    standby     standby cluster phases
"""
