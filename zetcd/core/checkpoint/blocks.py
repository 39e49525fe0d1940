"""Encodes and decodes the blocks of a format 2 checkpoint. This module performs no file I/O.

    length (4 bytes) | CRC32C of the body (4) | CRC32C of these 8 bytes (4) | body

A block's body contains rows from a single table, encoded as MessagePack, compressed with zstd and then encrypted.
Encryption binds the block to the checkpoint's index and to its position in the file, so a block that is moved elsewhere
fails to decrypt.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator
from typing import Final

import google_crc32c
import msgspec
import zstandard

from zetcd.common.keys.encryption import EncryptionKeys, key_of
from zetcd.common.scalars import Index
from zetcd.common.zstd import compress, raise_if_out_of_memory
from zetcd.errors import CorruptCheckpoint, DamagedCiphertext

_FIELDS: Final = struct.Struct(">II")
_HEAD: Final = struct.Struct(">8sI")
_BLOCK_ID: Final = struct.Struct(">10sQQ")
#: The zstd compression level. Level 3 takes 50% longer and reduces the size by only a few percent.
_LEVEL: Final = 1

#: A table number and a batch of key-value pairs from that table.
Block = tuple[int, list[tuple[bytes, bytes]]]

_DECODER: Final = msgspec.msgpack.Decoder(Block)


class BlockWriter:
    """Encodes the blocks of one checkpoint sequentially."""

    def __init__(self, index: Index, keys: EncryptionKeys) -> None:
        """Create a writer that encrypts blocks with the current key in ``keys``."""
        self._index = index
        self._keys = keys
        self._count = 0
        self._compressor = zstandard.ZstdCompressor(level=_LEVEL)

    def encode(self, block: Block) -> bytes:
        """Encode the next block and return the bytes to append to the file."""
        compressed = compress(self._compressor, msgspec.msgpack.encode(block))
        body = self._keys.encrypt(compressed, _block_id(self._index, self._count))
        self._count += 1
        fields = _FIELDS.pack(len(body), google_crc32c.value(body))
        return _HEAD.pack(fields, google_crc32c.value(fields)) + body


def decode_blocks(chunks: Iterable[bytes], index: Index, keys: EncryptionKeys) -> Iterator[Block]:
    """Decode and yield the blocks in ``chunks``, decrypting them with the current key in ``keys``.

    Raises:
        CorruptCheckpoint: a block is damaged.
    """
    decompressor = zstandard.ZstdDecompressor()
    for number, body in enumerate(_bodies(chunks)):
        try:
            if key_of(body) != keys.current:
                raise CorruptCheckpoint(
                    f"block {number} is encrypted with a different key than the rest of the checkpoint"
                )
            compressed = keys.decrypt(body, _block_id(index, number))
            block = _DECODER.decode(decompressor.decompress(compressed))
        except (DamagedCiphertext, zstandard.ZstdError, msgspec.DecodeError) as error:
            raise_if_out_of_memory(error)
            raise CorruptCheckpoint(f"cannot decode block {number}: {error}") from None
        yield block


def _bodies(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the body of each block after verifying its checksum."""
    held = bytearray()
    number = 0
    for chunk in chunks:
        held += chunk
        while len(held) >= _HEAD.size:
            fields, crc = _HEAD.unpack_from(held)
            # Verify the header first, because a corrupt length field could cause the whole file to be buffered.
            if google_crc32c.value(fields) != crc:
                raise CorruptCheckpoint(f"header checksum mismatch in block {number}")
            length, crc = _FIELDS.unpack(fields)
            end = _HEAD.size + length
            if len(held) < end:
                break
            body = bytes(memoryview(held)[_HEAD.size : end])
            del held[:end]
            if google_crc32c.value(body) != crc:
                raise CorruptCheckpoint(f"checksum mismatch in block {number}")
            yield body
            number += 1
    if held:
        raise CorruptCheckpoint(f"block {number} is truncated")


def _block_id(index: Index, number: int) -> bytes:
    return _BLOCK_ID.pack(b"checkpoint", index, number)
