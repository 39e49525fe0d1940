"""Adds what only the client knows to an error: the keys of a denied request, and the missing leader of a late one."""

from __future__ import annotations

from collections.abc import Iterator
from copy import copy
from typing import Final

from zetcd.client.requests import prefix_end
from zetcd.errors import DeadlineExceeded, NoLeader, PermissionDenied, ZetcdError
from zetcd.messages.kv import TxnRequest

#: How many keys an error names, and how many bytes of each.
_KEYS_MAX: Final = 5
_KEY_BYTES_MAX: Final = 200


def explained(
    error: ZetcdError, request: object, user: str, *, is_leaderless: bool = False
) -> ZetcdError:
    """Return the error of ``user``'s ``request``, or a copy with more detail. Its type and text stay the same."""
    if isinstance(error, PermissionDenied):
        return _with_detail(error, _denial(request, user))
    is_late = error.is_at_deadline or isinstance(error, DeadlineExceeded)
    if is_leaderless and is_late and NoLeader.text not in str(error):
        return _with_detail(error, "the member has no leader")
    return error


def _with_detail(cause: ZetcdError, detail: str) -> ZetcdError:
    error = copy(cause)  # Other calls may have the same cause.
    error.detail = "; ".join(filter(None, (cause.detail, detail)))
    error.__cause__ = cause.__cause__
    return error


def _denial(request: object, user: str) -> str:
    """The member does not say which of a transaction's keys it denied, so name all of them."""
    keys = list(dict.fromkeys(_keys_of(request)))
    if len(keys) > _KEYS_MAX:
        keys[_KEYS_MAX:] = [f"{len(keys) - _KEYS_MAX} more"]
    subject = type(request).__name__ + (f" for {', '.join(keys)}" if keys else "")
    return f"{subject}, as the user {user!r}" if user else subject


def _keys_of(request: object) -> Iterator[str]:
    if isinstance(request, TxnRequest):
        for each in (*request.compare, *request.success, *request.failure):
            yield from _keys_of(each)
    elif isinstance(key := getattr(request, "key", None), bytes):
        end = getattr(request, "range_end", b"")
        if not end:
            yield f"the key {_shown(key)}"
        elif end == b"\0":
            yield "all keys" if key in (b"", b"\0") else f"all keys from {_shown(key)}"
        elif end == prefix_end(key):
            yield f"the prefix {_shown(key)}"
        else:
            yield f"the range from {_shown(key)} to {_shown(end)}"


def _shown(key: bytes) -> str:
    return repr(key[:_KEY_BYTES_MAX]) + ("..." if len(key) > _KEY_BYTES_MAX else "")
