"""Tests that ``top`` shows writes apart from reads."""

from __future__ import annotations

from zetcd.commands.zetcdctl.top import top_text
from zetcd.health.top import top_of
from zetcd.health.top.flows import merge_flows
from zetcd.messages.top import Flow, GatewayTraffic, MemberTraffic, Usage

READERS = [Flow(f"r{n}", f"a{n}", b"/apps/%d/" % n, Usage(6000, reads=6000)) for n in range(20)]
WRITER = Flow("cron", "b", b"/apps/jobs/", Usage(31, writes=30, reads=1))


def top(flows):
    return top_of([MemberTraffic("node0", (GatewayTraffic(60, tuple(flows)),))], ())


def reads_and_writes(found):
    rows = [line.split() for line in top_text(found).splitlines()]
    return {row[0]: row[3:5] for row in rows if row}


def test_a_quiet_writer_is_named_and_has_a_row_among_busy_readers():
    found = top([*READERS, WRITER])
    shown = reads_and_writes(found)
    assert shown["cron"] == shown["b"] == shown["/apps/jobs/"] == ["1", "30"]
    assert shown["r0"] == ["6,000", "0"]
    assert "user cron at b below /apps/jobs/: 100 %" in found.writer
    for rows in (found.users, found.addresses, found.prefixes):
        assert len(rows) == 11
        assert sum(each.reads for each in rows) == found.total.reads == 120_001
    assert top(READERS).writer == ""


def test_a_gateway_does_not_merge_a_quiet_writer_away():
    table = {(each.user, each.address, each.prefix): each.usage for each in [*READERS, WRITER]}
    assert merge_flows(table, 16)["cron", "b", b"/apps/jobs/"] == WRITER.usage


def test_estimates_add_up():
    total = top([Flow("u", "a", b"", Usage(4.8, writes=2.4, reads=2.4))]).total
    assert total.reads + total.writes == total.calls == 5
