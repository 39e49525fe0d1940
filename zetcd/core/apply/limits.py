"""Limits enforced by the applier: keys and bytes per prefix or user, and leases per user.

Usage is derived only from the log, so every member rejects the same requests. Usage counts are saved in the same
transaction as the writes that change them. Request rate limits and watch limits are enforced by the gateways.
"""

from __future__ import annotations

from zetcd.core.apply.auth_tables import AuthTables, WritableAuthTables
from zetcd.core.auth import holder_of, writable_ranges
from zetcd.core.mvcc.span_map import Span, prefix_span, spans_of
from zetcd.core.mvcc.usage import Usage, Use
from zetcd.errors import LimitReached
from zetcd.messages.limits import Holder, StoredUse

_SpansByRoles = dict[tuple[str, ...], list[Span]]


class Limits:
    """Tracks and enforces the usage limits for a store.

    Invariant: between transactions, ``usage`` and ``leases`` match the tables.
    """

    __slots__ = ("leases", "usage")

    def __init__(self, tables: AuthTables) -> None:
        #: The maximum number of leases for each user, keyed by user name.
        self.leases: dict[str, int] = {}
        #: The usage counts, or None if there is no limit on keys or bytes.
        self.usage: Usage | None = None
        by_roles: _SpansByRoles = {}
        stored = {
            holder: Use(
                holder,
                _spans(tables, holder, by_roles),
                keys=use.keys,
                stored_bytes=use.stored_bytes,
                place=use.place,
                skips_compacted=use.skips_compacted,
            )
            for holder, use in tables.uses().items()
        }
        self._take(tables, stored, is_extended=False)

    def changed(self, tables: WritableAuthTables, *, is_extended: bool = False) -> None:
        """Reload the limits, users and roles after a change. Usage is recounted only for new or changed ranges.

        ``is_extended`` indicates that the entry uses log version 2. Members running an earlier release never execute
        such an entry.
        """
        known = {} if self.usage is None else {use.holder: use for use in self.usage.uses}
        self._take(tables, dict(known), is_extended=is_extended)
        uses = [] if self.usage is None else self.usage.uses
        for use in uses:
            known.pop(use.holder, None)
            tables.save_use(use.holder, _stored(use))
        for holder in known:
            tables.save_use(holder, None)

    def _take(self, tables: AuthTables, known: dict[Holder, Use], *, is_extended: bool) -> None:
        self.leases.clear()
        uses = []
        by_roles: _SpansByRoles = {}
        for limit in tables.limits():
            if limit.leases:
                self.leases[limit.user] = limit.leases
            if limit.keys or limit.stored_bytes:
                holder = holder_of(limit)
                use, spans = known.get(holder), _spans(tables, holder, by_roles)
                if use is None or use.spans != spans:
                    use = Use(holder, spans, place=limit.prefix, skips_compacted=is_extended)
                use.keys_max, use.bytes_max = limit.keys, limit.stored_bytes
                uses.append(use)
        self.usage = Usage(uses) if uses else None

    def save(self, tables: WritableAuthTables) -> None:
        """Save any usage counts that have changed."""
        if self.usage is not None:
            for holder, use in self.usage.changed_uses.items():
                tables.save_use(holder, _stored(use))
            self.usage.changed_uses.clear()

    def check_leases(self, owner: str, used: int) -> None:
        """Check that a user who already has ``used`` leases is allowed to create another.

        Raises:
            LimitReached: the user has reached the lease limit.
        """
        allowed = self.leases.get(owner, 0)
        if 0 < allowed <= used:
            raise LimitReached(
                f"user {owner} is using {used} of {allowed} leases; revoke some first"
            )

    def stored(self) -> dict[Holder, StoredUse]:
        """Return the usage counts in their storage format."""
        uses = [] if self.usage is None else self.usage.uses
        return {use.holder: _stored(use) for use in uses}


def _spans(tables: AuthTables, holder: Holder, by_roles: _SpansByRoles) -> list[Span]:
    """Return the key spans that a limit applies to.

    ``by_roles`` caches the result, so that users with the same roles share their spans.
    """
    name, prefix = holder
    if not name:
        return [prefix_span(prefix)]
    user = tables.user(name)
    roles = () if user is None else user.roles
    if roles not in by_roles:
        by_roles[roles] = spans_of(writable_ranges(tables, name))
    return by_roles[roles]


def _stored(use: Use) -> StoredUse:
    # ``skips_compacted`` matters only while a prefix's keys are still being counted. It has no effect on how a user's
    # keys are counted.
    needs_rule = use.place is not None and not use.holder[0]
    return StoredUse(use.keys, use.stored_bytes, use.place, needs_rule and use.skips_compacted)
