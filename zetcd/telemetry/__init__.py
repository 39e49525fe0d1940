"""The one structured log of a process.

How it works
    `log` sets logging up and writes lines, as JSON or for people. `zap` gives them etcd's shape, for
    `zetcd etcd`, and `etcd_lines` has the lines with which an etcd begins. `rate_limited_log` limits the rate of
    warnings that clients can cause. `outputs` writes to streams and files. A running member reaches them through
    `log_queue`, so that a blocked output stops no process.
"""
