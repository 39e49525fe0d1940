"""Decrypts log and archive entries for the applier, and decides which entries need encryption."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from zetcd.common.keys.encryption import LOG, MARK, NO_KEYS, EncryptionKeys
from zetcd.messages.auth import AuthEnableRequest
from zetcd.messages.codec import INVALID_INPUT, decoder_of
from zetcd.messages.node import Proposal, ProposalBatch
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.messages.standby import ReplayRequest

_BATCH_DECODER: Final = decoder_of(ProposalBatch)


def has_secret(request: Proposal) -> bool:
    """Return whether a request of the node itself must be encrypted. Clients' requests always are."""
    return type(request) in (AuthEnableRequest, ReplayRequest)


def exposes_secrets(entry: LogEntry) -> bool:
    """Return whether an unencrypted entry holds anything that a member with a key would have encrypted."""
    if entry.type != EntryType.NORMAL or not entry.data:
        return False
    try:
        batch = _BATCH_DECODER.decode(entry.data)
    except INVALID_INPUT:
        return True
    return any(not batch.is_internal or has_secret(each) for each in batch.requests)


def decrypt_entries(entries: Sequence[LogEntry], keys: EncryptionKeys | None) -> Sequence[LogEntry]:
    """Return the decrypted entries. ``keys`` is None if there are no encryption keys.

    Raises:
        MissingEncryptionKey: an entry was encrypted with a key that is not available.
        DamagedCiphertext: an entry's ciphertext has been altered.
    """
    if not any(entry.data[:1] == MARK for entry in entries):
        return entries
    decrypt = (keys or NO_KEYS).decrypt
    return [replace(entry, data=decrypt(entry.data, LOG)) for entry in entries]
