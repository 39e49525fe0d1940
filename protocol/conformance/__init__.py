"""Plays dialogues to any client of the native protocol: see README.md.

Files
    messages       frames ↔ names and fields, by protocol/schema.json alone
    gateway        a scripted gateway: ZMTP over TCP, and nothing that a dialogue did not ask for
    driver         the client's process, which is told what to do
    play           the steps of a dialogue
    matrix         every client here, and their table
    failover       a real cluster instead, of which members die
    party          several clients around a real cluster
    stories        a paused member executes requests late
    exclusion      all clients share one lock
    python_driver  the driver of zetcd's Python client
"""
