"""Tests that host names are resolved in the background, so that a hung lookup blocks nothing else."""

from __future__ import annotations

import select
import socket
import threading
from collections.abc import Iterator

import pytest

from tests.waiting import wait_until
from zetcd.common.name_lookup import LookupResult, NameLookups, is_address, look_up, socket_address


class NameServer:
    """A fake resolver that blocks lookups of one name until the test releases them."""

    def __init__(self) -> None:
        self.released = threading.Event()
        self.asked: list[str] = []

    def resolve(self, name: str) -> tuple[str, ...]:
        self.asked.append(name)
        if name == "slow":
            self.released.wait(60)
        if name == "unknown":
            raise OSError(-2, "Name or service not known")
        return ("10.0.0.7",)


@pytest.fixture
def server() -> Iterator[NameServer]:
    server = NameServer()
    yield server
    server.released.set()


def wait_for_lookups(lookups: NameLookups) -> None:
    def have_ended() -> bool:
        with lookups._lock:
            return not lookups._threads_count

    wait_until(have_ended, "all lookups have ended")


def next_answers(lookups: NameLookups) -> list[LookupResult]:
    assert select.select([lookups], [], [], 20)[0], "waited too long"
    return lookups.results()


def test_a_lookup_that_hangs_costs_its_own_name_alone(server: NameServer) -> None:
    lookups = NameLookups(server.resolve)
    for _ in range(100):
        lookups.start("slow")
    lookups.start("quick")
    assert next_answers(lookups) == [LookupResult("quick", ("10.0.0.7",))]
    assert len(server.asked) <= 5 + 1, "more lookups would hang, too"
    server.released.set()
    assert LookupResult("slow", ("10.0.0.7",)) in next_answers(lookups)
    lookups.close()


def test_a_lookup_that_a_later_one_has_overtaken_says_nothing() -> None:
    turns = [threading.Event(), threading.Event()]
    started: list[threading.Event] = []

    def resolve(_name: str) -> tuple[str, ...]:
        turn = turns[len(started)]
        started.append(turn)
        turn.wait(60)
        return (f"10.0.0.{turns.index(turn)}",)

    lookups = NameLookups(resolve)
    lookups.start("moved")
    while not started:
        pass
    lookups.start("moved")
    turns[1].set()
    assert next_answers(lookups) == [LookupResult("moved", ("10.0.0.1",))]
    turns[0].set()
    wait_for_lookups(lookups)
    assert lookups.results() == []
    lookups.close()


def test_a_name_without_an_address_says_why_and_what_was_known_stays(server: NameServer) -> None:
    lookups = NameLookups(server.resolve)
    lookups.known["unknown"] = ("10.0.0.8",)
    lookups.start("unknown")
    assert next_answers(lookups) == [LookupResult("unknown", (), "Name or service not known")]
    assert lookups.known == {"unknown": ("10.0.0.8",)}
    lookups.close()


def test_lookups_that_hang_are_bounded(server: NameServer) -> None:
    def hang(_name: str) -> tuple[str, ...]:
        return server.resolve("slow")

    lookups = NameLookups(hang)
    for number in range(1_000):
        lookups.start(f"n{number}")
    lookups.close()
    server.released.set()
    assert len(server.asked) <= 256


def test_an_answer_after_the_end_is_nobodys(server: NameServer) -> None:
    lookups = NameLookups(server.resolve)
    lookups.start("slow")
    lookups.close()
    server.released.set()
    # If the lookup thread used the closed file descriptor, it would report an error here.
    wait_for_lookups(lookups)


def test_localhost_has_the_address_at_which_members_listen() -> None:
    assert look_up("localhost")[0] == "127.0.0.1"
    with pytest.raises(OSError, match="invalid host name"):
        look_up("a" * 64 + ".example")


@pytest.mark.parametrize(
    ("host", "expected"), [("10.0.0.1", True), ("fe80::1%eth0", True), ("db-1", False), ("", False)]
)
def test_an_address_is_told_from_a_name(host: str, expected: bool) -> None:
    assert is_address(host) is expected


def test_an_address_may_have_a_zone() -> None:
    family, where = socket_address("fe80::1%lo", 2380)
    assert (family, where) == (socket.AF_INET6, ("fe80::1", 2380, 0, socket.if_nametoindex("lo")))
    assert socket_address("localhost", 1)[1] == ("127.0.0.1", 1)
    with pytest.raises(OSError, match="not known"):
        socket_address("db.test", 1)
