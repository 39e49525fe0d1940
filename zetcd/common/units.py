"""Sizes and durations in the forms that people write in settings and in zetcd's own flags.

etcd's flags accept only Go's durations, which `durations` parses. etcd's output has Go's forms, from `go_text`.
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
        ("ns", 1e-9),
        ("us µs μs", 1e-6),
        ("ms", 0.001),
        ("s sec secs second seconds", 1),
        ("m min mins minute minutes", 60),
        ("h hr hrs hour hours", 3600),
        ("d day days", 86_400),
        ("w week weeks", 604_800),
    )
    for name in names.split()
}
_AMOUNT: Final = re.compile(r"(\d{1,19}(?:\.\d*)?|\.\d+) *([a-zµμ]+) *", re.ASCII)


def bytes_in(text: str) -> int | None:
    """Convert a size such as ``4096``, ``8Gi`` or ``1.5 GB`` to bytes, or return None if it is invalid.

    A unit with an ``i`` is binary, and any other is decimal.
    """
    found = _SIZE.fullmatch(" ".join(text.split()))
    if found is None:
        return None
    return int(found[1]) if found[1] else int(float(found[2]) * _UNIT_BYTES[found[3].lower()])


def seconds_in(text: str) -> float | None:
    """Convert a duration such as ``90m``, ``1d12h`` or ``2 weeks`` to seconds, or return None if it is invalid.

    Go's durations are valid too, including ``0`` without a unit.
    """
    if text == "0":
        return 0.0
    amounts = _AMOUNT.findall(text)
    if not amounts or _AMOUNT.sub("", text) or any(u not in _UNIT_SECONDS for _, u in amounts):
        return None
    return sum(float(amount) * _UNIT_SECONDS[unit] for amount, unit in amounts)


def binary_size_text(size: int) -> str:
    """Format a byte count using the largest binary unit for which the value is at least 1.

    >>> binary_size_text(1023), binary_size_text(1536), binary_size_text(5 << 30)
    ('1023 B', '1.5 KiB', '5.0 GiB')
    """
    power = min(4, max(0, size.bit_length() - 1) // 10)
    return f"{size / 1024**power:.1f} {' KMGT'[power]}iB" if power else f"{size} B"
