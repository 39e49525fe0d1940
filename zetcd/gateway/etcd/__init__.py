r"""Implements the etcd v3 API by translating between etcd calls and the gateway's internal messages.

How it works
    This package has two inputs: calls from the gRPC transport (`zetcd.gateway.transport.grpc`) and messages from the
    node's other actors. The inputs and all intermediate values are plain data. Each call is parsed with protobuf,
    converted to the request type that the native protocol uses, and passed to the gateway's `RequestPipeline`, which
    handles batching, validation and reads for both protocols:

        bytes ─► Call ─► pb.PutRequest ─► PutRequest ─► RequestPipeline ─► Propose ─► raft … apply
        bytes ◄─ respond_unary ◄─ pb.PutResponse ◄─ PutResponse ◄─ replies ◄─ ApplyResults ◄─┘

    Calls that arrive in the same event loop iteration are batched. The writes share a single proposal, and the reads
    share a single ReadIndex.

    Calls from the JSON gateway (`zetcd.gateway.transport.http`) have already been converted to protobuf when they reach
    this package. They differ from gRPC calls only in `Call.token`, which determines where the response is sent.

Worked example
    Suppose a client puts "a" = "1". The transport recognizes the header block and yields
    ``Call(token=7, head(Put), b"\n\x01a\x12\x011")``. `unary` parses the Put and selects its response handler. A
    `Pending` whose id is the token is added to the current proposal. When the apply actor responds, `replies` looks up
    the `Pending` by its batch. `responses` then builds the response. Without prev_kv, this is just a header containing
    the revision, the term and the ids. Finally, ``transport.respond_unary(7, …)`` completes the call.

The four kinds of calls
    one request         `unary`: most methods; `ranges` for lists of any size
    a stream            `watch_calls` (one watch actor session per call), `keep_alives`
    several steps       `recipes`: locks and elections as generators that yield requests and waits
    no request          `local_answers`: health checks, and disabled or unimplemented methods

Slow clients
    A slow client does not delay other clients. Its unsent messages are queued in `outbox`, its watches are granted
    credit only as events are sent, and its ranges are read only as fast as they can be sent. The gateway also stops
    reading its keep-alive requests.

Failure handling
    Failures are handled the same way as in the native gateway. A client stream normally survives a restart of the watch
    actor. However, if the stream is partway through sending a revision's events, it is closed with UNAVAILABLE, and
    etcd clients resume it automatically.

Limits
    Hash returns a hash of the key history, just like HashKV. As in etcd, RangeStream does not support sorting. Errors
    with no etcd equivalent use zetcd's own messages.
"""

from zetcd.gateway.etcd.gateway import EtcdGateway, EtcdReady, transport_options

__all__ = ["EtcdGateway", "EtcdReady", "transport_options"]
