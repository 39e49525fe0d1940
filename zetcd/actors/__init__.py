"""The actors, each of which is a single-threaded OS process with one poll loop and one inbox.

How it works
    An actor connects a side-effect-free core to a mailbox, files and sockets, and makes no protocol decisions itself.
    It drains its inbox, feeds each message to the core, collects all of the core's pending work in one call, and
    performs that work in the documented order (see `actor.Actor.run_once`).

    raft_actor          consensus; must never block, so no disk I/O, LMDB or payload decoding
    wal_actor           the on-disk log; blocks only on fdatasync
    apply_actor         the sole LMDB writer and the lessor; blocks only on LMDB page operations
    watch_actor         sends events to watchers; a slow consumer delays only itself
    gateway_actor       serves native protocol clients; reads LMDB directly
    etcd_gateway_actor  serves etcd API clients; reads LMDB directly
    snapshot_actor      checkpoints, snapshots for members and clients, cross-member comparison
    peer_tls_actor      TLS between members
    password_actor      password hashing; blocks only on bcrypt
    audit_actor         the audit log, if enabled; blocks only on its own disk I/O

Worked example
    A put follows the path client → gateway → raft → (wal and peers in parallel) → raft → apply → gateway → client. With
    100 clients, each pass through the gateway's loop batches about 30 puts, which then share one proposal, one log
    entry, one pwrite, one fdatasync and one LMDB transaction.

The subpackages contain the components of the larger actors. The `parts` module defines how a component plugs into an
actor's event loop.
"""
