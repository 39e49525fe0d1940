"""Manages a gateway's watch streams, which serve the two client protocols as well as locks and elections.

Watches are implemented by the watch actor. The gateway authorizes them and relays requests and responses. Each protocol
subclasses `WatchSession` to define its encoding, its flow-control credit, and whether a rejection cancels only the
watcher or the entire stream.

    a request ─► waits in its stream ─► read index ─► gate, limits, permissions ─► `take` ─► watch
                                        (from now)    (creations only)
    a response ◄─ `WatchSession.send` ◄─ permissions, if they have changed ◄─ `deliver` ◄─ watch

Requests on the same stream are processed in order. Sessions are served round-robin, as are the streams within a
session. A stream is blocked while its next watcher is waiting to be accepted or rejected, while it has too many
outstanding requests, or while the watch actor cannot accept more messages.
"""
