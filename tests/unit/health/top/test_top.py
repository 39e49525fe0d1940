"""Tests for the tables that ``top`` shows and the limit that it recommends."""

from __future__ import annotations

import subprocess

import pytest

from tests.wording import mentions
from zetcd.commands.zetcdctl.top import top_text
from zetcd.common.shell_text import shell_quote
from zetcd.health.top import top_of
from zetcd.health.top.flows import merge_flows
from zetcd.health.top.write_history import WriteHistory
from zetcd.messages.limits import Limit
from zetcd.messages.top import Flow, GatewayTraffic, MemberTraffic, StorePressure, Usage, WriteSpan

FLOOD = Usage(60_000, 6_000_000)


def fifty(user="u{}", address="10.0.0.{}", prefix="/apps/{}/", flood=FLOOD):
    """Return the traffic of fifty clients, with client 7 flooding the cluster."""
    return [
        Flow(
            user.format(n),
            address.format(n),
            prefix.format(n).encode(),
            flood if n == 7 else Usage(60),
        )
        for n in range(50)
    ]


def top(flows, *limits):
    return top_of([MemberTraffic("node0", (GatewayTraffic(60, tuple(flows)),))], limits)


@pytest.mark.parametrize(
    ("shared", "place", "requests", "hits_others"),
    [
        ({}, "user u7", 100, False),
        ({"prefix": "/apps/"}, "user u7", 100, False),
        ({"user": ""}, "prefix /apps/7/", 100, False),
        ({"user": "app"}, "prefix /apps/7/", 100, False),
        ({"user": "app", "address": "proxy"}, "prefix /apps/7/", 100, False),
        ({"user": "app", "prefix": "/apps/"}, "user app", 200, True),
        ({"user": "", "prefix": "/apps/"}, "prefix /apps/", 200, True),
    ],
)
def test_the_limit_is_for_what_concerns_the_fewest_others(shared, place, requests, hits_others):
    advice = top(fifty(**shared)).advice
    assert advice.command == f"zetcdctl limit set {place} --requests {requests} --write-rate 10KiB"
    assert ("may also be rejected" in advice.text) is hits_others


def test_without_a_user_and_a_prefix_the_address_is_named():
    advice = top(fifty(user="", prefix="")).advice
    assert ("10.0.0.7" in advice.text, advice.command) == (True, "")


def test_no_limit_is_advised_for_calls_that_limits_do_not_count():
    members = [MemberTraffic("node0", (GatewayTraffic(60, tuple(fifty(user=""))),))]
    advice = top_of(members, (), has_users=True).advice
    assert ("10.0.0.7. It consists of logins" in advice.text, advice.command) == (True, "")


def test_nobody_is_cut_if_nobody_stands_out():
    advice = top([Flow(f"u{n}", "a", b"", Usage(6_000 + n)) for n in range(5)]).advice
    assert (advice.text, advice.command) == (
        "No single client stands out as a source of high load.",
        "",
    )
    assert top([Flow("root", "a", b"", Usage(3))]).advice == advice


def top_of_store(writes, *, is_full=True):
    """Return the ``top`` result for a 100 MB store under heavy read load from the user "shop"."""
    gateway = GatewayTraffic(60, (Flow("shop", "a", b"/shop/", Usage(60_000)),), writes)
    return top_of([MemberTraffic("one", (gateway,))], (), pressure=StorePressure(10**8, is_full))


def test_the_writer_that_filled_the_store_is_named_days_later():
    history = WriteHistory()
    # Over one day, the user "shop" writes eight times the size of the store, and compaction keeps up.
    for now in range(10, 86_401, 10):
        history.record({("shop", "a", b"/shop/"): Usage(received_bytes=100_000)}, 10, now)
    history.record({("batch", "b", b"/import/"): Usage(received_bytes=9e7)}, 10, 86_410)
    writes = history.report({}, 0, 86_410 + 48 * 3600)
    assert len(writes) == 10
    found = top_of_store(writes)
    assert mentions(found.advice.text, "/import/", "at least 48 hours")
    assert found.advice.command == "zetcdctl limit set user batch --write-rate 880KiB"
    assert "limit set user shop" not in top_text(found)
    assert "limit set user shop" in top_text(top_of_store(writes, is_full=False))


def test_a_slow_writer_gets_a_limit_below_its_rate():
    written = Flow("log", "a", b"/log/", Usage(received_bytes=9e7))
    advice = top_of_store((WriteSpan(0, 180_000, (written,)),)).advice
    assert advice.command == "zetcdctl limit set user log --write-rate 50"


def test_nobody_is_blamed_for_a_store_that_filled_before_the_members_started():
    little = WriteHistory().report({("root", "a", b""): Usage(received_bytes=300)}, 5, 5)
    assert {top_of_store(each).advice.command for each in ((), little)} == {"zetcdctl du"}


def test_the_command_keeps_an_existing_limit_and_is_not_repeated():
    flows = fifty(flood=Usage(60_000, watchers=5_000))
    advice = top(flows, Limit("u7", requests=900, stored_bytes=2048, leases=3)).advice
    assert advice.command.endswith("u7 --requests 100 --watches 500 --leases 3 --bytes 2KiB")
    assert top(flows, Limit("u7", requests=100, watches=500)).advice.command == ""


def test_a_limit_holds_at_each_gateway_so_the_busiest_decides():
    gateway = GatewayTraffic(60, (Flow("u", "a", b"", Usage(60_000)),))
    found = top_of([MemberTraffic(name, (gateway,)) for name in "abc"], ())
    assert (found.total.calls, found.advice.command.split()[-1]) == (180_000, "100")


def test_a_shell_passes_every_name_as_it_is():
    names = [b"it's", b"$(x) `y` \\ *", b"%s\xff1\x1b", "-é/".encode(), b"a\nb"]
    line = f"printf '%s\\0' {' '.join(map(shell_quote, names))}"
    assert line.isprintable()
    names += [b"a\n", b"\xff\n\n", b"\n"]
    line = f"printf '%s\\0' {' '.join(map(shell_quote, names))}"
    printed = subprocess.run(["sh", "-c", line], capture_output=True, check=True).stdout
    assert printed.split(b"\0")[:-1] == names
    command = top([Flow("-x", "a", b"", Usage(60_000))]).advice.command
    assert command == "zetcdctl limit set --requests 100 -- user -x"


def test_tables_are_short_and_add_up():
    found = top(fifty())
    assert [each.prefix for each in found.prefixes] == [b"/apps/7/", b"/apps/"]
    assert (len(found.users), found.users[0].user, found.users[-1].user) == (11, "u7", None)
    for rows in (found.users, found.addresses, found.prefixes):
        assert sum(each.calls for each in rows) == found.total.calls == 62_940


def test_a_client_with_many_prefixes_and_many_clients_fold_into_few_flows():
    table = {("u", "a", b"/flood/%d/x/" % n): Usage(10) for n in range(300)}
    table |= {(f"u{n}", f"a{n}", b"/apps/"): Usage(1) for n in range(300)}
    few = merge_flows(table, 32)
    assert len(few) <= 32
    assert sum(each.calls for each in few.values()) == 3_300
    assert few["u", "a", b"/flood/"].calls > 2_800


def test_the_text_names_what_is_missing_marks_estimates_and_keeps_names_text():
    flow = Flow("\x1b[2J\n", "a", b"\x07\xff/", Usage(60_000, is_estimated=True))
    members = [
        MemberTraffic("one", (GatewayTraffic(60, (flow,)),), ("gateway-0",)),
        MemberTraffic("two"),
    ]
    lines = top_text(top_of(members, ())).splitlines()
    assert all(each.isprintable() for each in lines)
    assert any(each.split()[:2] == ["\\x07\\xff/", "~60,000"] for each in lines)
    assert [each.partition(",")[0] for each in lines if "not included" in each] == [
        "gateway-0 on one did not respond",
        "two did not respond",
    ]
    assert lines[-1].startswith("    zetcdctl limit set ")
