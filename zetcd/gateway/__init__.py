"""The gateway core, which validates requests, batches writes, serves reads and tracks pending requests.

How it works
    A gateway combines many small client requests into a few messages for the other actors. The core does not use
    sockets or clocks. It takes frames and messages as input, and `ready` is called once per event loop iteration to
    collect everything that needs to be sent. Requests that arrive in the same iteration are sent together, so batches
    grow automatically under load:

        mutations       → one proposal of all of them → raft; results come from apply, body by body,
                          and are decoded only for the etcd API
        reads           → one ReadIndex for all of them → raft; once the store has the index, it is read
                          *here*, in one short view: neither raft nor apply carries a value
        keep-alives     → one query for all of them → the leader's lessor
        watch frames    → watch and back; events are decoded only for the etcd API

    `request_pipeline` is protocol-independent. It receives client requests through `submit`, and messages from other
    actors through `step`.

The way of a request
    transport, etcd, native     read it from a socket and decode it
    admission                   checks that this member can serve it, and that it is valid
    auth, audit, top            identify the caller and apply permissions and limits; record it; sample it
    routing                     chooses one of the routes below, and brings back the answer or a timeout
    writes, reads, forwarding   take it to the log, to the store, or to another actor
    watches                     relays the watch actor's events

Worked example
    Suppose that 100 clients send puts at the same time, and 30 of the frames arrive in the same event loop iteration.
    The gateway combines them into a single `Propose` with 30 requests. Up to four proposals can be in flight; after
    that, requests queue up and form a larger batch. The apply actor returns 30 response bodies, and the gateway adds a
    header to each one and sends it. To serve a get, the gateway requests the commit index, opens a view of the store,
    checks that the index has been applied, and reads the key.

Failure handling
    raft or apply   pending proposals get "request timed out", and may or may not have been applied
    the leader      the same, but only for proposals that its successor does not have. A marker goes through
                    the next read round. Once the index of that round has been applied, older proposals without a result
                    will never get one
    watch           the gateway registers every watcher again, at its next revision
    the gateway     clients reconnect; it keeps nothing worth saving

Limits
    Every request, even the largest nested transaction, is validated and encoded within a single event loop iteration.
"""

from zetcd.gateway.options import GatewayOptions
from zetcd.gateway.request_pipeline import RequestPipeline

__all__ = ["GatewayOptions", "RequestPipeline"]
