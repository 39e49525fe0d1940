"""Tests that the supervisor collects traffic data only on demand, with timeouts for gateways and members."""

from __future__ import annotations

from zetcd.messages.cluster import Member
from zetcd.messages.codec import encode
from zetcd.messages.health import ClusterView, MemberReport, NodeCondition
from zetcd.messages.node import ActorRole
from zetcd.messages.top import GatewayTraffic, MemberTraffic, TopResult, TrafficQuery
from zetcd.runtime.mailbox import Address
from zetcd.supervision.traffic import NodeTraffic

NATIVE, ETCD = GATEWAYS = Address(ActorRole.GATEWAY), Address(ActorRole.ETCD_GATEWAY)
TRAFFIC = GatewayTraffic(60)
MEMBERS = tuple(Member(number, name) for number, name in enumerate("abcd", 1))


def view(**condition):
    """Return member a's view, in which b is reporting, c is running the previous release and d is down."""
    reports = (MemberReport(2, "b", "0.4.0", condition=NodeCondition(**condition)),)
    return ClusterView(1, MemberReport(1, "a", "0.4.0"), MEMBERS, reports, (2, 3))


def answers(node, now):
    return [each.members for _, each in node.take(now) if isinstance(each, TopResult)]


def test_gateways_are_asked_only_while_a_member_wants_to_know():
    node = NodeTraffic("a", GATEWAYS)
    assert (node.record_view(view(), 0), node.take(0)) == ((False, b""), [])
    assert node.record_view(view(wants_traffic=True), 1) == (False, b"")
    assert node.take(1) == [(each, TrafficQuery(128)) for each in GATEWAYS]
    for each in GATEWAYS:
        node.record_report(each, TRAFFIC, 1)
    own = encode(MemberTraffic("a", (TRAFFIC, TRAFFIC)))
    assert node.record_view(view(wants_traffic=True), 2) == (False, own)
    assert (node.record_view(view(), 5), node.take(5)) == ((False, b""), [])


def test_the_answer_waits_only_for_members_that_can_answer():
    node = NodeTraffic("a", GATEWAYS[:1])
    node.record_request(NATIVE, 0)
    assert node.record_view(view(), 0) == (True, b"")
    node.record_report(NATIVE, TRAFFIC, 0)
    assert answers(node, 0) == []
    other = MemberTraffic("b", (TRAFFIC,))
    node.record_view(view(traffic=encode(other)), 1)
    assert answers(node, 1) == [
        (
            MemberTraffic("a", (TRAFFIC,)),
            other,
            MemberTraffic("c"),
            MemberTraffic("d"),
        )
    ]


def test_a_silent_gateway_and_a_silent_member_are_named_in_the_end():
    node = NodeTraffic("a", GATEWAYS)
    node.record_request(NATIVE, 0)
    assert answers(node, 0) == []
    node.record_report(NATIVE, TRAFFIC, 0)
    node.record_view(view(), 4)
    ((own, other, *_),) = answers(node, 4)
    assert (own, other) == (MemberTraffic("a", (TRAFFIC,), (str(ETCD),)), MemberTraffic("b"))
