"""Defines the sweep cases and their command-line names."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import NamedTuple

HEALTHY = "healthy"
#: The number of members that a fault affects, starting from member 0.
MEMBERS_OF = {"leader": 1, "follower": 1, "two": 2, "all": 3}
GROUPS = {
    "delays": "healthy leader:10ms leader:100ms leader:1000ms all:10ms all:100ms all:1000ms",
    "one-disk": "healthy leader:100ms leader:1000ms leader:stall follower:100ms follower:1000ms follower:stall",
    "long-stall": "follower:stall:600",
    "majority": "two:stall all:stall",
    "iops": "all:3000iops all:500iops all:100iops",
    "targets": "one-disk long-stall leader:stall@zetcd-disk majority iops",
}
DEFAULT = ("delays", "iops", "leader:stall")
_CASE = re.compile(
    rf"(?:healthy|(?P<who>{'|'.join(MEMBERS_OF)}):"
    r"(?:(?P<amount>[1-9]\d*)(?P<unit>ms|iops)|(?P<outage>stall|freeze)))(?::(?P<seconds>[1-9]\d*))?"
)


class Case(NamedTuple):
    """A disk fault that is applied to one or more members."""

    #: A key in `MEMBERS_OF`, or an empty string if all disks are healthy.
    who: str = ""
    #: The type of fault: ``ms`` (a delay per I/O request), ``iops``, ``stall``, ``freeze`` or `HEALTHY`.
    fault: str = HEALTHY
    #: The delay in milliseconds, or the limit in I/O requests per second.
    amount: int = 0
    seconds: float = 0.0

    @property
    def is_outage(self) -> bool:
        """Whether the fault blocks all writes to the affected disks."""
        return self.fault in ("stall", "freeze")

    @property
    def is_delay(self) -> bool:
        """Whether this case appears in the plots of performance versus disk latency."""
        return self.fault in (HEALTHY, "ms")

    def __str__(self) -> str:
        """Return the case's command-line name."""
        if self.is_outage:
            return f"{self.who}:{self.fault}:{self.seconds:g}"
        return f"{self.who}:{self.amount}{self.fault}" if self.who else HEALTHY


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
            f"no such case: {name!r}; write {HEALTHY}, a group ({', '.join(GROUPS)}) or WHO:FAULT[:SECONDS], "
            f"where WHO is one of {', '.join(MEMBERS_OF)}, and FAULT is like 100ms, 500iops, stall or freeze"
        )
    lasts = float(parts["seconds"] or (outage_seconds if parts["outage"] else seconds))
    fault = parts["unit"] or parts["outage"] or HEALTHY
    return Case(parts["who"] or "", fault, int(parts["amount"] or 0), lasts)
