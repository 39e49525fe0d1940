"""Fuzzes simple tokens and checks that a modified token is never accepted."""

from __future__ import annotations

from zetcd.core.auth.tokens import has_valid_signature, make_token, read_token

KEY = b"k" * 32


def samples():
    users = ("root", "älice", "x" * 510)
    return [
        make_token(KEY, user, issued_at=1, auth_revision=2, nonce=bytes(8)).encode()
        for user in users
    ]


def feed(data):
    token = read_token(data.decode("latin-1"))
    assert (token is not None and has_valid_signature(token, KEY)) == (data in samples())
