"""Turns a prefix into a range of keys. zetcdctl's fast path uses this module, so it imports nothing."""

#: The range end that selects all keys from the first one on.
FROM_KEY = b"\0"


def end_of_prefix(prefix: bytes) -> bytes:
    """Return the range end that selects all keys starting with ``prefix``."""
    trimmed = prefix.rstrip(b"\xff")
    return trimmed[:-1] + bytes((trimmed[-1] + 1,)) if trimmed else FROM_KEY
