"""How members reach each other.

How it works
    `links` holds raft's sockets. `routes` says which address leads
    to a member, and `names` checks and remembers members' names. `snapshot_lanes` and
    `snapshot_socket` carry snapshots over the port of the members, at the `pace` that was set. `member_query`
    asks a running cluster who its members are. With TLS all traffic goes through `tunnel`, by `socks`,
    and `piped_connection` joins the ends.
"""
