"""Tests that secrets are redacted wherever a message is displayed."""

from __future__ import annotations

import pytest
from msgspec.structs import fields

from zetcd.messages.auth import AuthenticateRequest, AuthState, User, UserAddRequest
from zetcd.messages.base import SECRET_FIELDS, ConfidentialMessage, Message
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.node import PasswordCheck
from zetcd.messages.request_text import request_text
from zetcd.messages.tags import TAGS

SECRET = "kXy7-not-for-logs"
MESSAGES = (
    AuthenticateRequest("al", SECRET),
    UserAddRequest("al", SECRET, password_hash=SECRET.encode()),
    User("al", SECRET.encode()),
    AuthState(token_key=SECRET.encode()),
    PasswordCheck(1, "al", SECRET, SECRET.encode(), 1.0),
)


@pytest.mark.parametrize("message", MESSAGES, ids=lambda message: type(message).__name__)
def test_secrets_are_sent_and_never_shown(message: Message) -> None:
    assert decoder_of(type(message)).decode(encode(message)) == message
    for shown in (repr(message), str(message), f"{[message]}"):
        assert SECRET not in shown
        assert "<hidden>" in shown
    assert SECRET not in request_text(message)


def test_the_rest_of_a_message_is_shown() -> None:
    text = "AuthenticateRequest(name='al', password=<hidden>)"
    assert repr(MESSAGES[0]) == text
    assert request_text(MESSAGES[0]) == "name:al"


def test_every_message_with_a_secret_hides_it() -> None:
    kinds = {*TAGS.values(), User, AuthState}
    careless = [
        kind.__name__
        for kind in kinds
        if SECRET_FIELDS & {each.name for each in fields(kind)}
        and not issubclass(kind, ConfidentialMessage)
    ]
    assert careless == []
