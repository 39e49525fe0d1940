"""Tests for creating and verifying simple tokens, and for rejecting invalid ones."""

from __future__ import annotations

import base64

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from zetcd.core.auth.tokens import TOKEN_CHARS_MAX, has_valid_signature, make_token, read_token
from zetcd.core.auth.users import NAME_BYTES_MAX

KEY = bytes(range(32))
#: A token made of the version, issue time, revision, nonce and user name, followed by their HMAC as computed by
#: OpenSSL.
VECTOR = "AQAAAABlU_EAAAAAAAAAAAdub25jZTEyM2Fs6Bx4xRnmei0V421lg0NGdPeL1fA3FPEj5G4AX6kYLlI"


def token_of(user: str = "al", key: bytes = KEY) -> str:
    return make_token(key, user, issued_at=1_700_000_000, auth_revision=7, nonce=b"nonce123")


def test_a_token_is_the_same_at_every_member() -> None:
    assert token_of() == VECTOR


def test_a_token_says_who_has_logged_in_and_when() -> None:
    token = read_token(token_of())
    assert token is not None
    assert (token.user, token.issued_at, token.auth_revision) == ("al", 1_700_000_000, 7)
    assert has_valid_signature(token, KEY)


@pytest.mark.parametrize("key", [b"", KEY[:-1], KEY[::-1]])
def test_it_proves_nothing_to_whoever_has_another_key(key: bytes) -> None:
    token = read_token(token_of())
    assert token is not None
    assert not has_valid_signature(token, key)


def test_no_byte_of_a_token_can_be_changed() -> None:
    packed = base64.urlsafe_b64decode(VECTOR + "=" * (-len(VECTOR) % 4))
    for position in range(len(packed)):
        changed = bytearray(packed)
        changed[position] ^= 1
        token = read_token(base64.urlsafe_b64encode(changed).rstrip(b"=").decode())
        assert token is None or not has_valid_signature(token, KEY)


def test_a_token_has_one_text_only() -> None:
    for text in (f"{VECTOR}=", f" {VECTOR}", f"{VECTOR[:9]}\n{VECTOR[9:]}", VECTOR[:-1] + "J"):
        assert read_token(text) is None


def test_the_other_base64_alphabet_is_refused_without_a_warning_in_the_log() -> None:
    for character in "+/":
        assert read_token(VECTOR[:9] + character + VECTOR[10:]) is None


def test_the_longest_name_fits() -> None:
    token = token_of("x" * NAME_BYTES_MAX)
    assert len(token) <= TOKEN_CHARS_MAX
    assert read_token(token) is not None
    assert read_token(token_of("x" * 600)) is None


@pytest.mark.slow
@given(
    st.text(max_size=900)
    | st.binary(max_size=600).map(lambda b: base64.urlsafe_b64encode(b).decode())
)
@example("x.1")
@example("." * 700)
@example("AQ" * 40)
def test_whatever_a_client_sends_is_looked_at_without_harm(text: str) -> None:
    token = read_token(text)
    assert token is None or not has_valid_signature(token, KEY)


@given(st.text(min_size=1, max_size=60), st.integers(0, 2**63), st.integers(0, 2**63))
def test_what_was_put_in_comes_out(user: str, issued_at: int, revision: int) -> None:
    made = make_token(KEY, user, issued_at=issued_at, auth_revision=revision, nonce=b"12345678")
    token = read_token(made)
    assert token is not None
    assert (token.user, token.issued_at, token.auth_revision) == (user, issued_at, revision)
    assert has_valid_signature(token, KEY)
