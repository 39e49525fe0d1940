"""The sweep: what slow and stalled disks cost the clients of zetcd and of etcd.

`cases` says which disks have which fault. `rig` starts one filled cluster for each system, with every member
on a real block device. `run` takes that cluster through all cases, and `calls` sends and sums up the load.
`command` is the command line. docs/internals/benchmarking.md describes the method.
"""
