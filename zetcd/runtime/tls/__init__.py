"""Implements TLS for client and peer connections.

Certificates are validated at startup and reloaded when their files change. `contexts` applies etcd's rules to decide
who may connect. ZeroMQ has no built-in TLS support, so `relay` tunnels ZeroMQ traffic between members. The native
client protocol is encrypted with CURVE instead of TLS.
"""
