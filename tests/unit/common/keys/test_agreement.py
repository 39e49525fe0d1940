"""Tests for how a member chooses the encryption keys for its store and its proposals."""

from __future__ import annotations

import pytest

from zetcd.common.keys.agreement import select_keys
from zetcd.common.keys.encryption import CLEAR, EncryptionKeys

KEYS = EncryptionKeys([b"n" * 32, b"o" * 32])
NEW, OLD = (EncryptionKeys([each * 32]).ids[0] for each in (b"n", b"o"))


@pytest.mark.parametrize(
    ("others", "store_key", "is_caught_up", "is_required", "expected"),
    [
        ({}, CLEAR, False, False, (NEW, NEW, False)),
        ({"b": (OLD,)}, CLEAR, True, False, (OLD, OLD, False)),
        ({"b": (OLD,)}, NEW, False, False, (NEW, OLD, False)),
        ({"b": (OLD, NEW)}, OLD, True, False, (NEW, NEW, False)),
        ({"b": ()}, CLEAR, True, False, (CLEAR, CLEAR, False)),
        ({"b": ()}, OLD, True, False, (OLD, CLEAR, False)),
        ({"b": ()}, OLD, False, False, (OLD, NEW, True)),
        ({"b": ()}, CLEAR, True, True, (NEW, NEW, True)),
        ({"b": (OLD,), "c": (NEW,)}, OLD, True, True, (OLD, NEW, True)),
    ],
)
def test_the_keys_of_store_and_log(others, store_key, is_caught_up, is_required, expected):
    agreed = select_keys(
        KEYS, others, store_key, is_caught_up=is_caught_up, is_required=is_required
    )
    assert (agreed.store_key, agreed.log_key, bool(agreed.refusal)) == expected


def test_a_refusal_names_the_members_without_the_key():
    agreed = select_keys(KEYS, {"b": (NEW,), "c": ()}, NEW, is_caught_up=True, is_required=True)
    assert agreed.members_without_key == ("c",)
    assert "the key has not been installed on c yet" in agreed.refusal


def test_only_the_line_clear_decrypts_a_store():
    keys = EncryptionKeys([None, b"n" * 32])
    agreed = select_keys(keys, {"b": (NEW,)}, NEW, is_caught_up=False, is_required=False)
    assert agreed == (CLEAR, CLEAR, (), "")
