"""Tests that generated key files can be read back, and that unusable ones produce actionable errors."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest
import zmq

from zetcd.common.keys.curve import KeyPair, UnusableKeys, read_pair, read_public, write_keys

KEY = "Yne@$w-vo<fVvi]a<NY6T1ed:M$fCG*[IaLV{hID"


def made(directory: Path, name: str) -> KeyPair:
    secret, public = write_keys(directory, name)
    pair = read_pair(str(secret))
    assert read_public(str(public)) == {pair.public: name}
    return pair


def test_only_the_owner_reads_a_secret_key_whatever_the_mask(tmp_path: Path) -> None:
    before = os.umask(0)
    try:
        secret, public = write_keys(tmp_path, "alice")
    finally:
        os.umask(before)
    assert (secret.stat().st_mode & 0o777, public.stat().st_mode & 0o777) == (0o600, 0o644)


def test_nothing_shows_a_secret_key(tmp_path: Path) -> None:
    pair = made(tmp_path, "alice")
    secret = pair.secret.decode()
    assert secret in (tmp_path / "alice.key").read_text()
    assert secret not in (tmp_path / "alice.pub").read_text()
    assert secret not in repr(pair)
    assert repr(pair.secret) not in repr(pair)
    for damaged in (f"curve-secret {secret}! alice", f"curve-secret: {secret}", secret):
        file = tmp_path / "damaged"
        file.write_text(damaged)
        for read in (read_pair, read_public):
            with pytest.raises(UnusableKeys) as caught:
                read(str(file))
            assert secret not in str(caught.value)


def test_public_keys_are_joined_and_one_user_may_have_several(tmp_path: Path) -> None:
    names = ("alice", "alice", "Bob Miller", "")
    pairs = [KeyPair.new(name) for name in names]
    lines = [f"  curve-public {pair.public.decode()}  {pair.name}" for pair in pairs]
    file = tmp_path / "clients"
    file.write_text("\n\n".join(["# Who may connect", *lines, f"#curve-public {KEY} mallory"]))
    assert read_public(str(file)) == {pair.public: pair.name for pair in pairs}


def test_nothing_is_overwritten(tmp_path: Path) -> None:
    pair = made(tmp_path, "alice")
    with pytest.raises(UnusableKeys, match=r"alice\.key: already exists; .*--dir"):
        write_keys(tmp_path, "alice")
    assert read_pair(str(tmp_path / "alice.key")) == pair


def test_a_directory_that_is_not_there(tmp_path: Path) -> None:
    with pytest.raises(UnusableKeys, match=r"written: No such .*directory"):
        write_keys(tmp_path / "none", "alice")


@pytest.mark.parametrize("name", ["", " ", "..", "a/b", "a\nb", " alice"])
def test_names_that_no_file_can_have(tmp_path: Path, name: str) -> None:
    with pytest.raises(UnusableKeys, match="not a valid file name"):
        write_keys(tmp_path, name)
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        (b"", "contains no keys; specify the .key file"),
        (f"curve-public {KEY} alice".encode(), "contains only public keys; specify the .key file"),
        (
            f"curve-secret {KEY} a\ncurve-secret {KEY} b".encode(),
            "contains 2 secret keys; remove all but one",
        ),
        (
            f"curve-secret {KEY[:-1]} a".encode(),
            'line 1 is not of the form "curve-public KEY NAME"',
        ),
        (f"\ncurve-secret {KEY[:-1]}~ a".encode(), "line 2 is not"),
        (f"curve-secret {'#' * 40} a".encode(), "line 1 is not"),
        (
            b"-----BEGIN PRIVATE KEY-----\n",
            "TLS certificates or keys, which are meant for https:// endpoints",
        ),
        (b"\xff\x00\x01", "line 1 is not UTF-8"),
        (f"curve-secret {KEY} é".encode("latin-1"), "line 1 is not"),
    ],
)
def test_files_that_hold_no_secret_key(tmp_path: Path, content: bytes, reason: str) -> None:
    file = tmp_path / "keys"
    file.write_bytes(content)
    with pytest.raises(UnusableKeys) as caught:
        read_pair(str(file))
    assert str(caught.value).startswith(f"{file}: ")
    assert reason in str(caught.value)


def test_a_secret_key_among_public_ones(tmp_path: Path) -> None:
    secret, _ = write_keys(tmp_path, "alice")
    with pytest.raises(UnusableKeys, match=r"alice\.key: line 2 .*secret key.*\.pub"):
        read_public(str(secret))


def test_a_key_that_two_users_claim(tmp_path: Path) -> None:
    file = tmp_path / "clients"
    file.write_text(f"curve-public {KEY} alice\ncurve-public {KEY} bob\n")
    with pytest.raises(UnusableKeys, match=r"bob.* line 2 .*alice"):
        read_public(str(file))


def test_files_that_cannot_be_read(tmp_path: Path) -> None:
    for path, mend in (
        (str(tmp_path / "none"), "correct the path or create the file"),
        (str(tmp_path), "specify a file rather than a directory"),
        ("a\0b", "specify a different one"),
    ):
        with pytest.raises(UnusableKeys, match="cannot be read: ") as caught:
            read_pair(path)
        assert caught.value.path == path
        assert caught.value.mend.endswith(mend)


def test_a_zeromq_without_encryption_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    _, public = write_keys(tmp_path, "alice")
    monkeypatch.setattr(zmq, "has", lambda capability: capability != "curve")
    with pytest.raises(UnusableKeys, match=r"bob: cannot be used .* without encryption"):
        write_keys(tmp_path, "bob")
    with pytest.raises(UnusableKeys, match=r"alice\.pub: cannot be used .* without encryption"):
        read_public(str(public))


@pytest.mark.slow
def test_the_command_makes_keys(tmp_path: Path) -> None:
    command = [sys.executable, "-m", "zetcd", "keys", "--dir", str(tmp_path), "node1", "alice"]
    done = subprocess.run(command, check=True, capture_output=True, text=True)
    assert [line.split()[0] for line in done.stdout.splitlines()] == [
        str(tmp_path / name) for name in ("node1.key", "node1.pub", "alice.key", "alice.pub")
    ]
    again = subprocess.run(command, check=False, capture_output=True, text=True)
    assert (again.returncode, "node1.key: already exists" in again.stderr) == (1, True)
