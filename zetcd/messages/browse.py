"""The console's requests for the cluster overview and paginated lists of keys, changes, leases and sizes.

These requests do not go through the Raft log. They are also available through the etcd API; see
`protocol/zetcdpb.proto`.
"""

from __future__ import annotations

from zetcd.common.scalars import LeaseID, Revision
from zetcd.messages.base import Message
from zetcd.messages.kv import ResponseHeader


class OverviewRequest(Message, frozen=True, tag=60):
    """Gets the health verdict, each member's processes, and chart data for the past hour.

    This request does not require a leader.
    """

    #: Only chart points later than this Unix time, in seconds, are returned.
    since: int = 0


class OverviewResponse(Message, frozen=True, tag=85):
    """The response to `OverviewRequest`."""

    header: ResponseHeader
    #: A JSON-encoded `zetcd.health.overview.Overview`.
    overview: str


class ChildrenRequest(Message, frozen=True, tag=61):
    """Lists the immediate children of a prefix, omitting keys that the caller is not allowed to read."""

    prefix: bytes = b""
    #: Keys that contain this separator after the prefix are grouped under a longer prefix. If the separator is empty,
    #: every key is listed individually.
    separator: bytes = b""
    #: Restricts the listing to keys that have these bytes immediately after the prefix.
    beginning: bytes = b""
    #: The position to resume from, taken from the ``next`` field of the previous page.
    start: bytes = b""
    #: The page size, or 0 for the default of 100.
    limit: int = 0
    #: The revision to read at, or 0 for the current revision.
    revision: Revision = 0
    serializable: bool = False


class Child(Message, frozen=True):
    """An entry in a key listing: either a key or a prefix that ends with the separator."""

    key: bytes
    #: The number of keys under this prefix, or 0 if this entry is a single key.
    count: int = 0
    #: Whether counting stopped early, in which case there may be more keys than reported.
    is_partial: bool = False


class ChildrenResponse(Message, frozen=True, tag=86):
    """The response to `ChildrenRequest`."""

    header: ResponseHeader
    children: tuple[Child, ...] = ()
    #: The start of the next page, or empty on the last page. A page can be empty even if more pages follow.
    next: bytes = b""


class HistoryRequest(Message, frozen=True, tag=62):
    """Lists the changes made to a key, newest first."""

    key: bytes
    #: Only changes before this revision are returned. Use 0 to return all changes.
    before: Revision = 0
    #: The page size, or 0 for the default of 100.
    limit: int = 0
    serializable: bool = False


class KeyChange(Message, frozen=True):
    """Describes a single put or delete of a key. The value is not included."""

    revision: Revision
    #: The key's version after the change. It is 1 if the key was created and 0 if it was deleted.
    version: int = 0
    value_bytes: int = 0
    lease: LeaseID = 0
    #: A lower bound on when this member applied the change, as a Unix time in seconds, or 0 if unknown.
    earliest: int = 0
    #: An upper bound on when this member applied the change, or 0 if unknown.
    latest: int = 0


class HistoryResponse(Message, frozen=True, tag=87):
    """The response to `HistoryRequest`."""

    header: ResponseHeader
    changes: tuple[KeyChange, ...] = ()
    #: Whether there are older changes beyond this page.
    more: bool = False
    #: The revision at which the store was last compacted. Only the most recent change at or before this revision is
    #: retained. To get the value of that change, read the key at this revision.
    compact_revision: Revision = 0


class LeasePageRequest(Message, frozen=True, tag=63):
    """Lists leases in id order, each with the first few attached keys that the caller is allowed to read."""

    #: The lease id at which the page starts. Negative ids sort after positive ones.
    start: LeaseID = 0
    #: The page size, or 0 for the default of 100.
    limit: int = 0
    #: The number of keys to list for each lease.
    keys: int = 0
    serializable: bool = False


class ListedLease(Message, frozen=True):
    """A lease and the first few keys attached to it."""

    id: LeaseID
    granted_ttl: int = 0
    #: The number of attached keys that the caller is allowed to read.
    count: int = 0
    #: Whether counting stopped early, in which case there may be more keys than reported.
    is_partial: bool = False
    keys: tuple[bytes, ...] = ()


class LeasePageResponse(Message, frozen=True, tag=88):
    """The response to `LeasePageRequest`."""

    header: ResponseHeader
    leases: tuple[ListedLease, ...] = ()
    #: The lease id at which the next page starts, or 0 on the last page. A page can be empty even if more pages follow.
    next: LeaseID = 0


class SizesRequest(Message, frozen=True, tag=57):
    """Gets the key count and size for each child of a prefix.

    Only keys that the caller is allowed to read are counted.
    """

    #: The prefix to scan, or empty to scan all keys.
    prefix: bytes = b""
    #: Keys that contain this separator after the prefix are grouped under a longer prefix. The separator can be up to 8
    #: bytes long. If it is empty, keys are not grouped.
    separator: bytes = b""
    #: The position to resume from, taken from the ``next`` field of the previous page.
    start: bytes = b""
    #: Restricts the listing to children whose total size, including both live data and history, exceeds this number of
    #: bytes.
    larger_than: int = 0
    serializable: bool = False


class ChildSize(Message, frozen=True):
    """The size of a single key or of all keys under a prefix. Byte counts include both keys and values."""

    #: The key or prefix. If it is longer than 470 bytes, it is truncated and treated as a prefix.
    key: bytes
    #: Whether this entry represents all keys that start with ``key``.
    is_prefix: bool = False
    #: The number of live keys.
    keys: int = 0
    #: The total size of the live keys, counting only the latest revision of each.
    live_bytes: int = 0
    #: The number of old values and tombstones that have not been compacted yet.
    old_revisions: int = 0
    #: The total size of the old revisions that have not been compacted yet.
    history_bytes: int = 0


class SizesResponse(Message, frozen=True, tag=79):
    """The response to `SizesRequest`. To get overall totals, sum the results from all pages."""

    header: ResponseHeader
    #: The totals for all children covered by this page, including those that are not listed.
    total: ChildSize
    #: The children, in key order. The first and last child are always included because their keys may span multiple
    #: pages.
    children: tuple[ChildSize, ...] = ()
    #: The number of children covered by this page, including those that are not listed.
    child_count: int = 0
    #: An opaque cursor for fetching the next page, or empty on the last page.
    next: bytes = b""
    #: The estimated number of live keys that remain to be scanned.
    keys_left: int = 0


class SearchRequest(Message, frozen=True, tag=58):
    """Searches for keys that contain a substring, omitting keys that the caller is not allowed to read."""

    #: The prefix to search under, or empty to search all keys.
    prefix: bytes = b""
    #: The substring to search for, up to 1,024 bytes long. It can appear anywhere in the key after the prefix.
    contains: bytes = b""
    #: Whether to include deleted keys that have not been compacted yet.
    deleted: bool = False
    #: The position to resume from, taken from the ``next`` field of the previous page.
    start: bytes = b""
    #: The page size, up to a maximum of 500. Use 0 for the default of 100.
    limit: int = 0
    #: The revision to read at. If this is 0, the search sees the latest state of each key at the time the key is
    #: scanned.
    revision: Revision = 0
    serializable: bool = False


class FoundKey(Message, frozen=True):
    """A key that matched a search."""

    #: The full key.
    key: bytes
    #: The revision at which the key was last changed.
    revision: Revision = 0
    #: Whether the key's most recent change was a deletion.
    is_deleted: bool = False


class SearchResponse(Message, frozen=True, tag=80):
    """The response to `SearchRequest`. A page can be empty even if more pages follow."""

    header: ResponseHeader
    #: The matching keys, sorted by their first 470 bytes.
    keys: tuple[FoundKey, ...] = ()
    #: The number of keys scanned to produce this page.
    searched: int = 0
    #: An opaque cursor for fetching the next page, or empty on the last page.
    next: bytes = b""
    #: The estimated number of live keys that remain to be scanned.
    keys_left: int = 0


#: Requests that read one page of results from the store.
PageRequest = ChildrenRequest | HistoryRequest | LeasePageRequest | SizesRequest | SearchRequest
BrowseRequest = OverviewRequest | PageRequest
BrowseResponse = (
    OverviewResponse
    | ChildrenResponse
    | HistoryResponse
    | LeasePageResponse
    | SizesResponse
    | SearchResponse
)
