"""Turns the bytes of client connections into calls, and answers into bytes.

Files
    grpc, http                the two protocols, without sockets
    grpc_server, http_server  join them to the event loop
    stream_requests           buffers the requests of a stream
"""
