"""Parses sizes and durations in the forms that people write in settings and in zetcd's own flags.

etcd's flags accept only Go's durations, which `durations` parses.
"""

from __future__ import annotations

import re
from typing import Final

_UNIT_BYTES: Final = {
    prefix + ending: base**power
    for power, prefix in enumerate("kmgt", 1)
    for ending, base in (("", 1000), ("b", 1000), ("i", 1024), ("ib", 1024))
}
#: A lone ``m``, ``g`` or ``t`` is ambiguous: Docker and Java read it as binary, and Kubernetes reads ``m`` as milli.
_SIZE: Final = re.compile(
    r"(\d{1,18}) *[Bb]?|(\d{1,18}(?:\.\d+)?) *([kKMGT]|(?i:[kmgt](?:ib|i|b)))", re.ASCII
)
_UNIT_SECONDS: Final = {
    name: seconds
    for names, seconds in (
        ("ms", 0.001),
        ("s sec secs second seconds", 1),
        ("m min mins minute minutes", 60),
        ("h hr hrs hour hours", 3600),
        ("d day days", 86_400),
        ("w week weeks", 604_800),
    )
    for name in names.split()
}
_AMOUNT: Final = re.compile(r"(\d{1,12}(?:\.\d+)?) *([a-z]+) *", re.ASCII)


def bytes_in(text: str) -> int | None:
    """Convert a size such as ``4096``, ``8Gi`` or ``1.5 GB`` to bytes, or return None if it is invalid.

    A unit with an ``i`` is binary, and any other is decimal.
    """
    found = _SIZE.fullmatch(" ".join(text.split()))
    if found is None:
        return None
    return int(found[1]) if found[1] else int(float(found[2]) * _UNIT_BYTES[found[3].lower()])


def seconds_in(text: str) -> float | None:
    """Convert a duration such as ``90m``, ``1d12h`` or ``2 weeks`` to seconds, or return None if it is invalid."""
    amounts = _AMOUNT.findall(text)
    if not amounts or _AMOUNT.sub("", text) or any(u not in _UNIT_SECONDS for _, u in amounts):
        return None
    return sum(float(amount) * _UNIT_SECONDS[unit] for amount, unit in amounts)
