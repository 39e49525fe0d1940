"""Tests for the password actor.

The actor accepts etcd's password hashes, handles one request per turn, and does the same amount of work for every
rejected login.
"""

from __future__ import annotations

import bcrypt
import pytest
from msgspec.structs import replace

from tests.doubles.clock import ManualClock
from tests.doubles.mailbox import MemoryMailbox, MemoryPost
from zetcd.actors import password_actor
from zetcd.actors.actor import PASSWORD
from zetcd.actors.password_actor import PasswordActor, hash_of, verify_password
from zetcd.core.auth.password_queue import CHECKS_OF_USER_MAX
from zetcd.errors import RequestTooManyRequests, Timeout
from zetcd.messages.base import Message
from zetcd.messages.codec import UnionDecoder
from zetcd.messages.node import (
    ActorReport,
    ActorRole,
    Drained,
    Hello,
    PasswordCheck,
    PasswordChecked,
    PasswordHash,
    PasswordHashed,
    Shutdown,
)
from zetcd.runtime.mailbox import Address

GATEWAY = Address(ActorRole.ETCD_GATEWAY)
COST = 4


class Stage:
    """A harness with a password actor and a gateway."""

    def __init__(self, workers: int = 1) -> None:
        post = MemoryPost(
            UnionDecoder(
                Hello
                | Shutdown
                | ActorReport
                | Drained
                | PasswordCheck
                | PasswordChecked
                | PasswordHash
                | PasswordHashed
            )
        )
        self.clock = ManualClock(10.0)
        self.gateway = MemoryMailbox(post, GATEWAY, 1)
        self.actor = PasswordActor(MemoryMailbox(post, PASSWORD, 2), self.clock, COST, workers)
        self.gateway.greet(PASSWORD)
        self.actor.run_once()
        self.answers()

    def ask(self, *questions: Message) -> None:
        for question in questions:
            assert self.gateway.send(PASSWORD, question)

    def answers(self) -> list[Message]:
        received = [each.message for each in self.gateway.receive(100)]
        return [each for each in received if type(each) is not Hello]


def check(
    number: int, password: str = "pw", user: str = "al", deadline: float = 20.0
) -> PasswordCheck:
    """Return a password check request that is unique because its hash uses a new salt."""
    return PasswordCheck(number, user, password, hash_of("pw", COST), deadline)


def test_one_question_is_answered_in_each_turn() -> None:
    stage = Stage()
    stage.ask(check(1), check(2, "wrong"), PasswordHash(3, "new", 20.0))
    stage.actor.run_once()
    (hashed,) = stage.answers()
    assert isinstance(hashed, PasswordHashed)
    assert verify_password("new", hashed.password_hash, COST)
    assert stage.actor.wait_seconds(10.0) == 0
    stage.actor.run_once()
    assert stage.answers() == [PasswordChecked(1, is_match=True)]
    stage.actor.run_once()
    assert stage.answers() == [PasswordChecked(2)]
    assert stage.actor.wait_seconds(10.0) > 0
    assert dict(stage.actor.facts()) == {"answered": "3", "refused": "0", "waiting": "0"}


def test_too_many_questions_and_those_that_nobody_waits_for_are_answered_at_once() -> None:
    stage = Stage()
    numbers = range(CHECKS_OF_USER_MAX + 1)
    stage.ask(*(check(number, deadline=11.0) for number in numbers))
    stage.actor.run_once()
    assert stage.answers() == [
        PasswordChecked(CHECKS_OF_USER_MAX, error=RequestTooManyRequests.number),
        PasswordChecked(0, is_match=True),
    ]
    stage.clock.advance(1.0)
    stage.actor.run_once()
    assert stage.answers() == [PasswordChecked(1, error=Timeout.number)]


def test_clients_with_the_same_password_are_answered_together() -> None:
    stage = Stage()
    first = check(0, deadline=10.0)
    stage.ask(first, *(replace(first, request_id=number, deadline=20.0) for number in range(1, 30)))
    stage.actor.run_once()
    assert stage.answers() == [
        PasswordChecked(0, error=Timeout.number),
        *(PasswordChecked(number, is_match=True) for number in range(1, 30)),
    ]
    assert dict(stage.actor.facts())["answered"] == "1"


def test_each_worker_checks_a_password_in_the_same_turn() -> None:
    stage = Stage(workers=3)
    stage.ask(check(1), check(2, "wrong"), check(3), check(4))
    stage.actor.run_once()
    stage.actor.close()
    assert stage.answers() == [PasswordChecked(each, is_match=each != 2) for each in (1, 2, 3)]


def test_a_hash_is_as_etcd_writes_it() -> None:
    hashed = hash_of("pw", 5)
    assert hashed.startswith(b"$2a$05$")
    assert len(hashed) == 60


@pytest.mark.parametrize("prefix", [b"2a", b"2b", b"2y"])
def test_hashes_of_other_programs_fit(prefix: bytes) -> None:
    assert verify_password("pw", b"$" + prefix + hash_of("pw", COST)[3:], COST)


def test_a_long_password_counts_up_to_its_72nd_byte() -> None:
    hashed = hash_of("x" * 72, COST)
    assert verify_password("x" * 73, hashed, COST)
    assert not verify_password("x" * 71, hashed, COST)


@pytest.mark.interpreted
@pytest.mark.parametrize(
    "stored", [b"", b"rubbish", b"$2a$99$" + b"." * 53, b"$2a$04$" + b"!" * 53]
)
def test_without_a_hash_nothing_fits_and_the_work_is_the_same(
    stored: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    worked: list[bytes] = []

    def note(password: bytes, hashed: bytes) -> bool:
        worked.append(hashed[:7])
        return bcrypt.checkpw(password, hashed)

    monkeypatch.setattr(
        password_actor, "bcrypt", type("Noting", (), {"checkpw": staticmethod(note)})
    )
    assert not verify_password("pw", stored, COST)
    assert worked == [b"$2a$04$"]


@pytest.mark.parametrize(
    ("stored", "is_kept"),
    [
        pytest.param(hash_of("pw", COST), True, id="unchanged"),
        pytest.param(hash_of("other", COST), False, id="other password"),
        pytest.param(hash_of("pw", COST + 1), False, id="other cost"),
        pytest.param(b"$2a$31$" + b"." * 53, False, id="too costly to check"),
        pytest.param(b"$2a$04$short", False, id="invalid"),
    ],
)
def test_a_stored_hash_is_kept_only_for_the_same_password_and_cost(stored, is_kept):
    stage = Stage()
    stage.ask(PasswordHash(1, "pw", 20.0, stored))
    stage.actor.run_once()
    (hashed,) = stage.answers()
    assert (hashed.password_hash == stored) is is_kept
    assert bcrypt.checkpw(b"pw", hashed.password_hash)
