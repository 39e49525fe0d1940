"""Builds lease queries for the leader, and decodes the responses."""

from __future__ import annotations

from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.lease import (
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
)
from zetcd.messages.node import ActorRole, LeaderInfo, LeaderQuery, LeaderResponse, Origin, Role

ORIGIN = Origin(3, ActorRole.GATEWAY, 0, 1)
LEADER = LeaderInfo(1, 1, Role.LEADER)
_BODY = decoder_of(tuple[LeaseKeepAliveResponse | LeaseTimeToLiveResponse, ...])


def query(
    *questions: LeaseKeepAliveRequest | LeaseTimeToLiveRequest, read_index: int = 0, term: int = 1
) -> LeaderQuery:
    return LeaderQuery(ORIGIN, 5, encode(questions), read_index, term)


def answers_of(
    answers: tuple[LeaderResponse, ...],
) -> list[LeaseKeepAliveResponse | LeaseTimeToLiveResponse]:
    return [response for answer in answers for response in _BODY.decode(answer.body)]
