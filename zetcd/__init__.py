"""zetcd: etcd's job in Python, a cluster of actor processes joined by ZeroMQ.

Programs
    commands       `zetcd`, which `__main__` starts too     ctl    `zetcdctl`
    client         the Python client                        utl    `zetcdutl`
    operator       the Kubernetes operator                  testing  clusters for applications' tests
    backup         the engine of `zetcd backup`             offline  work on a stopped member's files
    standby        follows another cluster, and takes over from it
    setup          `zetcd init` and `join`: keys, configuration and units of a machine

One node
    supervisor     starts, restarts and stops the actors; supervision decides when
    actors         the processes of a node                  gateway    requests of clients
    runtime        sockets, files, LMDB, processes          telemetry  the log for people
    console        the page that it serves to browsers

Cores, which decide and never wait
    raft           consensus                                wal        the log's bytes and its recovery
    mvcc           keys with their history                  apply      executes the log
    lease          leases                                   watch      events for watchers
    auth           users, roles and permissions             snapshot   checkpoints
    membership     changes of the members                   scrub      finds damage in a store
    compactor      automatic compaction                     divergence compares the members' data
    bolt           etcd's database files                    etcd_snapshot  our tables as such a file
    archive        continuous backup                        health     the verdict on a cluster

What all of them use
    api, messages, config, metrics, errors, defects, scalars, version, compiled, varint, name_lookup, keys,
    curve_keys, process_list, http2, durations, token_bucket

`docs/architecture.md` says how they work together.
"""

__version__ = "0.5.0"
