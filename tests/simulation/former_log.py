"""Simulates the log of a cluster upgraded from 0.2.0, in which members initially publish that version.

A member that replays this log passes through states in which the cluster does not support fences. All members run the
current code throughout. To run the code of an actual release, see `released_node`.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from zetcd.messages.cluster import PublishRequest
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.node import ProposalBatch, Propose

_BATCH: Final = decoder_of(ProposalBatch)


def as_of_0_2(message: Propose) -> Propose:
    """Rewrite a proposal from the apply actor so that it publishes the log version of release 0.2.0."""
    batch = _BATCH.decode(message.data)
    requests = tuple(
        replace(each, log_version=2, is_asking=False) if type(each) is PublishRequest else each
        for each in batch.requests
    )
    return replace(message, data=encode(replace(batch, requests=requests)))
