"""Conformance tests that run scripted dialogues against any native protocol client. See README.md.

Files
    messages       converts between frames and named fields, using only protocol/schema.json
    gateway        a scripted gateway that implements ZMTP over TCP and only does what a dialogue specifies
    driver         sends commands to the process that runs the client
    play           executes the steps of a dialogue
    matrix         tests every client in this repository and prints a table of results
    failover       tests a client against a real cluster while members are killed
    party          runs several clients against one real cluster
    stories        scenarios in which a paused member executes requests late
    exclusion      a test in which all clients compete for one lock
    python_driver  the driver for zetcd's Python client
"""
