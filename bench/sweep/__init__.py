"""The sweep benchmark, which measures how slow and stalled disks affect zetcd and etcd clients.

`cases` defines which faults are applied to which disks. `rig` starts a prefilled cluster for each system, with every
member on a real block device. `run` runs all cases against that cluster, and `calls` generates the load and summarizes
the results. `command` implements the command line. The methodology is described in docs/internals/benchmarking.md.
"""
