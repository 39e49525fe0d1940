"""Decides when and at which revision the leader compacts automatically. The caller passes in the time.

How it works
    Every member periodically samples the current revision, so that a new leader has as much information as its
    predecessor. Only the leader proposes compactions, and they are replicated through the log like those requested by
    clients. A compaction is not considered complete until the store reflects it, so a lost proposal is retried.

    As in etcd, ``auto-compaction-mode`` determines how ``auto-compaction-retention`` is interpreted:

    periodic    retains history for a period of time. Samples ten times per period, and at least every six minutes.
                Compacts after the first full period, and then once per period, but at least hourly.
    revision    retains a fixed number of revisions. Checks every five minutes.

Example: ``periodic`` mode with a retention of 1h and one write per second

    ::

        time          0:00  0:06  0:12  ...  1:00         1:06  ...  2:00
        revision         1   361   721       3601         3961       7201
        compaction                           at 1 (none)  ...        at 3601, the revision from an hour ago

Limits
    As in etcd, the schedule does not survive a restart. Samples are kept only in memory, so the first compaction runs
    one full period after the leader's process starts.
"""

from zetcd.core.mvcc.compactor.compactor import (
    Compactor,
    CompactorInput,
    PeriodicCompactor,
    RevisionCompactor,
)

__all__ = ["Compactor", "CompactorInput", "PeriodicCompactor", "RevisionCompactor"]
