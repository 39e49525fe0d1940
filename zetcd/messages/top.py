"""Defines the messages for the ``top`` request and the traffic statistics that gateways collect for it."""

from __future__ import annotations

from zetcd.messages.base import Message
from zetcd.messages.kv import ResponseHeader


class TopRequest(Message, frozen=True, tag=56):
    """Gets cluster usage by client over the past minute. This request does not require a leader."""


class TopResponse(Message, frozen=True, tag=83):
    """The response to `TopRequest`."""

    header: ResponseHeader
    #: A JSON-encoded `zetcd.health.top.Top`.
    top: str


class Usage(Message, frozen=True):
    """Traffic statistics for a group of clients over the past minute, along with their current watcher count."""

    calls: float = 0.0
    #: The number of bytes received in requests.
    received_bytes: float = 0.0
    #: The number of bytes sent in responses and events.
    sent_bytes: float = 0.0
    watchers: float = 0.0
    #: The total size of the events queued in the gateway for these clients.
    backlog_bytes: float = 0.0
    #: The maximum lag, in revisions, of any watch stream whose client has stopped reading.
    revisions_behind: int = 0
    #: Whether the statistics are estimates based on sampling.
    is_estimated: bool = False
    #: The calls that ask for a change, and all others.
    writes: float = 0.0
    reads: float = 0.0


class Flow(Message, frozen=True):
    """Usage statistics for one combination of user, client address and key prefix."""

    #: The user name. It is empty if the user is unknown, and None if several users were aggregated to save space.
    user: str | None
    address: str | None
    prefix: bytes
    usage: Usage


class WriteSpan(Message, frozen=True):
    """The writes that a gateway accepted during a time span. The ``flows`` count only received bytes."""

    #: The number of seconds since this time span ended.
    age_seconds: float
    #: Approximately how long clients were writing during the span.
    seconds: float
    flows: tuple[Flow, ...]


class StorePressure(Message, frozen=True):
    """Describes a store that has triggered a health warning because it is full, nearly full or filling quickly."""

    store_bytes: int
    #: Whether the NOSPACE alarm is active.
    is_full: bool


class GatewayTraffic(Message, frozen=True, tag=187):
    """gateway → supervisor: the response to `TrafficQuery`."""

    #: The length of time covered by the flow statistics.
    seconds: float
    flows: tuple[Flow, ...] = ()
    #: The write activity since the gateway started.
    writes: tuple[WriteSpan, ...] = ()


class TrafficQuery(Message, frozen=True, tag=186):
    """supervisor → gateway: requests traffic statistics. It is repeated while any member is serving ``top``."""

    flows_max: int


class MemberTraffic(Message, frozen=True):
    """A member's traffic statistics, or the reason why they are unavailable."""

    name: str
    gateways: tuple[GatewayTraffic, ...] = ()
    #: The names of the gateways that did not respond.
    silent_gateways: tuple[str, ...] = ()


class TopQuery(Message, frozen=True, tag=188):
    """gateway → supervisor: requests ``top`` statistics on behalf of a client."""


class TopResult(Message, frozen=True, tag=189):
    """supervisor → gateway: a single response to all of the gateway's pending `TopQuery` messages."""

    members: tuple[MemberTraffic, ...]
    #: The store that is running out of space, or None if all stores have enough space.
    pressure: StorePressure | None = None
