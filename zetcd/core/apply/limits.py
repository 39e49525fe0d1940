"""Limits enforced by the applier: keys and bytes per prefix or user, and leases per user.

Usage is derived only from the log, so every member rejects the same requests. Usage counts are saved in the same
transaction as the writes that change them. Request rate limits and watch limits are enforced by the gateways.
"""

from __future__ import annotations

from zetcd.core.apply.auth_tables import AuthTables, WritableAuthTables
from zetcd.core.auth import holder_of, writable_ranges
from zetcd.core.mvcc.span_map import Span, prefix_span, spans_of
from zetcd.core.mvcc.usage import UsageCounter, UsageTracker
from zetcd.errors import LimitReached
from zetcd.messages.limits import Holder, StoredUsage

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
        self.usage: UsageTracker | None = None
        by_roles: _SpansByRoles = {}
        stored = {
            holder: UsageCounter(
                holder,
                _spans(tables, holder, by_roles),
                keys=use.keys,
                stored_bytes=use.stored_bytes,
                resume_key=use.resume_key,
                skips_compacted=use.skips_compacted,
            )
            for holder, use in tables.usages().items()
        }
        self._load(tables, stored, is_extended=False)

    def reload(self, tables: WritableAuthTables, *, is_extended: bool = False) -> None:
        """Reload the limits, users and roles after a change. Usage is recounted only for new or changed ranges.

        ``is_extended`` indicates that the entry uses log version 2. Members running an earlier release never execute
        such an entry.
        """
        known = {} if self.usage is None else {use.holder: use for use in self.usage.counters}
        self._load(tables, dict(known), is_extended=is_extended)
        uses = [] if self.usage is None else self.usage.counters
        for use in uses:
            known.pop(use.holder, None)
            tables.save_usage(use.holder, _to_stored_usage(use))
        for holder in known:
            tables.save_usage(holder, None)

    def _load(
        self, tables: AuthTables, known: dict[Holder, UsageCounter], *, is_extended: bool
    ) -> None:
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
                    use = UsageCounter(
                        holder, spans, resume_key=limit.prefix, skips_compacted=is_extended
                    )
                use.keys_max = limit.keys
                use.bytes_max = limit.stored_bytes
                uses.append(use)
        self.usage = UsageTracker(uses) if uses else None

    def save(self, tables: WritableAuthTables) -> None:
        """Save any usage counts that have changed."""
        if self.usage is not None:
            for holder, use in self.usage.changed_counters.items():
                tables.save_usage(holder, _to_stored_usage(use))
            self.usage.changed_counters.clear()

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

    def stored_usage(self) -> dict[Holder, StoredUsage]:
        """Return the usage counts in their storage format."""
        uses = [] if self.usage is None else self.usage.counters
        return {use.holder: _to_stored_usage(use) for use in uses}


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


def _to_stored_usage(use: UsageCounter) -> StoredUsage:
    # ``skips_compacted`` matters only while a prefix's keys are still being counted. It has no effect on how a user's
    # keys are counted.
    needs_rule = use.resume_key is not None and not use.holder[0]
    return StoredUsage(
        use.keys, use.stored_bytes, use.resume_key, needs_rule and use.skips_compacted
    )
