"""Tests for encryption at rest and its key file.

Encrypted data cannot be read without its key, and cannot be moved or modified without detection.
"""

from __future__ import annotations

import base64
from pathlib import Path

import pytest

from zetcd.common.keys.encryption import (
    CLEAR,
    MARK,
    NO_KEYS,
    OVERHEAD_BYTES,
    EncryptionKeys,
    read_keys,
)
from zetcd.errors import ConfigError, DamagedCiphertext, MissingEncryptionKey

OLD, NEW = b"o" * 32, b"n" * 32
OLD_ID, NEW_ID = (EncryptionKeys([key]).ids[0] for key in (OLD, NEW))
SECRET = b"a value that nobody may read"


def using(*keys: bytes | None) -> EncryptionKeys:
    """Return a key set that encrypts with the first of the given keys."""
    made = EncryptionKeys(keys, "disk.keys")
    made.use(made.preferred_key(made.ids))
    return made


def test_what_is_encrypted_comes_back_with_its_key_and_at_its_place_only() -> None:
    sealed = using(OLD).encrypt(SECRET, b"here")
    assert sealed[:1] == MARK
    assert SECRET not in sealed
    assert len(sealed) == len(SECRET) + OVERHEAD_BYTES
    assert using(NEW, OLD).decrypt(sealed, b"here") == SECRET
    with pytest.raises(DamagedCiphertext):
        using(OLD).decrypt(sealed, b"there")
    with pytest.raises(MissingEncryptionKey, match=f"key {OLD_ID:08x} is missing from disk.keys"):
        using(NEW).decrypt(sealed, b"here")
    with pytest.raises(MissingEncryptionKey, match="needed: set encryption-key-file"):
        NO_KEYS.decrypt(sealed, b"here")


def test_any_altered_or_missing_byte_is_noticed() -> None:
    sealed = using(OLD).encrypt(b"v", b"")
    for at in range(1, len(sealed)):
        altered = sealed[:at] + bytes([sealed[at] ^ 1]) + sealed[at + 1 :]
        for damaged in (altered, sealed[:at]):
            with pytest.raises((DamagedCiphertext, MissingEncryptionKey)):
                using(OLD).decrypt(damaged, b"")


def test_equal_values_do_not_look_equal() -> None:
    keys = using(OLD)
    assert len({keys.encrypt(SECRET, b"") for _ in range(100)}) == 100


def test_clear_text_stays_readable_and_can_be_had_again() -> None:
    keys = using(None, OLD)
    assert keys.current == CLEAR
    assert keys.encrypt(SECRET, b"") == keys.decrypt(SECRET, b"") == SECRET
    assert keys.decrypt(b"", b"") == b""
    assert keys.is_current(SECRET)
    assert not keys.is_current(using(OLD).encrypt(SECRET, b""))


def test_the_preferred_key_that_everybody_has_is_chosen() -> None:
    keys = EncryptionKeys([NEW, OLD])
    assert keys.preferred_key((OLD_ID, NEW_ID)) == NEW_ID
    assert keys.preferred_key((OLD_ID,)) == OLD_ID
    assert keys.preferred_key(()) == CLEAR
    assert EncryptionKeys([None, OLD]).preferred_key((OLD_ID,)) == CLEAR


def test_another_key_takes_over_at_once() -> None:
    keys = using(OLD, NEW)
    before = keys.encrypt(SECRET, b"")
    keys.use(NEW_ID)
    after = keys.encrypt(SECRET, b"")
    assert (keys.is_current(before), keys.is_current(after)) == (False, True)
    assert keys.decrypt(before, b"") == keys.decrypt(after, b"") == SECRET


def test_a_file_of_keys(tmp_path: Path) -> None:
    file = tmp_path / "disk.keys"
    lines = [
        "# newest first",
        base64.b64encode(NEW).decode(),
        "",
        f" {base64.b64encode(OLD).decode()} ",
    ]
    file.write_text("\r\n".join(lines))
    keys = read_keys(str(file))
    assert keys is not None
    assert keys.ids == tuple(sorted((OLD_ID, NEW_ID)))
    assert keys.preferred_key(keys.ids) == NEW_ID
    assert keys.missing(keys.ids) is None
    assert read_keys("") is None


@pytest.mark.parametrize(
    ("content", "why"),
    [
        (b"", "contains no keys"),
        (b"clear\n", "contains no keys"),
        (b"c2hvcnQ=\n", "line 1 is not a base64-encoded 32-byte key"),
        (b"# x\nnot base64!\n", "line 2 is not a base64-encoded 32-byte key"),
        (2 * (base64.b64encode(OLD) + b"\n"), "line 2 is a duplicate of an earlier line"),
        (b"\xff\xfd", "line 1 is not UTF-8"),
        (b"#" * 100_000, "not a valid plain-text key file"),
        (None, "cannot be read: No such file"),
    ],
)
def test_files_that_cannot_be_used(tmp_path: Path, content: bytes | None, why: str) -> None:
    file = tmp_path / "disk.keys"
    if content is not None:
        file.write_bytes(content)
    with pytest.raises(ConfigError, match=why) as caught:
        read_keys(str(file))
    assert str(file) in str(caught.value)
    assert not {"generate", "create", "openssl"} & set(str(caught.value).split())
