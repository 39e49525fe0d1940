"""zetcd: an etcd-compatible key-value store in Python, built from actor processes connected by ZeroMQ.

Public modules
    client, messages, errors, curve_keys, testing

Components of a member
    supervisor, supervision   start, restart and stop the actors
    actors                    the processes, which wait for messages and act on them
    core                      the decision logic, which never blocks
    gateway                   client request handling and the console
    runtime                   sockets, files, LMDB and processes
    health                    the health verdict, and the rules for when a member serves clients

Programs that run alongside a member
    commands, setup, backup, standby, offline, operator

Shared packages
    api, config, telemetry, common

See `docs/architecture.md` for how these packages fit together.
"""

__version__ = "0.15.0"
