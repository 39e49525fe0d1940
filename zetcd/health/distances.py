"""Uses health reports to measure the round-trip time and clock offset between this member and each peer.

As in NTP, each report includes the sender's current time. It also echoes the latest timestamp from each recipient, plus
the time elapsed since that timestamp arrived. Round-trip times are measured using only monotonic clocks, and network
delay is never mistaken for clock skew.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Container
from typing import Final

from zetcd.common.scalars import NodeID
from zetcd.messages.health import Distance, ReportTimes

#: The reported round-trip time is the minimum of this many samples, to filter out brief load spikes.
_SAMPLES: Final = 8
#: Reports that arrive less than this far apart were delayed in the same queue, so they count as a single sample.
_SPACING_MS: Final = 250


class _PeerSamples:
    """The measurements for one peer."""

    def __init__(self) -> None:
        #: The monotonic time in the peer's last report, minus the local monotonic time when it arrived.
        self.shift_ms = 0
        self.round_trips: deque[int] = deque(maxlen=_SAMPLES)
        self.sampled_ms = 0
        self.clock_ahead_ms = 0


class PeerTimings:
    """Tracks the round-trip time and clock offset of each peer.

    In all methods, ``now`` is the monotonic time and ``wall`` is the Unix time in seconds.
    """

    def __init__(self, node_id: NodeID) -> None:
        self._node_id = node_id
        self._members: dict[NodeID, _PeerSamples] = {}

    def times(self, now: float, wall: float) -> ReportTimes:
        """Return the timestamps to include in an outgoing report."""
        now_ms = round(now * 1000)
        echoes = tuple((member, now_ms + each.shift_ms) for member, each in self._members.items())
        return ReportTimes(now_ms, round(wall * 1000), echoes)

    def received(self, sender: NodeID, times: ReportTimes, now: float, wall: float) -> int | None:
        """Record the timestamps in another member's report. Return the round trip in milliseconds, if it shows one."""
        now_ms = round(now * 1000)
        member = self._members.setdefault(sender, _PeerSamples())
        member.shift_ms = times.monotonic_ms - now_ms
        echo = dict(times.echoes).get(self._node_id)
        if echo is None:
            return None
        round_trip = max(0, now_ms - echo)
        if not member.round_trips or now_ms >= member.sampled_ms + _SPACING_MS:
            member.round_trips.append(round_trip)
            member.sampled_ms = now_ms
        # The report's one-way delay is unknown, but it cannot exceed the round-trip time.
        least = times.wall_ms - round(wall * 1000)
        member.clock_ahead_ms = max(least, min(0, least + round_trip))
        return round_trip

    def retain(self, members: Container[NodeID]) -> None:
        """Discard the measurements for all members except the given ones."""
        self._members = {key: each for key, each in self._members.items() if key in members}

    def measurements(self) -> tuple[Distance, ...]:
        """Return the measurements for each member that has responded to a report."""
        return tuple(
            Distance(
                member,
                max(1, min(each.round_trips)) if len(each.round_trips) == _SAMPLES else 0,
                each.clock_ahead_ms,
            )
            for member, each in sorted(self._members.items())
            if each.round_trips
        )
