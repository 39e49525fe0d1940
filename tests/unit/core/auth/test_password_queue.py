"""Tests that no single user name can fill the bcrypt queue, and that new passwords are hashed first."""

from __future__ import annotations

from zetcd.core.auth.password_queue import (
    CHECKS_MAX,
    CHECKS_OF_USER_MAX,
    HASHES_MAX,
    PasswordQueue,
)
from zetcd.messages.node import PasswordCheck, PasswordHash


def check(number: int, user: str = "al", password: str = "", client: str = "") -> PasswordCheck:
    """Return a password check request, using a unique password unless one is given."""
    return PasswordCheck(number, user, password or f"secret{number}", b"", 9.0, client)


def test_addresses_take_turns_and_so_do_the_users_of_one() -> None:
    queue: PasswordQueue[str] = PasswordQueue()
    assert queue.take() == []
    asked = [("al", "x"), ("al", "x"), ("bo", "x"), ("al", "y"), ("cy", "y")]
    for number, (user, client) in enumerate(asked):
        assert queue.add("a", check(number, user, client=client)) == []
    assert len(queue) == 5
    assert [queue.take()[0][1].request_id for _ in asked] == [0, 3, 2, 4, 1]
    assert queue.take() == []


def test_few_wait_under_one_name_but_nobody_is_locked_out_from_another_address() -> None:
    queue: PasswordQueue[str] = PasswordQueue()
    for number in range(CHECKS_OF_USER_MAX):
        assert queue.add("a", check(number)) == []
    assert queue.add("b", check(100)) == [("b", check(100))]
    assert queue.add("b", check(101, client="elsewhere")) == []
    queue.take()
    assert queue.add("b", check(102)) == []


def test_a_full_queue_refuses_the_address_that_fills_it() -> None:
    queue: PasswordQueue[str] = PasswordQueue()
    flood = [check(number, f"user{number}") for number in range(CHECKS_MAX + 1)]
    assert [each for question in flood for each in queue.add("a", question)] == [("a", flood[-1])]
    other = check(-1, client="elsewhere")
    assert queue.add("b", other) == [("a", flood[-2])]
    assert [queue.take(), queue.take()] == [[("a", flood[0])], [("b", other)]]


def test_new_passwords_have_their_own_queue_and_go_first() -> None:
    queue: PasswordQueue[str] = PasswordQueue()
    queue.add("a", check(1))
    hashes = [PasswordHash(number, "secret", 9.0) for number in range(HASHES_MAX + 1)]
    assert [each for question in hashes for each in queue.add("b", question)] == [("b", hashes[-1])]
    assert queue.take() == [("b", hashes[0])]


def test_the_many_clients_of_one_user_have_one_turn() -> None:
    queue: PasswordQueue[int] = PasswordQueue()
    queue.add(0, check(1000, password="other"))
    questions = [check(number, password="same") for number in range(100)]
    for number, question in enumerate(questions):
        assert queue.add(number, question) == []
    assert len(queue) == 2
    assert len(queue.take()) == 1
    assert queue.take() == list(enumerate(questions))
    assert queue.take() == []
