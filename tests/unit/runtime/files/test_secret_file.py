"""Tests for an encrypted file that can be read only by the process that wrote it."""

from __future__ import annotations

from tests.doubles.files import MemoryFileSystem
from zetcd.runtime.files.secret_file import SecretFile


def test_parts_come_back_at_any_offset_and_the_disk_has_none_of_them() -> None:
    files = MemoryFileSystem()
    files.make_directory("/d")
    plain = files.open("/d/f", is_new=True)
    secret = SecretFile(plain)
    content = b"a secret of some length, " * 10
    secret.pwrite(content[100:], 100)
    secret.pwrite(content[:100], 0)
    for offset in (0, 1, 15, 16, 17, 99, 100, 249):
        assert secret.pread(20, offset) == content[offset : offset + 20]
    assert b"secret" not in plain.pread(len(content), 0)
