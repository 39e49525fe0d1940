"""Network faults (rows 5 and 7 of the fault table).

These include full, one-way, bridged and flapping partitions, as well as slow and lossy links.
"""

from __future__ import annotations

import time
from collections.abc import Iterable
from typing import Final

from tests.rig.proxy import Link
from tests.robustness.faults.fault import Fault, Stage

#: The duration of a partition in seconds, long enough to span several election timeouts.
_CUT_SECONDS: Final = 5.0
#: The number of flaps, and the interval between them in seconds.
_FLAPS: Final = 20
_FLAP_SECONDS: Final = 0.2
#: How long the network remains degraded, in seconds.
_BAD_SECONDS: Final = 6.0
#: The maximum number of elections after a partition heals. Pre-vote prevents rejoining members from disrupting the
#: cluster.
_ELECTIONS_MAX: Final = 2


class _NetworkFault(Fault):
    """Base class for network faults. Members communicate through proxies, whose links can be healed instantly."""

    is_proxied = True

    def heal(self, stage: Stage) -> None:
        stage.strikes = self.proxies.hurt
        passed = sum(link.passed for link in self.proxies.links())
        stage.note(f"{stage.strikes} messages hurt, {passed} passed")
        self.proxies.mend()


class Partition(_NetworkFault):
    """Partitions the network and then heals it."""

    row = 5

    def __init__(self, shape: str) -> None:
        """Configure the shape of the partition.

        The options are ``leader alone``, ``leader is not heard``, ``leader hears nothing`` and ``bridge``.
        """
        self.shape = shape
        self.name = f"partition: {shape}"
        self._term = 0

    def inject(self, stage: Stage) -> None:
        leader = stage.cluster.leader()
        followers = [node.name for node in stage.cluster.followers()]
        for link in self._links(leader.name, followers):
            link.is_cut = True
        began = time.monotonic()
        if self.shape == "leader alone":
            resumed = stage.wait_writes(1, "at the majority")
            stage.note(f"majority writes after {resumed:.2f} s")
            stage.hold(1.0)
            is_refused = leader.attempt(lambda client: client.get(b"health"), 1.0) is None
            stage.expect(is_refused, "a member without a majority answered a linearizable read")
        stage.hold(max(0.0, _CUT_SECONDS - (time.monotonic() - began)))
        self._term = stage.cluster.highest_term()

    def heal(self, stage: Stage) -> None:
        super().heal(stage)
        stage.hold(2.0)
        elections = stage.cluster.highest_term() - self._term
        stage.note(f"{elections} elections after the cut")
        stage.expect(elections <= _ELECTIONS_MAX, f"{elections} elections after the cut had healed")

    def _links(self, leader: str, followers: list[str]) -> Iterable[Link]:
        if self.shape == "leader alone":
            return self.proxies.around(leader)
        if self.shape == "leader is not heard":
            return [self.proxies.link(leader, each) for each in followers]
        if self.shape == "leader hears nothing":
            return [self.proxies.link(each, leader) for each in followers]
        assert self.shape == "bridge", self.shape
        # Cut only the link between the leader and one follower. The other follower can still reach both of them.
        return self.proxies.both(leader, followers[1])


class Flapping(_NetworkFault):
    """Repeatedly cuts and restores the leader's network links."""

    row = 5
    name = f"partition: leader flaps {_FLAPS} x {_FLAP_SECONDS * 1000:.0f} ms"

    def inject(self, stage: Stage) -> None:
        leader = stage.cluster.leader().name
        for _ in range(_FLAPS):
            self.proxies.isolate(leader)
            stage.hold(_FLAP_SECONDS)
            self.proxies.mend()
            stage.hold(_FLAP_SECONDS)


class BadNetwork(_NetworkFault):
    """Makes every link delay, drop, duplicate, reorder or damage messages, or close connections."""

    row = 7

    def __init__(self, what: str, **settings: float) -> None:
        """``settings`` are fields of `Link`."""
        self.name = f"network: {what}"
        self._settings = settings

    def inject(self, stage: Stage) -> None:
        for link in self.proxies.links():
            for name, value in self._settings.items():
                setattr(link, name, value)
        before = len(stage.load.counters.write_times)
        stage.hold(_BAD_SECONDS)
        rate = (len(stage.load.counters.write_times) - before) / _BAD_SECONDS
        stage.note(f"{rate:.0f} writes/s meanwhile")
