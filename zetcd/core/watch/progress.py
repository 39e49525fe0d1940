"""Sends progress notifications, both periodically for each watcher and on request from a client.

Progress notifications go through the same ordered queue as events, and are sent only after all events up to their
revision. This guarantees that a notification is never followed by an event at or below its revision (etcd issues 15220
and 20221).
"""

from __future__ import annotations

from heapq import heapify, heappop, heappush
from typing import TYPE_CHECKING, Final

from zetcd.core.watch.stream import is_complete_at
from zetcd.core.watch.watcher import Watcher, WatcherState
from zetcd.messages.watch import WatchResponse

if TYPE_CHECKING:
    from zetcd.core.watch.hub import Hub

#: Maximum number of timers processed per event loop iteration.
TIMERS_PER_ITERATION_MAX: Final = 1000
#: Maximum jitter, as a fraction of the interval. It prevents watchers that were created together from all being
#: notified at once.
JITTER: Final = 0.1
#: The minimum interval, in seconds. As in etcd, shorter intervals are clamped to this value.
INTERVAL_MIN: Final = 0.1
#: The watch id used in notifications that apply to an entire stream.
WHOLE_STREAM: Final = -1


def set_timer(hub: Hub, watcher: Watcher, now: float) -> None:
    """Schedule the watcher's next progress notification."""
    interval = max(hub.options.progress_interval, INTERVAL_MIN)
    due = now + interval * (1 + JITTER * hub.rng.random())
    hub.timer_serial += 1
    heappush(hub.progress_timers, (due, hub.timer_serial, watcher))
    # Purge the timers of removed watchers. Otherwise they would pile up when watchers are repeatedly created and
    # canceled.
    if len(hub.progress_timers) > 2 * hub.progress_watchers_count + TIMERS_PER_ITERATION_MAX:
        hub.progress_timers = [timer for timer in hub.progress_timers if timer[2].is_in_stream]
        heapify(hub.progress_timers)


def notify(hub: Hub, now: float) -> None:
    """Send the progress notifications that are due or have been requested."""
    for _ in range(TIMERS_PER_ITERATION_MAX):
        if not hub.progress_timers or hub.progress_timers[0][0] > now:
            break
        watcher = heappop(hub.progress_timers)[2]
        if watcher.is_in_stream:
            _tick(hub, watcher)
            set_timer(hub, watcher, now)
    requests, hub.progress_requests = hub.progress_requests, {}
    for stream in requests:
        if hub.revision < stream.revision:
            # The stream has already reported a revision that the hub has not reached, so wait for more batches.
            hub.progress_requests[stream] = None
        # Drop progress requests that cannot be served right now for any other reason. The client will retry.
        elif stream.can_send_events() and stream.is_complete_at(hub.revision):
            response = WatchResponse(hub.header(hub.revision), 0, WHOLE_STREAM)
            stream.respond(response, hub.options.delivery_bytes_max)


def _tick(hub: Hub, watcher: Watcher) -> None:
    """Send a progress notification to a watcher, unless it has received events since the last tick."""
    had_events, watcher.had_events = watcher.had_events, False
    if had_events or watcher.state is not WatcherState.SYNCED:
        return
    if hub.revision < watcher.stream.revision:
        return
    if watcher.stream.can_send_events() and is_complete_at(watcher, hub.revision):
        response = WatchResponse(hub.header(hub.revision), 0, watcher.watch_id)
        watcher.stream.respond(response, hub.options.delivery_bytes_max)
