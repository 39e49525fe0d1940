"""Tests the limits on the member lists of other clusters, which every health report repeats."""

from __future__ import annotations

from zetcd.actors.raft.other_clusters import OtherClusters
from zetcd.messages.cluster import Member
from zetcd.messages.node import MembersResponse


def kept(*names):
    others = OtherClusters(cluster_id=7, election_seconds=1, now=0)
    for sender, name in enumerate(names, 1):
        others.answered(MembersResponse(8, sender, 0, (Member(sender, name),), "3.6.0"), now=0)
    return [each.node().name for each in others.current([], now=1)]


def test_a_list_with_a_huge_name_is_dropped():
    assert kept("x" * 100_000, "m2") == ["m2"]


def test_only_a_few_nodes_are_tracked():
    assert len(kept(*["m"] * 100)) == 8
