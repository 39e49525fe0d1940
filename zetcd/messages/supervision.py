"""Messages between the actors and their supervisor."""

from __future__ import annotations

from zetcd.common.scalars import RequestID
from zetcd.messages.base import Message
from zetcd.messages.roles import ActorRole
from zetcd.messages.state import ActorState


class MetricSample(Message, frozen=True):
    """A single sample of one of the metrics defined in `zetcd.telemetry.metrics.definitions`."""

    name: str
    #: The sample's value. For a histogram, this is the sum of all observations.
    value: float
    #: The label values, in the same order as the labels in the metric's definition.
    labels: tuple[str, ...] = ()
    #: For a histogram, the count in each bucket, with the overflow bucket last. The list is empty for other metric
    #: types.
    counts: tuple[int, ...] = ()


class ActorReport(Message, frozen=True, tag=200):
    """actor → supervisor: a heartbeat sent once per report interval. Missed reports indicate a stuck actor."""

    pid: int
    #: Whether the actor has completed its resync and is operating normally.
    is_ready: bool
    #: The key-value pairs shown by `zetcd status`, sorted by key. They are for display only.
    facts: tuple[tuple[str, str], ...] = ()
    #: The metric samples for /metrics, accumulated since this incarnation started.
    samples: tuple[MetricSample, ...] = ()
    #: The typed state used for automated decisions, or None if the actor currently has no state to report.
    state: ActorState | None = None


class MetricsRequest(Message, frozen=True, tag=240):
    """etcd gateway → supervisor: fetches the metric samples needed to serve a /metrics request."""

    request_id: RequestID


class MetricsResponse(Message, frozen=True, tag=241):
    """supervisor → etcd gateway: returns the latest metric samples for all actors, including process metrics."""

    request_id: RequestID
    #: The combined samples from multiple actors. The same name and labels can therefore appear more than once.
    samples: tuple[MetricSample, ...]
    #: The member's `zetcd.health.Verdict`, encoded as JSON.
    verdict: bytes = b""


class OverviewQuery(Message, frozen=True, tag=237):
    """gateway → supervisor: requests a cluster overview on behalf of a client.

    If ``needs_user`` is set, only the health verdict is returned.
    """

    request_id: RequestID
    since: int = 0
    needs_user: bool = False
    moment: tuple[int, int, int] | None = None  # The `StoreMoment` as of ``since``.
    hides_addresses: bool = False


class OverviewResult(Message, frozen=True, tag=238):
    """supervisor → gateway: the response to `OverviewQuery`."""

    request_id: RequestID
    #: A JSON-encoded `zetcd.health.overview.Overview`.
    overview: str


class ResolveNames(Message, frozen=True, tag=250):
    """raft → supervisor: lists host names to resolve. The request is repeated for as long as the names are needed."""

    names: tuple[str, ...]


class NameResolved(Message, frozen=True, tag=251):
    """supervisor → raft: reports the addresses that a host name most recently resolved to."""

    name: str
    #: The resolved addresses. The list is empty if the name has no addresses or no name server responded.
    addresses: tuple[str, ...]


class Shutdown(Message, frozen=True, tag=201):
    """supervisor → actor: instructs the actor to finish any work it has accepted and then exit with code 0."""

    drain_seconds: float = 1.0


class Drained(Message, frozen=True, tag=202):
    """actor → supervisor: reports that the actor has finished all outstanding work."""


class ActorGone(Message, frozen=True, tag=203):
    """supervisor → actors: reports that a neighbour has died. The neighbour will send `Hello` when it restarts.

    It usually arrives before that `Hello`, but not always.
    """

    role: ActorRole
    instance: int
    incarnation: int
