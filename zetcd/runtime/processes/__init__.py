"""Processes and signals.

How it works
    `spawner` forks actors on request, so that no process with threads ever forks. `process` has the set-up
    that all processes share. `metrics` measures their resources, and `activity` whether they work.
    `memory` reads what the machine and the cgroups have left.
    `stop_signals` catches SIGTERM and SIGINT.
    `service_notify` tells systemd that a node is ready.
    `workers` runs bcrypt on several cores.
    `core_files` keeps the memory of a crashed process off the disk.

Limits
    Only Linux is supported.
"""
