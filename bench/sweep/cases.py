"""Defines the sweep cases and their command-line names.

A fault always affects member 0. A bandwidth limit also adds 1 ms to each disk request, and an IOPS limit adds 2 ms, or
1 ms above 1,000 IOPS. Cache flushes are free, as on a disk with power-loss protection, unless the variant is ``flush``.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import NamedTuple

HEALTHY = "healthy"
#: Kills member 0, and starts it again when the case ends.
KILL = "kill"
#: The group of cases that the README shows.
OVERVIEW = "overview"
#: The group of cases that performance.md and bench/results show, which includes the README's.
PUBLISHED = "published"
#: The variant that multiplies the request rate, and its factor.
SATURATED = "saturated"
SATURATION_FACTOR = 5
#: Selects a cluster of one member instead of three.
SINGLE = "single"
#: What a case can add to its fault: another program on the disk, cache flushes that take as long as a request, a
#: restart during the fault, the absence of clients, or a higher request rate.
VARIANTS = ("neighbour", "flush", "restart", "idle", SATURATED)
#: With one sync at a time, the median put waits for half of the previous sync and for all of its own.
_SYNCS_PER_PUT = 1.5
#: The number of members that a fault affects, starting from member 0.
MEMBERS_OF = {"leader": 1, "follower": 1, "two": 2, "all": 3, SINGLE: 1}
GROUPS = {
    "delays": "healthy leader:10ms leader:100ms leader:1000ms all-slow",
    "all-slow": "healthy all:10ms all:100ms all:1000ms all:10ms+neighbour all:100ms+neighbour single",
    SINGLE: "single:healthy single:10ms single:100ms single:1000ms single:10ms+neighbour single:100ms+neighbour "
    "single:100ms+flush",
    "steady": "healthy all:10ms:100 all:100ms:100 single:healthy single:10ms:100 single:100ms:100",
    "slowest": "all:1000ms+restart:30 single:1000ms+restart:30",
    "costs": "healthy+idle healthy all:3000iops all:10MBps",
    "one-disk": "healthy leader:100ms leader:1000ms leader:stall follower:100ms follower:1000ms follower:stall",
    "long-stall": "follower:stall:600",
    "majority": "two:stall all:stall",
    "iops": "all:3000iops all:500iops all:100iops",
    OVERVIEW: "healthy:60 all:100iops:60 all:100ms:60 leader:stall:60 leader:kill:10",
    PUBLISHED: "healthy iops leader:100ms leader:1000ms all:10ms all:100ms all:1000ms leader:stall:60 leader:kill:10 "
    "single:healthy single:100ms single:100ms+flush healthy+saturated",
    "targets": "one-disk long-stall leader:stall@zetcd-disk majority iops",
}
DEFAULT = ("delays", "iops", "leader:stall")
_CASE = re.compile(
    rf"(?:(?:(?P<single>{SINGLE}):)?healthy|(?P<who>{'|'.join(MEMBERS_OF)}):"
    r"(?:(?P<amount>[1-9]\d*)(?P<unit>ms|iops|MBps)|(?P<outage>stall|freeze|kill)))"
    rf"(?:\+(?P<variant>{'|'.join(VARIANTS)}))?(?::(?P<seconds>[1-9]\d*))?"
)


class Case(NamedTuple):
    """A fault that is applied to one or more members."""

    #: A key in `MEMBERS_OF`, or an empty string for three members with healthy disks.
    who: str = ""
    #: The type of fault: ``ms`` (a delay per I/O request), ``iops``, ``MBps``, ``stall``, ``freeze``, `KILL` or
    #: `HEALTHY`.
    fault: str = HEALTHY
    #: The delay in milliseconds, or the limit in I/O requests or megabytes per second.
    amount: int = 0
    seconds: float = 0.0
    #: One of `VARIANTS`, or an empty string.
    variant: str = ""

    @property
    def members(self) -> int:
        """The size of the cluster."""
        return MEMBERS_OF[SINGLE if self.who == SINGLE else "all"]

    @property
    def sync_ms(self) -> int:
        """The time of one write and one flush if every disk is delayed, or 0 otherwise."""
        if self.fault != "ms" or MEMBERS_OF[self.who] < self.members:
            return 0
        return self.amount * (2 if self.variant == "flush" else 1)

    @property
    def put_ms_min(self) -> float | None:
        """The lowest median latency of independent puts that the disks allow, if they impose a limit."""
        return _SYNCS_PER_PUT * self.sync_ms or None

    def puts_per_second_max(self, clients: int) -> float | None:
        """Return the closed-loop throughput if each sync covers a put from every client."""
        return 1000 * clients / self.sync_ms if self.sync_ms else None

    @property
    def is_outage(self) -> bool:
        """Whether the fault blocks all writes to the affected disks."""
        return self.fault in ("stall", "freeze", KILL)

    @property
    def is_delay(self) -> bool:
        """Whether this case appears in the plots of performance versus disk latency."""
        return self.fault in (HEALTHY, "ms") and self.variant not in ("idle", SATURATED)

    def __str__(self) -> str:
        """Return the case's command-line name."""
        if self.is_outage:
            return f"{self.who}:{self.fault}:{self.seconds:g}"
        name = f"{self.who}:{self.amount or ''}{self.fault}" if self.who else HEALTHY
        return f"{name}+{self.variant}" if self.variant else name


def cases_by_system(
    names: Sequence[str], systems: Sequence[str], seconds: float, outage_seconds: float
) -> dict[str, list[Case]]:
    """Return the cases to run on each system.

    A name that ends in ``@SYSTEM`` applies only to that system. Other names apply to all of ``systems``.

    Raises:
        ValueError: a name is neither a case nor a group.
    """
    found: dict[str, list[Case]] = {}
    for each in names:
        name, _, only = each.partition("@")
        chosen = [only] if only else systems
        if name in GROUPS:
            more = cases_by_system(GROUPS[name].split(), chosen, seconds, outage_seconds)
        else:
            more = {system: [_case(name, seconds, outage_seconds)] for system in chosen}
        for system, cases in more.items():
            found[system] = list(dict.fromkeys([*found.get(system, ()), *cases]))
    return found


def _case(name: str, seconds: float, outage_seconds: float) -> Case:
    parts = _CASE.fullmatch(name)
    if parts is None:
        raise ValueError(
            f"no such case: {name!r}; write {HEALTHY}, a group ({', '.join(GROUPS)}) or WHO:FAULT[+VARIANT][:SECONDS], "
            f"where WHO is one of {', '.join(MEMBERS_OF)}, FAULT is like 100ms, 500iops, 10MBps, stall, freeze or "
            f"{KILL}, and VARIANT is one of {', '.join(VARIANTS)}"
        )
    variant = parts["variant"] or ""
    if variant and parts["outage"]:
        raise ValueError(f"no such case: {name!r}; a {parts['outage']} has no variants")
    if parts["outage"] == KILL and parts["who"] not in ("leader", "follower"):
        raise ValueError(f"no such case: {name!r}; only the leader or a follower can be killed")
    if variant == "flush" and parts["unit"] != "ms":
        raise ValueError(f"no such case: {name!r}; +flush needs a delay such as 100ms")
    lasts = float(parts["seconds"] or (outage_seconds if parts["outage"] else seconds))
    fault = parts["unit"] or parts["outage"] or HEALTHY
    who = parts["who"] or parts["single"] or ""
    return Case(who, fault, int(parts["amount"] or 0), lasts, variant)
