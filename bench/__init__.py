"""Benchmarks that compare zetcd with etcd on the same machine, in one session and under the same load.

How it works
    ::

        __main__ ──► session ──► systems      three members of zetcd, then of etcd, in fresh directories
                        │    ──► drivers      loadgen (Go, for both) and native_driver (ZeroMQ, for zetcd)
                        │    ──► accounting   CPU, memory and wake-ups per actor, and other programs' CPU use
                        ▼
                     results ──► report       tables, CSV, plots, one HTML page

    Each *workload* (`workloads`) has a name and a random seed. In one *round*, it runs once on each system, on newly
    started clusters, with about a minute or less between the runs. The order of the systems is reversed from one round
    to the next. The report shows the median across rounds. Ratios are only computed within a round, because a machine's
    performance varies from minute to minute, especially if it is shared.

    The main result is the `curve` of latency versus offered load. It is measured with open-loop clients, which send
    requests at random times and measure latency from the time each request was *due* (`schedule`). This ensures that
    server stalls show up in the results.

    `trust` flags a run as unreliable if the client was the bottleneck, other programs were using the machine, the
    leader changed or requests failed. `noise` checks the machine for interference before, during and after each run,
    and `repeats` reruns an affected round. In addition to elapsed time, the benchmark compares CPU usage and, on
    machines that `counters` supports, instruction counts.

Other programs
    `experiments` contains the standalone benchmarks, such as ``python -m bench distance``.
    Run ``python -m bench --help`` to list them.

Files
    fsync                the README's benchmark: put throughput against fsync latency
    scenarios, sweep     other `__main__` commands: background workloads and a range of disk speeds
    production           a busy host, an idle member, long lists and disks that suddenly become slow
    tls, builds          certificates for mutual TLS, and earlier releases to compare with
    summary, histogram   medians across rounds, and percentiles
    memory               a member's memory usage, including files on a tmpfs
    guard, machine       prevent concurrent benchmark runs, and describe the machine

Worked example
    >>> from bench.histogram import Histogram
    >>> latencies = Histogram()
    >>> for microseconds in range(1, 1001):
    ...     latencies.record(microseconds)
    >>> latencies.percentile(0.5), latencies.percentile(0.99)
    (500, 992)

    ``python -m bench run put-100 get-100 --rounds 3`` measures two workloads, `make bench` measures the latency curve,
    and ``python -m bench sweep`` measures the impact of slow disks.

Limits
    The benchmarks run on one machine, over loopback, without user accounts or disk encryption. The native
    driver supports only puts, gets and ranges. An etcd member is a single process, so its CPU time is not broken
    down by component.
"""
