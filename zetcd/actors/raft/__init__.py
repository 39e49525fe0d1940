"""The components of the raft actor that support the consensus core.

The components in this package pass proposals and reads to the core, send its output to the wal and apply actors, and
track the addresses, versions and health of the other members. They must never block, because they run in the same loop
that sends heartbeats.
"""
