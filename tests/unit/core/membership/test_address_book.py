"""Tests for choosing among a host name's addresses, and for deciding when to resolve the name again."""

from __future__ import annotations

import pytest

from zetcd.core.membership import AddressBook

URL = "http://db.example:2380"


@pytest.fixture
def book() -> AddressBook:
    book = AddressBook()
    book.track_members((URL,))
    return book


def test_a_question_that_was_lost_is_asked_again_at_once(book: AddressBook) -> None:
    assert book.due(5.0) == ("db.example",)
    assert book.due(5.0) == ()
    book.refresh_all()
    assert book.due(5.0) == ("db.example",)


def test_only_names_that_zeromq_would_look_up_are_looked_up(book: AddressBook) -> None:
    others = (
        "http://10.0.0.1:1",
        "tcp://[::1]:1",
        "http://localhost:1",
        "https://a.example:1",
        "?",
    )
    book.track_members((URL, *others))
    assert book.due(0.0) == ("db.example",)
    assert book.resolved_urls((URL, *others)) == others


@pytest.mark.parametrize(
    ("address", "url"), [("10.0.0.7", "http://10.0.0.7:2380"), ("fd00::7", "http://[fd00::7]:2380")]
)
def test_a_name_is_replaced_by_its_address(book: AddressBook, address: str, url: str) -> None:
    assert book.resolved_urls((URL,)) == ()
    assert book.record_lookup("db.example", (address,))
    assert book.resolved_urls((URL,)) == (url,)


def test_without_an_answer_the_last_one_holds(book: AddressBook) -> None:
    book.record_lookup("db.example", ("10.0.0.7",))
    assert not book.record_lookup("db.example", ())
    assert book.resolved_urls((URL,)) == ("http://10.0.0.7:2380",)


def test_an_answer_with_the_address_in_use_moves_nobody(book: AddressBook) -> None:
    book.record_lookup("db.example", ("10.0.0.7",))
    assert not book.record_lookup("db.example", ("10.0.0.8", "10.0.0.7"))
    assert book.resolved_urls((URL,)) == ("http://10.0.0.7:2380",)
    assert book.record_lookup("db.example", ("10.0.0.8",))


def test_a_name_is_looked_up_every_second_until_it_leads_to_a_connection(book: AddressBook) -> None:
    lookups = []
    for tenth in range(300):
        now = tenth / 10
        book.observe((URL,), now, is_connected=10 <= now < 20)
        if book.due(now):
            lookups.append(now)
            book.record_lookup("db.example", ("10.0.0.7",))
    # The connection is lost at time 20, which makes the next lookup due immediately.
    assert lookups == [*map(float, range(11)), *map(float, range(20, 30))]


def test_each_address_is_tried_for_a_while_and_longer_each_round(book: AddressBook) -> None:
    book.record_lookup("db.example", ("10.0.0.1", "10.0.0.2"))
    tried = []
    for second in range(13):
        book.observe((URL,), float(second), is_connected=False)
        tried.append(book.resolved_urls((URL,))[0][len("http://10.0.0.") :][0])
    assert "".join(tried) == "1122111122221"


def test_names_of_strangers_are_few_and_soon_forgotten(book: AddressBook) -> None:
    for number in range(100):
        book.track_non_member((f"http://s{number}.example:1",), 0.0)
    assert len(book.due(0.0)) == 1 + 8
    # One of the unknown hosts has become a member.
    book.track_members((URL, "http://s0.example:1"))
    assert len(book.due(20.0)) == 1 + 8
    assert book.due(40.0) == ("db.example", "s0.example")
    book.track_non_member(("http://t.example:1",), 41.0)
    assert book.due(60.0) == ("db.example", "s0.example", "t.example")
