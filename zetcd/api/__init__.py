"""API call definitions shared by the client and the server.

This package must not import the protobuf library, because `zetcdctl` loads it.
"""
