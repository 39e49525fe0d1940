"""Recognises log entries that only a later version of zetcd can execute."""

from __future__ import annotations

from typing import Final

import msgspec

import zetcd
from zetcd.errors import UnknownEntry
from zetcd.messages.codec import DECODE_ERRORS, TAGS, decoder_of
from zetcd.messages.node import ProposalBatch, Requirement
from zetcd.messages.raft import LogEntry
from zetcd.version import LOG_VERSION

_FIELDS: Final = decoder_of(list[msgspec.Raw])
_REQUESTS: Final = decoder_of(list[list[msgspec.Raw]])
_REQUIREMENT: Final[msgspec.msgpack.Decoder[Requirement | None]] = msgspec.msgpack.Decoder(
    Requirement | None
)
_TAG: Final = decoder_of(int)
_NEEDS_AT: Final = ProposalBatch.__struct_fields__.index("needs")
_REQUESTS_AT: Final = ProposalBatch.__struct_fields__.index("requests")


def check_requirement(entry: LogEntry, needs: Requirement | None) -> None:
    """Raise `UnknownEntry` if ``entry`` needs a later version than this one."""
    if needs is not None and needs.log_version > LOG_VERSION:
        raise _unknown(entry, f"zetcd {needs.release} or later")


def check_undecodable(entry: LogEntry) -> None:
    """Raise `UnknownEntry` if a batch that does not decode is that of a later version, and not damaged."""
    try:
        fields = _FIELDS.decode(entry.data)
        if len(fields) > _NEEDS_AT:
            check_requirement(entry, _REQUIREMENT.decode(fields[_NEEDS_AT]))
        tags = [_TAG.decode(each[0]) for each in _REQUESTS.decode(fields[_REQUESTS_AT])]
    except (*DECODE_ERRORS, IndexError):
        return
    for tag in tags:
        if tag not in TAGS:
            raise _unknown(entry, f"a later version for its request of type {tag}")


def _unknown(entry: LogEntry, wanted: str) -> UnknownEntry:
    return UnknownEntry(
        f"entry {entry.index} needs {wanted}, and this is zetcd {zetcd.__version__}. "
        "Upgrade this member and start it again; its data is intact"
    )
