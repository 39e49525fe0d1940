"""Manages the network connections between cluster members.

Raft messages (`links`), snapshots (`snapshot_lanes`) and queries from joining nodes (`member_query`) all use the peer
port. Without TLS, ZeroMQ connects to the peer port directly. With TLS, it connects through a local SOCKS5 tunnel
provided by the peer-tls actor (see `routes`).
"""
