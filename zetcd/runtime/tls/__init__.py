"""TLS, for clients and between members.

How it works
    `contexts` makes the contexts and checks who connects, by etcd's rules; `openssl` adapts OpenSSL to them.
    `certificates` checks the files at the start, `renewal` reloads
    them, `self_signed` makes them, `certificate_files` reads their metrics, and `unusable_files` reports what is wrong
    with one. `relay` carries the traffic between members, `peer_connector` makes its connections to them, and
    `peer_hosts` finds those that name servers do not know yet. `handshakes` explains failed handshakes.
    `chains` follows a member's own certificate to its authorities.

Limits
    The native client protocol does not use TLS; it is encrypted with CURVE.
"""
