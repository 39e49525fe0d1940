"""I/O-free code shared by the gRPC client and server: frames, header blocks, messages and error codes.

The server side is in `zetcd.gateway.transport.grpc`, and the client side is in `zetcd.client.grpc`.

Sources
    RFC 9113 (HTTP/2), RFC 7541 (HPACK), "gRPC over HTTP2".
"""
