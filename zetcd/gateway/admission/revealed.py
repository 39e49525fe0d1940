"""Lists the keys whose value or presence a request would tell its client, for `zetcd.gateway.admission.hidden_keys`.

    >>> revealed_by(RangeRequest(b"a", b"c", count_only=True))
    [Revealed(key=b'a', range_end=b'c', revision=0, is_first_only=False)]
    >>> revealed_by(PutRequest(b"a")), len(revealed_by(PutRequest(b"a", prev_kv=True)))
    ([], 1)

Both branches of a transaction count, because only the apply actor knows which one runs.
"""

from typing import Final, NamedTuple

from zetcd.common.scalars import Revision
from zetcd.core.mvcc.index_key import TO_END
from zetcd.messages.base import Message
from zetcd.messages.kv import (
    DeleteRangeRequest,
    PutRequest,
    PutTTLRequest,
    RangeRequest,
    SortOrder,
    SortTarget,
    TxnRequest,
)

_FIRST_KEY: Final = b"\0"


class Revealed(NamedTuple):
    """A key or a range of keys that a request reads."""

    key: bytes
    range_end: bytes = b""
    revision: Revision = 0
    #: Whether the request returns only the first key of the range, as a check of the store does.
    is_first_only: bool = False


def revealed_by(request: Message) -> list[Revealed]:
    """Return what a valid request reads."""
    if isinstance(request, RangeRequest):
        return _of_range(request)
    if isinstance(request, TxnRequest):
        return [] if _is_release(request) else _of_txn(request)
    if isinstance(request, DeleteRangeRequest):
        return [Revealed(request.key, request.range_end)] if request.prev_kv else []
    # With ``ignore_value``, a put would carry the old value over to a new lease.
    if isinstance(request, PutRequest):
        reads = request.prev_kv or request.ignore_value or request.ignore_lease
        return [Revealed(request.key)] if reads else []
    if isinstance(request, PutTTLRequest) and (request.prev_kv or request.ignore_value):
        return [Revealed(request.key)]
    return []


def _of_range(request: RangeRequest) -> list[Revealed]:
    is_whole_store = request.key == _FIRST_KEY and request.range_end == TO_END
    if (is_whole_store and (request.count_only or request.keys_only)) or _finds_predecessor(
        request
    ):
        return []
    is_first_only = (
        request.limit == 1
        and request.sort_target is SortTarget.KEY
        and request.sort_order is not SortOrder.DESCEND
        and not (request.count_only or request.revision or _has_filter(request))
    )
    return [Revealed(request.key, request.range_end, request.revision, is_first_only)]


def _has_filter(request: RangeRequest) -> bool:
    return bool(
        request.min_mod_revision
        or request.max_mod_revision
        or request.min_create_revision
        or request.max_create_revision
    )


def _of_txn(request: TxnRequest) -> list[Revealed]:
    found = [Revealed(each.key, each.range_end) for each in request.compare]
    joined = _joined_with(request)
    for operation in request.success + request.failure:
        if not (joined and isinstance(operation, RangeRequest) and _finds_head(operation, joined)):
            # The keys before a hidden one may be gone by the time that the operation runs.
            found += [each._replace(is_first_only=False) for each in revealed_by(operation)]
    return found


# --- the recipe for locks and elections (docs/reference/protocol.md) --------------------------------
# A contender reads other keys only to wait until they are gone, so it may queue behind a hidden key. It still cannot
# read or compare its own key if that is hidden.


def _joined_with(request: TxnRequest) -> bytes:
    """Return the leased key that a transaction puts after comparing it, or b"" if it begins in another way."""
    first = request.success[0] if request.success else None
    if isinstance(first, PutRequest) and first.lease and _compared_key(request) == first.key:
        return first.key
    return b""


def _compared_key(request: TxnRequest) -> bytes:
    """Return the key of a transaction that compares a single key once, or b""."""
    if len(request.compare) != 1 or request.compare[0].range_end:
        return b""
    return request.compare[0].key


def _reads_queue(request: RangeRequest) -> bool:
    is_by_age = request.sort_target is SortTarget.CREATE
    return is_by_age and request.limit == 1 and bool(request.range_end) and not request.count_only


def _finds_head(request: RangeRequest, joined: bytes) -> bool:
    return _reads_queue(request) and request.key <= joined < request.range_end


def _finds_predecessor(request: RangeRequest) -> bool:
    is_youngest = request.sort_order is SortOrder.DESCEND
    return _reads_queue(request) and is_youngest and request.max_create_revision > 0


def _is_release(request: TxnRequest) -> bool:
    """Return whether a transaction only deletes the key that it compares, which says no more than a plain delete."""
    key = _compared_key(request)
    return bool(key and request.success) and not request.failure and _only_deletes(request, key)


def _only_deletes(request: TxnRequest, key: bytes) -> bool:
    operations = request.success + request.failure
    return bool(operations) and all(
        _only_deletes(each, key)
        if isinstance(each, TxnRequest)
        else each == DeleteRangeRequest(key)
        for each in operations
    )
