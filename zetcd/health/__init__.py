"""Assesses cluster health: whether writes work, how many failures can be tolerated, and what action to take.

How it works
    Twice a second, every member sends a health report to the other members. The leader's report also includes each
    follower's progress. Any member can therefore assess the cluster from in-memory data, without a quorum. `assess`
    turns one member's view into a `Verdict`, which is exposed through ``zetcd status``, ``zetcdctl status``,
    ``/health/cluster`` and the metrics.

Invariants
    - The verdict states only what the assessing member knows. If that member has no leader, the verdict applies only to
      writes sent to that member. The other members may still form a majority on the other side of a network partition.
    - ``failures_tolerated`` is a lower bound. A member is counted only if it is reachable, can vote and is keeping up.
    - The verdict never recommends deleting data or making a membership change that would cause a loss of quorum.

Structure
    `verdict` assesses the cluster, and `quota` adds findings about a store that is filling up. `overview` records the
    last hour of activity for the console, `latency` measures where calls wait, and `top` shows which clients are
    generating load. Four modules are also used outside the verdict: `serving` decides whether a member may serve a
    request, `aside` decides when a lagging member redirects its clients, `replacement` plans the replacement of a
    member, and `survivor` selects the member to recover a cluster from.

Worked example
    >>> from zetcd.messages.cluster import Member
    >>> from zetcd.messages.health import ClusterView, MemberReport
    >>> members = tuple(Member(number, f"node{number}") for number in (1, 2, 3))
    >>> assess(ClusterView(7, MemberReport(1, "node1", "0.3.0"), members), now=0).summary
    'Writes through node1 are stopped. It can reach 1 of 3 voting members; 2 are needed.'

Limits
    The verdict does not cover free disk space or the network between a client and a member's listener.
"""

from zetcd.health.verdict import Finding, MemberState, Severity, Status, Step, Verdict, Writes
from zetcd.health.verdict.assessment import assess, most_informed, unknown_verdict

__all__ = [
    "Finding",
    "MemberState",
    "Severity",
    "Status",
    "Step",
    "Verdict",
    "Writes",
    "assess",
    "most_informed",
    "unknown_verdict",
]
