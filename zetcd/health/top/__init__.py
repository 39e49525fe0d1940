"""Summarizes the last minute of client traffic as tables, and lists the members whose traffic is missing."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

import msgspec

from zetcd.health.top.advice import advice_for, growth_advice, writer_text
from zetcd.health.top.flows import (
    add,
    add_usage,
    load_of,
    parent_of,
    sum_by_key,
    top_writers,
    total_of,
)
from zetcd.health.verdict import Step
from zetcd.messages.limits import Limit
from zetcd.messages.request_text import printable
from zetcd.messages.top import Flow, MemberTraffic, StorePressure, Usage

#: Maximum number of rows in a table, excluding the final row that aggregates the rest.
ROWS_MAX: Final = 10
#: This many rows of a table go to those with the most writes, however low their load is.
_WRITER_ROWS: Final = 3
#: A prefix that accounts for less than this fraction of the load, and of the writes, is merged into its parent.
_PREFIX_SHARE_MIN: Final = 0.03


class Row(msgspec.Struct, frozen=True, kw_only=True):
    """A table row that shows the `Usage` of a user, address or prefix."""

    #: Only one of ``user``, ``address`` and ``prefix`` is set, depending on the table. That field is empty if the calls
    #: had no such value. If none is set, the row represents the remaining clients or the total.
    user: str | None = None
    address: str | None = None
    prefix: bytes | None = None
    calls: int
    received_bytes: int
    sent_bytes: int
    watchers: int
    backlog_bytes: int
    revisions_behind: int
    is_estimated: bool
    #: These add up to ``calls``.
    reads: int = 0
    writes: int = 0


class MissingMember(msgspec.Struct, frozen=True):
    """A member whose traffic is partly or entirely missing from the results."""

    member: str
    #: The machine-readable reason: ``no-answer`` or ``gateway-silent``.
    code: str
    text: str


class Top(msgspec.Struct, frozen=True, kw_only=True):
    """The response to a ``top`` request."""

    #: Length of the period that the tables cover.
    seconds: int
    #: Names of the members that responded.
    members: tuple[str, ...]
    missing: tuple[MissingMember, ...]
    total: Row
    #: Each table is sorted by load, highest first.
    users: tuple[Row, ...]
    addresses: tuple[Row, ...]
    prefixes: tuple[Row, ...]
    #: Advice about the heaviest writer if the store is full or filling up, or otherwise about the client with the
    #: highest load.
    advice: Step
    #: A suggested limit for the heaviest client. Set only if `advice` concerns a store that is filling up but is not
    #: full yet.
    load_advice: Step | None = None
    #: A sentence about the client that makes the most writes. It is empty if no write was counted.
    writer: str = ""


def from_json(text: str) -> Top:
    """Decode a member's response to ``top``."""
    return msgspec.json.decode(text, type=Top)


def top_of(
    members: Sequence[MemberTraffic],
    limits: Sequence[Limit],
    *,
    has_users: bool = False,
    pressure: StorePressure | None = None,
) -> Top:
    """Aggregate the traffic of all members.

    ``limits`` contains the current limits, and ``has_users`` indicates whether authentication is enabled.
    """
    gateways = [each for member in members for each in member.gateways]
    flows = [flow for each in gateways for flow in each.flows]
    seconds = max([1, *(round(each.seconds) for each in gateways)])
    users = _top_rows(sum_by_key((each.user, each.usage) for each in flows))
    addresses = _top_rows(sum_by_key((each.address, each.usage) for each in flows))
    advice, load_advice = advice_for(gateways, seconds, limits, has_users=has_users), None
    if pressure is not None:
        load_advice = advice if advice.command and not pressure.is_full else None
        advice = growth_advice(gateways, pressure.store_bytes, limits)
    return Top(
        seconds=seconds,
        members=tuple(each.name for each in members if each.gateways),
        missing=tuple(missing for each in members for missing in _missing(each)),
        total=_row(total_of(flows)),
        users=tuple(_row(usage, user=name) for name, usage in users),
        addresses=tuple(_row(usage, address=name) for name, usage in addresses),
        prefixes=tuple(_row(usage, prefix=name) for name, usage in _top_rows(_by_prefix(flows))),
        advice=advice,
        load_advice=load_advice,
        writer=writer_text(gateways, seconds),
    )


def _missing(member: MemberTraffic) -> Iterator[MissingMember]:
    name = printable(member.name)
    if not member.gateways:
        text = f"{name} did not respond, so its clients are not included."
        yield MissingMember(member.name, "no-answer", text)
    else:
        for gateway in member.silent_gateways:
            text = (
                f"{printable(gateway)} on {name} did not respond, so its clients are not included."
            )
            yield MissingMember(member.name, "gateway-silent", text)


def _by_prefix(flows: Sequence[Flow]) -> dict[bytes | None, Usage]:
    """Group usage by prefix. Rows do not overlap: each key counts toward the longest prefix that has a row."""
    table = sum_by_key((each.prefix, each.usage) for each in flows)
    total = total_of(flows)
    light, few_writes = _PREFIX_SHARE_MIN * load_of(total), _PREFIX_SHARE_MIN * total.writes
    for length in range(max(map(len, table), default=0), 0, -1):
        for prefix in [each for each in table if len(each) == length]:
            usage, parent = table[prefix], parent_of(prefix)
            is_light = load_of(usage) < light and usage.writes <= few_writes
            if parent and is_light and not usage.revisions_behind:
                add(table, parent, table.pop(prefix))
    return dict(table.items())


def _top_rows[K: str | bytes](table: dict[K | None, Usage]) -> list[tuple[K | None, Usage]]:
    """Return the rows with the highest load or the most writes, followed by a row that aggregates the rest."""
    named = [row for row in table.items() if row[0] is not None]
    named.sort(key=lambda row: (-load_of(row[1]), row[0]))
    writers = top_writers(dict(named), _WRITER_ROWS)
    shown = [*writers, *(name for name, _ in named if name not in writers)][:ROWS_MAX]
    others = table.get(None, Usage())
    for name, usage in named:
        if name not in shown:
            others = add_usage(others, usage)
    rows = [row for row in named if row[0] in shown]
    return rows if others == Usage() else [*rows, (None, others)]


def _row(
    usage: Usage, user: str | None = None, address: str | None = None, prefix: bytes | None = None
) -> Row:
    # The reads are not rounded separately, so that the parts add up.
    calls, writes = round(usage.calls), round(usage.writes)
    return Row(
        user=user,
        address=address,
        prefix=prefix,
        calls=calls,
        reads=calls - writes,
        writes=writes,
        received_bytes=round(usage.received_bytes),
        sent_bytes=round(usage.sent_bytes),
        watchers=round(usage.watchers),
        backlog_bytes=round(usage.backlog_bytes),
        revisions_behind=usage.revisions_behind,
        is_estimated=usage.is_estimated,
    )
