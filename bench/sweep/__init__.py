"""The sweep benchmark, which measures how slow and stalled disks affect zetcd and etcd clients.

`cases` defines which faults are applied to which disks. `rig` starts a prefilled cluster for each system, with every
member on a real block device. `run` runs all cases against that cluster, and `calls` generates the load and summarizes
the results. `command` implements the command line. See also "Slow disks" in docs/internals/testing.md.

How the figures are counted
    - All cases of one size run on the same cluster, so background work can carry over into the next case.
    - The load is an open loop of puts and linearizable gets. It is split evenly among one client for each member, and
      one that has all endpoints. Percentiles cover the calls that were due during the fault.
    - The failures of an outage include the five seconds before and after it, and so does the number of calls sent.
      "after 2 s" counts only the client that has all endpoints.
    - "lag" is the longest delay between a put's response and its event. Each member serves five leases of 5 s, and one
      is lost if it expires or clientv3 gives it up. Elections are new terms, so they include transfers.
    - Throughput is measured in a second run, with closed-loop clients that write 256 bytes.
    - The "added" columns subtract the same percentile of the healthy case, and divide by the delay.
    - Disk use is counted at member 0's device, so it includes the journal and any neighbour. Memory is measured at the
      end of the fault, and a restart lasts until the member serves a linearizable read.
"""
