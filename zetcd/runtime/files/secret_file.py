"""A temporary file that is encrypted with an in-memory key, so that no other process can read it."""

from __future__ import annotations

import os
from typing import Final

from zetcd.runtime.files.durable import File
from zetcd.runtime.files.spill_file import SpillFile

_BLOCK_BYTES: Final = 16
_KEY_BYTES: Final = 32


class SecretFile:
    """A newly created encrypted file. Only ranges that have already been written may be read.

    Each file offset maps to a fixed position in a single AES-256-CTR keystream, so the file can be written in any
    order. The contents are not authenticated.
    """

    def __init__(self, file: File | SpillFile) -> None:
        """Wrap ``file`` and take ownership of it. The file must be empty."""
        self._file = file
        self._key = os.urandom(_KEY_BYTES)

    def _crypt(self, content: bytes, offset: int) -> bytes:
        # Import lazily so that the cryptography package is loaded only on members that use encryption keys.
        from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes  # noqa: PLC0415

        block, skipped = divmod(offset, _BLOCK_BYTES)
        mode = modes.CTR(block.to_bytes(_BLOCK_BYTES, "big"))
        stream = Cipher(algorithms.AES(self._key), mode).encryptor()
        stream.update(bytes(skipped))
        return stream.update(content)

    def pwrite(self, content: bytes, offset: int) -> None:
        self._file.pwrite(self._crypt(content, offset), offset)

    def pread(self, size: int, offset: int) -> bytes:
        return self._crypt(self._file.pread(size, offset), offset)

    def close(self) -> None:
        self._file.close()
