"""Tests that checkpoint blocks are compressed and encrypted, and are rejected if they have been modified."""

from __future__ import annotations

import pytest

from zetcd.common.keys.encryption import NO_KEYS, EncryptionKeys
from zetcd.core.checkpoint.blocks import BlockWriter, decode_blocks
from zetcd.errors import CorruptCheckpoint

BLOCKS = [(7, [(b"state", b"")]), (0, [(b"a", b"secret" * 1000), (b"b", b"other")])]
KEYS = EncryptionKeys([b"k" * 32])
KEYS.use(KEYS.ids[0])


def encoded(keys: EncryptionKeys) -> list[bytes]:
    writer = BlockWriter(5, keys)
    return [writer.encode(block) for block in BLOCKS]


@pytest.mark.parametrize("keys", [NO_KEYS, KEYS], ids=["clear", "encrypted"])
def test_blocks_are_compressed_and_read_from_chunks_of_any_size(keys: EncryptionKeys) -> None:
    content = b"".join(encoded(keys))
    assert len(content) < 300
    assert (b"secret" in content) == (keys is NO_KEYS)
    for size in (1, 13, len(content)):
        chunks = [content[at : at + size] for at in range(0, len(content), size)]
        assert list(decode_blocks(chunks, 5, keys)) == BLOCKS


def test_a_flipped_bit_or_a_cut_is_found_in_its_block() -> None:
    first, second = encoded(NO_KEYS)
    for at in range(len(second)):
        flipped = second[:at] + bytes([second[at] ^ 4]) + second[at + 1 :]
        for damaged in (flipped, second[: max(at, 1)]):
            with pytest.raises(CorruptCheckpoint, match=r"block 1\b"):
                list(decode_blocks([first, damaged], 5, NO_KEYS))


def test_an_encrypted_block_has_no_other_place_and_no_unencrypted_substitute() -> None:
    blocks = encoded(KEYS)
    for chunks, index in ((blocks[::-1], 5), (blocks, 6), (encoded(NO_KEYS), 5)):
        with pytest.raises(CorruptCheckpoint, match=r"block 0\b"):
            list(decode_blocks(chunks, index, KEYS))
