"""The client side of the etcd API, using gRPC over HTTP/2 with optional TLS.

How it works
    `GrpcTransport` replaces the ZeroMQ socket. It accepts and returns native protocol frames, so `zetcd.client.session`
    handles deadlines, retries, failover and watches regardless of which protocol a member uses.

        ClientSession
            │ frames ▲
        GrpcAdapter        frames ↔ etcd API calls
            │ calls  ▲
        Connection         calls ↔ HTTP/2 bytes
            │ bytes ▲
        Relay              DNS, TCP and TLS, in a thread

Worked example
    >>> from zetcd.client import Client
    >>> def names(url: str) -> list[str]:
    ...     with Client(url) as client:
    ...         return [member.name for member in client.member_list().members]
"""
