"""Executes range requests and read-only transactions incrementally, reading at a single revision throughout.

A range is sent in parts as it is read. A transaction response is a single message in both protocols, so it is built in
memory and is subject to the size limit for in-memory responses.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator
from typing import Final

from msgspec.structs import replace

from zetcd.common.scalars import Revision
from zetcd.core.mvcc.budget import KV_OVERHEAD_BYTES, Meter, response_bytes
from zetcd.core.mvcc.compares import holds_for_missing, is_true
from zetcd.core.mvcc.encoded_keys import EncodedKeys
from zetcd.core.mvcc.range import RangeChunk, RangeCursor, execute_range
from zetcd.core.mvcc.reading import BYTES_PER_WORK
from zetcd.errors import Compacted, FutureRev
from zetcd.gateway.pending import Pending
from zetcd.gateway.reads.long_lists import LongList, ResponseSize
from zetcd.gateway.reads.turn import ReadIteration, Slice, Slices
from zetcd.messages.kv import (
    Compare,
    CompareTarget,
    KeyValue,
    RangeRequest,
    RangeResponse,
    ResponseHeader,
    TxnRequest,
    TxnResponse,
)

#: Number of keys in the first chunk of a range. The number doubles with each later chunk, but only while the chunks
#: remain small in bytes. This keeps large values from slowing down a step.
_CHUNK_KEYS_FIRST: Final = 64
_CHUNK_KEYS_MAX: Final = 1_024
#: A page of up to this many keys is read as a single chunk if its size in bytes is small enough. Kubernetes requests
#: 500 keys per page.
_PAGE_KEYS_MAX: Final = 512
#: Memory overhead of representing a key as a Python object.
_KEY_OBJECT_BYTES: Final = 200
#: Work budget for each step of a transaction.
_TXN_STEP_COST: Final = 500


class EncodedRange(RangeResponse, frozen=True):
    """A full or partial range response that uses ``encoded_kvs`` instead of ``kvs``. Internal to the gateway.

    The keys are encoded as they are read. This form is meant for recipients that only forward the keys.
    """

    #: The keys, each encoded by `GatewayOptions.encode_key`.
    encoded_kvs: tuple[bytes, ...] = ()


class _Chunks:
    """Reads a range in chunks, counting each chunk against the request's budget."""

    def __init__(
        self,
        context: ReadIteration,
        request: RangeRequest,
        meter: Meter,
        encoded: EncodedKeys | None = None,
    ) -> None:
        self._context = context
        self._meter = meter
        self.cursor = RangeCursor(
            request,
            recent=context.recent,
            sort_bytes_max=context.memory_bytes_max,
            encoded=encoded,
        )
        self._keys_max = request.limit if 0 < request.limit <= _PAGE_KEYS_MAX else _CHUNK_KEYS_FIRST
        self._counted_keys = 0

    def take(self, bytes_max: int) -> tuple[RangeChunk, int]:
        """Return the next chunk and its size in bytes."""
        iteration, cursor = self._context, self.cursor
        chunk = cursor.next_chunk(iteration.view, keys_max=self._keys_max, bytes_max=bytes_max)
        self._meter.charge_keys(max(0, cursor.live_count - self._counted_keys))
        self._counted_keys = max(self._counted_keys, cursor.live_count)
        size = response_bytes(chunk.kvs)
        size += cursor.encoded_bytes + KV_OVERHEAD_BYTES * len(cursor.encoded_kvs)
        if size < iteration.fragment_bytes // 8:
            self._keys_max = min(self._keys_max * 2, _CHUNK_KEYS_MAX)
        return chunk, size


def read_range(
    iteration: ReadIteration,
    request: RangeRequest,
    meter: Meter,
    encoded: EncodedKeys | None = None,
    is_sizing: Callable[[], bool] | None = None,
) -> Slices:
    """Read a range, sending it in parts if it is large. If ``encoded`` is set, parts may be `EncodedRange`s.

    As in etcd, the last key is sent in the final message. kube-apiserver stops reading the stream once its page is
    full, so it would otherwise never see the revision and count.

    Once ``is_sizing`` returns True, the recipient only measures the remaining parts, so their values may be blank.
    """
    header = iteration.header()
    chunks = _Chunks(iteration, request, meter, encoded)
    kvs: list[KeyValue] = []
    encoded_kvs: list[bytes] = []
    size = 0
    while True:
        chunk, chunk_bytes = chunks.take(iteration.fragment_bytes - size)
        meter.charge_response(chunk_bytes)
        kvs += chunk.kvs
        encoded_kvs += chunks.cursor.encoded_kvs
        size += chunk_bytes
        if chunk.is_last:
            yield Slice(chunk.visited, _response(header, kvs, encoded_kvs, chunk), is_last=True)
            return
        part, count = None, len(kvs) + len(encoded_kvs)
        is_enough = size >= iteration.fragment_bytes // 2 or count >= 4 * _CHUNK_KEYS_MAX
        sent = count if chunks.cursor.has_next else count - 1
        if sent > 0 and (is_enough or iteration.is_memory_low):
            part = _response(header, kvs[:sent], encoded_kvs[:sent], chunk)
            kvs = kvs[sent:]
            encoded_kvs = encoded_kvs[sent:]
            count -= sent
            size = response_bytes(kvs) + sum(map(len, encoded_kvs))
        held = chunks.cursor.held_bytes + size + _KEY_OBJECT_BYTES * count
        yield Slice(chunk.visited, part, is_last=False, held_bytes=held)
        if is_sizing is not None and is_sizing():
            chunks.cursor.begin_sizing()


def _response(
    header: ResponseHeader, kvs: list[KeyValue], encoded_kvs: list[bytes], last: RangeChunk
) -> RangeResponse:
    if encoded_kvs:
        return EncodedRange(header, (), last.more, last.count, tuple(encoded_kvs))
    return RangeResponse(header, tuple(kvs), last.more, last.count)


def read_txn(
    iteration: ReadIteration, pending: Pending, request: TxnRequest, meter: Meter
) -> Slices:
    """Execute a read-only transaction. Several small operations may be combined into one step."""
    cost = 0
    for step in _TxnReader(iteration, request, meter).steps(pending):
        cost += step.cost
        if step.is_last or cost >= _TXN_STEP_COST:
            yield step._replace(cost=cost)
            cost = 0


class _TxnReader:
    """Executes a single read-only transaction."""

    def __init__(self, context: ReadIteration, request: TxnRequest, meter: Meter) -> None:
        self._context = context
        self._request = request
        self._meter = meter
        self._header = context.header()
        self._size = ResponseSize(context.unsplit_bytes_max)

    def steps(self, pending: Pending) -> Iterator[Slice]:
        """Evaluate the comparisons, then read the ranges in the selected branch."""
        succeeded = True
        for compare in self._request.compare:
            succeeded = yield from self._evaluate_compare(compare)
            if not succeeded:
                break
        branch = self._request.success if succeeded else self._request.failure
        ranges = [self._pin_revision(each) for each in branch if isinstance(each, RangeRequest)]
        assert len(ranges) == len(branch), "a read-only transaction must not contain writes"
        responses: list[RangeResponse] = []
        for each in ranges:
            responses.append((yield from self._range(each)))  # noqa: PERF401 - no yield in a comprehension
        pending.parts_bytes = self._size.encoded_bytes
        yield Slice(
            cost=1, response=TxnResponse(self._header, succeeded, tuple(responses)), is_last=True
        )

    def _pin_revision(self, request: RangeRequest) -> RangeRequest:
        """Pin a range request to an explicit revision. Raise an error if that revision is not available."""
        revision: Revision = request.revision or self._header.revision
        if revision < 0:
            # etcd also fails here, although the same range request outside a transaction would read the current
            # revision.
            raise Compacted
        if revision > self._header.revision:
            raise FutureRev
        self._context.view.resolve_revision(revision)
        return replace(request, revision=revision)

    def _evaluate_compare(self, compare: Compare) -> Generator[Slice, None, bool]:
        """Return whether a comparison is true for its key, or for every key in its range."""
        is_of_values = compare.target is CompareTarget.VALUE
        request = RangeRequest(
            compare.key, compare.range_end, 0, self._header.revision, keys_only=not is_of_values
        )
        chunks = _Chunks(self._context, request, self._meter)
        while True:
            chunk, _ = chunks.take(self._context.fragment_bytes)
            holds = all(is_true(compare, _field_of(kv, compare.target)) for kv in chunk.kvs)
            yield Slice(chunk.visited + len(chunk.kvs) // 2)
            if not holds or (chunk.is_last and chunk.count):
                return holds
            if chunk.is_last:
                return holds_for_missing(compare)

    def _range(self, request: RangeRequest) -> Generator[Slice, None, RangeResponse]:
        kvs: LongList[KeyValue] = LongList(self._size)
        header = ResponseHeader(self._header.revision, 0)
        if not request.range_end:
            one = execute_range(self._context.view, request)
            size = response_bytes(one.kvs)
            self._meter.charge_keys(len(one.kvs))
            self._meter.charge_response(size)
            kvs.extend(one.kvs, size)
            yield Slice(4 + size // BYTES_PER_WORK, held_bytes=self._size.bytes)
            return RangeResponse(header, kvs.field(), one.more, one.count)
        chunks = _Chunks(self._context, request, self._meter)
        while True:
            chunk, size = chunks.take(self._context.fragment_bytes)
            self._meter.charge_response(size)
            kvs.extend(chunk.kvs, size)
            yield Slice(chunk.visited, held_bytes=self._size.bytes + chunks.cursor.held_bytes)
            if chunk.is_last:
                return RangeResponse(header, kvs.field(), chunk.more, chunk.count)


def _field_of(kv: KeyValue, target: CompareTarget) -> int | bytes:
    if target is CompareTarget.MOD:
        return kv.mod_revision
    if target is CompareTarget.CREATE:
        return kv.create_revision
    if target is CompareTarget.VERSION:
        return kv.version
    return kv.value if target is CompareTarget.VALUE else kv.lease
