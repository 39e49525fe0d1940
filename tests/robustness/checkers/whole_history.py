"""Reads the store's history, and applies the checkers that every recorded workload must satisfy."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator

from tests.robustness.changes import Changes, Timeline
from tests.robustness.checkers.durability import origins_of
from tests.robustness.checkers.lease_guarantees import check_leases
from tests.robustness.checkers.linearizability import check_linearizability
from tests.robustness.checkers.ownership import check_ownership
from tests.robustness.checkers.watch_guarantees import check_is_complete, check_options, check_watch
from tests.robustness.history import PREFIX, History, WatchHistory, WatchRecord
from tests.waiting import PATIENCE_SECONDS
from zetcd.backup.mark import current_position
from zetcd.client import Client
from zetcd.common.scalars import Revision


def watch_to_the_end(client: Client, start: Revision = 1, watched: bytes = b"") -> WatchHistory:
    """Read the history of the workload's keys from a primary or a standby, by watching the prefix ``watched``."""
    history = WatchHistory("watch of everything", PREFIX, start)
    last, _ = current_position(client)
    with client.watch_prefix(watched, start_revision=start) as watch:
        while history.revision < last:
            response = watch.next(timeout=PATIENCE_SECONDS)
            assert response is not None, f"a watch of everything stands at {history.revision}"
            events = tuple(each for each in response.events if each.kv.key.startswith(PREFIX))
            history.records.append(WatchRecord(0.0, response.header.revision, events))
    return history


def check_history(
    history: History,
    timeline: Timeline,
    lease_periods: Iterable[tuple[float, float]] = (),
    changes_for: Callable[[WatchHistory], Changes] | None = None,
) -> Iterator[tuple[str, Iterable[str]]]:
    """Yield the name of each checker, with the violations that it finds.

    A disaster ends all leases and replaces part of the history. In that case, pass the periods within which leases
    must survive, and a function that returns the history that a watch has followed.
    """
    origins, changes, seen = origins_of(timeline), timeline.changes, history.first_seen()
    yield "linearizability", check_linearizability(timeline)
    yield "durability", origins.violations
    yield "ownership", check_ownership(timeline, origins)
    if not lease_periods:
        yield "leases", check_leases(timeline, origins, seen)
    for start, end in lease_periods:
        calls = [e for e in timeline.operations if start < e.invoked and e.returned < end]
        earlier = {revision: at for revision, at in seen.items() if at < end}
        yield "leases", check_leases(Timeline(calls, changes), origins, earlier)
    last = max((each.revision for each in timeline.operations if each.is_mutation), default=0)
    for watch in history.watches:
        yield "watch", check_watch(watch, changes_for(watch) if changes_for else changes)
        yield "watch", check_is_complete(watch, last)
    short = history.short_watches
    yield "watch", (text for each in short for text in check_watch(each, changes))
    yield "watch", (text for each in short for text in check_options(each, timeline))


def assert_no_violation(found: Iterable[tuple[str, Iterable[str]]], excused: str = "") -> None:
    """Fail with the first violations that `check_history` has found, except those that end with ``excused``."""
    violations = [
        f"{name}: {text[:1000]}"
        for name, texts in found
        for text in texts
        if not (excused and text.endswith(excused))
    ]
    assert not violations, "\n".join(violations[:8])
