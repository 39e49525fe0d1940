"""Actor components that detect and repair damaged data.

The snapshot actor runs the scrubber and compares the members' stores. The wal actor runs `log_repair`, or
`unusable_log` if the log cannot be used. The raft actor runs `peer_activity`. Repair decisions are made
in `zetcd.core.repair` and carried out by `zetcd.supervision.repairs`.
"""
