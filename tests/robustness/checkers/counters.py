"""Checks that each put of a counter was applied exactly as often as its client was told.

A counter is a key whose nth put is unconditional and writes the number n, so its version must equal its value. Its
client abandons it after the first failure, because a put with an unknown outcome could otherwise hide a duplicate.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from tests.robustness.history import Operation
from zetcd.messages.kv import KeyValue


def check_counters(puts: Iterable[Operation], stored: Iterable[KeyValue]) -> Iterator[str]:
    """Yield a violation for each counter with a put that was lost, applied twice, or applied although refused."""
    found = {kv.key: (kv.version, int(kv.value)) for kv in stored}
    for key, last in {each.request.key: each for each in puts}.items():
        sent = int(last.request.value)
        acknowledged = sent if last.is_ok else sent - 1
        version, value = found.get(key, (0, 0))
        if version != value or not acknowledged <= version <= acknowledged + last.is_unknown:
            yield f"{key!r} has version {version} and value {value} after {acknowledged} acknowledged puts"
