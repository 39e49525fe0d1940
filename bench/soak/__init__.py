"""A soak test that runs a cluster under light, varied load for hours to detect growing resource usage.

Files
    run      starts the members, an archiver, an apiserver and the clients, and keeps them running
    load     the client workloads
    faults   the faults that are injected every few minutes
    samples  the records that are written continuously during a run
    report   the growth table and plots, which can be generated at any time
"""
