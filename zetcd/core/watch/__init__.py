r"""Fans out events to watchers, tracking each watcher's key range, position and pending responses.

How it works
    The apply actor publishes each revision after committing it (`EventBatch`), and the gateways forward client requests
    (`WatchForward`). The `Hub` processes both without blocking, and produces `Delivery` objects that contain encoded
    responses. Each event loop iteration makes any number of `Hub.step` calls, followed by one `Hub.ready` call that
    does a bounded amount of work.

    Each watcher is in one of three groups, as in etcd:

        synced     has everything up to the hub's revision; batches come to it from memory
        victim     its stream could not take a batch just now (no credit, or a gateway that takes
                   nothing); keeps that batch for up to a second to avoid a store read after a brief stall
        unsynced   keeps a position only; once its stream can be sent events, it reads the store by
                   revision, in rounds of at most 512 watchers and 1000 revisions; the events of several
                   rounds share a response (`collection`)

                   batch, stream can take it
                   +-----+
                   |     v      batch, stream cannot
      create --> [synced] ----------------------> [victim]
        |          ^  ^  \                          |  |
        |  caught  |  |   batches are missing       |  | too old, too much
        |    up    |  +-----------------------------+  |
        v          |              credit, up to date   v
        +-----> [unsynced] <---------------------------+
                   |
                   +--> canceled, if its position was compacted: never a silent skip

    If a client stops reading, the hub retains only the positions of that client's watchers and a bounded number of
    pending batches. The hub does not read the store for those watchers until the client grants more credit.

    Shared events. Watchers on the same range share a `Span`, so a single lookup finds all of them (`watcher_group`). If
    they also use the same options, they share the encoded events (`response`), because their responses differ only in
    the sequence number and watch id. Those two fields sit between a common head and tail. Batches that arrive in the
    same event loop iteration are merged, so the hub sends fewer but larger responses under load. The etcd API gateway
    splits them by revision again.

    Missing batches. Revisions are consecutive, so a gap between two batches means either that batches were lost when
    the apply actor restarted, or that a snapshot was installed. Any synced watchers that may have missed events become
    unsynced and catch up from the store. Because the store can be ahead of the batches, a watcher that has caught up
    may have a ``next_revision`` beyond the hub's revision. The watcher skips incoming batches until they reach that
    point.

    Restart. The hub has no persistent state. When the watch actor restarts, each gateway re-registers its streams
    (`WatchRegister`), supplying the next sequence number, the remaining credit and each watcher's next revision. The
    restart is invisible to clients.

Worked example
    The store is at revision 4, and watcher 0 starts watching for new changes under the prefix "a".

    >>> from random import Random
    >>> from zetcd.messages.codec import decoder_of
    >>> from zetcd.messages.kv import Event, EventType, KeyValue
    >>> from zetcd.messages.node import EventBatch, RevisionEvents, WatchForward
    >>> from zetcd.messages.watch import WatchCreateRequest, WatchResponse
    >>> from zetcd.core.watch import Hub, WatchOptions
    >>> class Empty:
    ...     current_revision, compact_revision = 4, 0
    >>> hub = Hub(Empty(), Random(1), WatchOptions())
    >>> hub.resynchronise()
    >>> hub.step(WatchForward(7, WatchCreateRequest(1, b"a", b"b")))
    >>> put = Event(EventType.PUT, KeyValue(b"ab", 5, 5, 1, b"x"))
    >>> hub.step(EventBatch((RevisionEvents(5, (put,)),), 5, 0, raft_term=2))
    >>> hub.set_capacity(0, 1 << 20)
    >>> (delivery,) = hub.ready(now=0.0)
    >>> decode = decoder_of(WatchResponse).decode
    >>> [(r.sequence, r.created, r.header.revision, len(r.events))
    ...  for r in (decode(body) for _, body in delivery.bodies)]
    [(1, True, 4, 0), (2, False, 5, 1)]

Differences from etcd
    etcd sleeps for 100 ms between catch-up rounds for unsynced watchers, whereas zetcd keeps running rounds as long as
    any watcher can receive events. In the header of a catch-up response, etcd reports the store's revision even if more
    events follow, whereas zetcd reports the revision up to which the watcher has received all events. In zetcd, an
    empty key with an empty range_end selects the entire keyspace.

Limits
    The gateway, rather than the hub, is responsible for checking permissions (using `watched_range`), limiting the
    number of streams and watchers per session, obtaining a read index for watchers that start at the current revision,
    and closing streams that require a leader.
"""

from zetcd.core.watch.hub import Hub, WatchOptions
from zetcd.core.watch.stream import Delivery
from zetcd.core.watch.watcher import watched_range

__all__ = ["Delivery", "Hub", "WatchOptions", "watched_range"]
