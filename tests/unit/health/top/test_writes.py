"""Tests that ``top`` shows writes apart from reads."""

from __future__ import annotations

from tests.wording import mentions
from zetcd.commands.zetcdctl.top import top_text
from zetcd.health.top import top_of
from zetcd.health.top.flows import merge_flows
from zetcd.messages.top import Flow, GatewayTraffic, MemberTraffic, Usage, WriteSpan

READERS = [Flow(f"r{n}", f"a{n}", b"/apps/%d/" % n, Usage(6000, reads=6000)) for n in range(20)]
WRITER = Flow("cron", "b", b"/apps/jobs/", Usage(31, writes=30, reads=1))


def top(flows, rejected=()):
    stored = tuple(each for each in flows if each.usage.writes)
    gateway = GatewayTraffic(60, (*flows, *rejected), (WriteSpan(0, 60, stored),))
    return top_of([MemberTraffic("node0", (gateway,))], ())


def writes(prefix, count, size=0, user=""):
    return Flow(user, "a", prefix, Usage(count, count * size, writes=count))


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


def test_a_prefix_gets_only_its_own_share():
    mixed = top([writes(b"/shop/", 60), writes(b"/shop/carts/", 30)]).writer
    assert "a below /shop/: 100 %" in mixed
    mostly = top([writes(b"/shop/", 10), writes(b"/shop/carts/", 90)]).writer
    assert mentions(mostly, "a: 100 %", "90 % are below /shop/carts/")


def test_a_client_whose_writes_are_rejected_is_not_called_the_writer():
    denied = writes(b"/secret/", 270, user="eve")
    text = top([WRITER], [denied]).writer
    assert mentions(text, "90 % of the writes are calls from user eve", "come from user cron")
    assert "most writes" not in top([], [denied]).writer


def test_a_few_large_puts_get_a_limit_on_bytes_and_none_above_their_rate():
    advice = top([writes(b"/shop/", 60), writes(b"/shop/carts/", 30, 60_000)]).advice
    assert advice.command == "zetcdctl limit set prefix /shop/carts/ --write-rate 3KiB"
    assert "written bytes to about 10 %" in advice.text


def test_no_limit_is_suggested_that_would_change_little():
    large_reads = Flow("u", "a", b"/k/", Usage(12, sent_bytes=12 * 10**7, reads=12))
    advice = top([large_reads]).advice
    assert ("user u" in advice.text, advice.command) == (True, "")


def test_the_promise_counts_what_the_other_clients_leave():
    others = [Flow("u", f"a{n}", b"/k/", Usage(600, reads=600)) for n in range(20)]
    advice = top([Flow("u", "a", b"/k/", Usage(60_000, reads=60_000)), *others]).advice
    assert advice.command.endswith("--requests 500")
    assert "calls to about 30 %" in advice.text
