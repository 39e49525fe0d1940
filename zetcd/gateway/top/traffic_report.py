"""Incrementally builds a traffic report for the supervisor from a gateway's samples and watchers."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from typing import Final

from zetcd.gateway.gateway import ProtocolGateway
from zetcd.gateway.watches.session import WatchSession
from zetcd.health.top.flows import Source, add, merge_flows, prefix_of, sum_by_key
from zetcd.messages.top import Flow, GatewayTraffic, Usage

#: Approximate number of watchers to sample. If there are more watchers than this, each sample represents several.
WATCHERS_VISITED: Final = 1_000
#: Work budget per slice. Skipping a session costs 1, while visiting a watcher or stream costs more.
_SLICE_WORK: Final = 5_000
_VISIT_WORK: Final = 20
#: Maximum number of traffic flows to accumulate before they are merged.
_FLOWS_MAX: Final = 1_000


def report_of(
    gateway: ProtocolGateway, flows_max: int, now: float
) -> Iterator[GatewayTraffic | None]:
    """Build the traffic report incrementally, yielding None after each step and the finished report at the end."""
    service, traffic = gateway.service, gateway.service.traffic
    traffic.advance(now, has_users=service.identity.is_enabled)
    seconds = now - traffic.periods[0][0]
    writes = traffic.writes(now)
    table: dict[Source, Usage] = {}
    for _, period in list(traffic.periods):
        for source, usage in period.items():
            add(table, source, usage)
        table = merge_flows(table, _FLOWS_MAX)
        yield None
    for found in _watchers(gateway):
        for source, usage in found:
            add(table, source, usage)
        table = merge_flows(table, _FLOWS_MAX)
        yield None
    table = merge_flows(table, flows_max)
    # A certificate can identify a user that does not exist, and limits cannot be set on such a user.
    names = {user for user, _, _ in table if user}
    unknown = {each for each in names if (service.identity.look_up(each) or (0, None))[1] is None}
    table = sum_by_key(
        (("" if user in unknown else user, address, prefix), usage)
        for (user, address, prefix), usage in table.items()
    )
    flows = tuple([Flow(*source, usage) for source, usage in table.items()])
    yield GatewayTraffic(seconds, flows, writes)


def _watchers(gateway: ProtocolGateway) -> Iterator[list[tuple[Source, Usage]]]:
    """Yield watcher usage in batches, using sampling for the sessions that have few watchers and no backlog."""
    step = gateway.watches.watchers_count // WATCHERS_VISITED + 1
    found: list[tuple[Source, Usage]] = []
    work = passed = 0
    for session in gateway.watches.sessions():
        count, work = session.watchers_count, work + 1
        stands_for = count
        if count < step and not session.backlog_bytes():
            passed += count
            stands_for, passed = step * (passed // step), passed % step
        if stands_for:
            visited = max(1, count // step)
            found += _sample_session(gateway, session, visited, stands_for)
            work += visited * _VISIT_WORK
        if work >= _SLICE_WORK:
            yield found
            found, work = [], 0
    yield found


def _sample_session(
    gateway: ProtocolGateway, session: WatchSession, visited: int, stands_for: int
) -> list[tuple[Source, Usage]]:
    """Sample a session's first few watchers, and divide the session's watcher count and backlog among them."""
    streams = islice(session.streams.values(), WATCHERS_VISITED)
    watchers = list(islice(((s, w) for s in streams for w in s.watchers.values()), visited))
    address = gateway.service.traffic.address_of(session.call, session.credentials)
    backlog_bytes, revision = session.backlog_bytes(), gateway.service.header().revision
    found: list[tuple[Source, Usage]] = []
    for stream, watcher in watchers:
        is_stalled = stream.credit_messages <= 0 or stream.credit_bytes <= 0
        usage = Usage(
            watchers=stands_for / len(watchers),
            backlog_bytes=backlog_bytes / len(watchers),
            revisions_behind=max(0, revision - stream.revision) if is_stalled else 0,
            is_estimated=stands_for != len(watchers),
        )
        found.append(((watcher.caller.user, address, prefix_of(watcher.request.key)), usage))
    return found
