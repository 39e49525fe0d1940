"""Compares the resource usage of large stores in zetcd and etcd.

The benchmark measures disk usage, memory usage, and the elapsed time for startup, catch-up, snapshot and restore.
With fewer than about 100,000 values, Python's startup dominates the times.

Files
    store        starts a member on one store, waits until it serves, and tracks its resource usage
    steps        the test data and the steps performed on each store
    __main__     the command line and the table that compares the results with their targets
"""
