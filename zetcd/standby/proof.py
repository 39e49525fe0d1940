"""Compares a standby with its source, key by key, at a given revision.

``HashKV`` cannot be used for this, because the two clusters' hashes are not comparable.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import zip_longest
from typing import Final, NamedTuple

from zetcd.errors import NotConnected
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.kv import KeyValue
from zetcd.messages.standby import KeysQuery
from zetcd.runtime.standby_socket import MemberSocket
from zetcd.standby.fence import SourceFence
from zetcd.standby.source import SourceClient

#: The target page size when reading keys from the source. Larger pages are more efficient, because etcd counts all
#: remaining keys on every request.
_PAGE_BYTES: Final = 4 * 1024 * 1024
_PAGE_KEYS_FIRST: Final = 16
_PAGE_KEYS_MAX: Final = 4096
_PAGE_SECONDS: Final = 30.0
_FIELDS: Final = ("value", "create_revision", "mod_revision", "version", "lease")


class Comparison(NamedTuple):
    """The result of comparing a standby with its source."""

    equal_keys: int
    #: A description of the first difference found, or an empty string if the stores match.
    difference: str = ""


def compare(
    source: SourceClient, fence: SourceFence, member: MemberSocket, revision: int
) -> Comparison:
    """Compare keys, values, revisions, versions and lease ids. Both stores must have reached ``revision``.

    Raises:
        SourceError: the source did not respond or has compacted the revision.
        NotConnected: the member did not respond or has compacted the revision.
    """
    count = 0
    for theirs, ours in zip_longest(
        _read_source(source, fence, revision), _read_standby(member, revision)
    ):
        if theirs != ours:
            return Comparison(count, _difference(theirs, ours))
        count += 1
    return Comparison(count)


def _difference(theirs: KeyValue | None, ours: KeyValue | None) -> str:
    if theirs is not None and (ours is None or theirs.key < ours.key):
        return f"key {_format_value(theirs)} is missing from the standby"
    assert ours is not None
    if theirs is None or ours.key < theirs.key:
        return f"key {_format_value(ours)} is missing from the source"
    fields = [each for each in _FIELDS if getattr(theirs, each) != getattr(ours, each)]
    return f"key {_format_value(ours)} has mismatched fields: {', '.join(fields)}"


def _format_value(kv: KeyValue) -> str:
    return repr(kv.key.decode(errors="backslashreplace"))


def _read_source(source: SourceClient, fence: SourceFence, revision: int) -> Iterator[KeyValue]:
    # Use a serializable read, because a zetcd source has already become a standby by the time of the final comparison.
    request = pb.RangeRequest(
        key=b"\0", range_end=b"\0", limit=_PAGE_KEYS_FIRST, revision=revision, serializable=True
    )
    while True:
        page = source.call("KV/Range", request, pb.RangeResponse, _PAGE_SECONDS)
        fence.check_cluster(page.header.cluster_id)
        for kv in page.kvs:
            yield KeyValue(
                kv.key, kv.create_revision, kv.mod_revision, kv.version, kv.value, kv.lease
            )
        if not page.more:
            return
        request.key = page.kvs[-1].key + b"\0"
        fitting = len(page.kvs) * _PAGE_BYTES // page.ByteSize()
        request.limit = max(1, min(fitting, 2 * request.limit, _PAGE_KEYS_MAX))


def _read_standby(member: MemberSocket, revision: int) -> Iterator[KeyValue]:
    query = KeysQuery(revision)
    while True:
        page = member.keys(query, _PAGE_SECONDS)
        if page.refusal:
            raise NotConnected(page.refusal)
        yield from page.kvs
        if not page.next_key:
            return
        query = KeysQuery(revision, page.next_key)
