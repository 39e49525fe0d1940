"""Process-wide structured logging.

How it works
    `log` configures logging and writes lines as JSON or human-readable text. `zap` renders lines in etcd's format for
    `zetcd etcd`, and `etcd_lines` provides the lines that etcd logs at startup. `rate_limited_log` throttles warnings
    that clients can trigger. `outputs` writes to streams and files. A running member sends its lines through
    `log_queue`, so that a blocked output cannot stall any of its processes.
"""
