"""Tests that the verdict recommends commands that match how the members are deployed."""

from __future__ import annotations

import pytest

from zetcd.health import assess
from zetcd.health.verdict.text import verdict_text
from zetcd.messages.cluster import Member
from zetcd.messages.health import ClusterView, MemberReport, NodeCondition, Service


def verdict_without_a_quorum(service, url="https://{}:2380"):
    members = tuple(Member(n + 1, f"node{n}", (url.format(f"node{n}"),)) for n in range(3))
    own = MemberReport(1, "node0", "0.4.0", condition=NodeCondition(service=service))
    return assess(ClusterView(7, own, members), 0)


def steps_without_a_quorum(*arguments):
    return verdict_without_a_quorum(*arguments).findings[0].steps


@pytest.mark.parametrize(
    ("service", "commands"),
    [
        (Service("etcd"), ["systemctl start etcd"]),
        (Service("", "/a b"), [f"zetcd supervise '/a b/node{n}/config.toml'" for n in (1, 2)]),
        (Service(""), []),
    ],
)
def test_each_member_that_is_down_can_be_started_as_advised(service, commands):
    steps = steps_without_a_quorum(service)
    assert [each.command for each in steps if each.command] == commands
    assert all(each.text.endswith(":") == bool(each.command) for each in steps)


def test_pods_are_not_started_by_hand():
    steps = steps_without_a_quorum(Service(""), "https://{}.main-members.shop.svc:2380")
    commands = [each.command for each in steps if each.command]
    assert commands == [f"kubectl -n shop describe pod node{n}" for n in (1, 2)]


def test_a_step_for_several_members_is_printed_once_with_all_its_commands():
    verdict = verdict_without_a_quorum(Service("", "/a"))
    first, second, *_ = verdict.findings[0].steps
    assert f"{first.text}\n      {first.command}\n      {second.command}\n" in verdict_text(verdict)
