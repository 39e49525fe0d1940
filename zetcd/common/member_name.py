"""The rule for members' names, which the configuration and ``zetcdctl`` share."""

from __future__ import annotations


def is_member_name(name: str) -> bool:
    """Return whether ``name`` can be used in an ``initial-cluster`` value."""
    return bool(name) and name.isprintable() and not set(name) & set(",=")
