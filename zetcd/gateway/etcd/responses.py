"""Encodes zetcd responses as protobuf. This module does no I/O.

A protobuf message is just the concatenation of its fields, so the header and the remaining fields are encoded
separately. The encoded header is cached, because consecutive responses often share it. A put response with no previous
value consists of the header alone.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, cast

from msgspec.structs import replace

from zetcd.api import protobuf
from zetcd.common.scalars import NodeID, Revision, Term
from zetcd.common.varint import number_field, varint
from zetcd.common.version import API_MINOR
from zetcd.gateway.etcd.key_messages import (
    delete_fields,
    kv_chunks,
    put_fields,
    range_end,
    txn_fields,
)
from zetcd.gateway.etcd.proto import kv_pb2
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.base import Message
from zetcd.messages.cluster import (
    DefragmentResponse,
    DowngradeResponse,
    HashKVResponse,
    MoveLeaderResponse,
    StatusResponse,
)
from zetcd.messages.kv import (
    DeleteRangeResponse,
    KeyValue,
    PutResponse,
    RangeResponse,
    ResponseHeader,
    TxnResponse,
)
from zetcd.messages.lease import LeaseKeepAliveResponse

#: The protobuf tag of the header, which is field 1 of every response.
_HEADER_TAG: Final = b"\x0a"
#: The compacted revision that etcd reports for a store that was never compacted.
_NEVER_COMPACTED: Final = -1
#: etcd fields that zetcd's structs do not have: an empty ``downgradeInfo`` and the fixed API version.
_DOWNGRADE_INFO: Final = pb.StatusResponse(downgradeInfo=pb.DowngradeInfo()).SerializeToString()
_API_VERSION: Final = pb.DowngradeResponse(version=API_MINOR).SerializeToString()


def key_value(kv: KeyValue) -> kv_pb2.KeyValue:
    """Convert a `KeyValue` into its protobuf message."""
    return kv_pb2.KeyValue(
        key=kv.key,
        create_revision=kv.create_revision,
        mod_revision=kv.mod_revision,
        version=kv.version,
        value=kv.value,
        lease=kv.lease,
    )


_Encoder = Callable[[Message], bytes]


def _encoder[M: Message](
    kind: type[M], encode: Callable[[M], bytes]
) -> tuple[type[Message], _Encoder]:
    """Pair a response type with its encoder, so that the type checker sees that the two match."""
    return kind, cast(_Encoder, encode)


class ResponseEncoder:
    """Encodes a member's responses.

    Response types that are common or that differ from etcd's have dedicated methods. All others are encoded by
    `zetcd.api.protobuf`.
    """

    def __init__(self, cluster_id: int, member_id: NodeID) -> None:
        self._cluster_id = cluster_id
        self._member_id = member_id
        #: The encoded cluster id and member id, which form the start of every header.
        self._ids = pb.ResponseHeader(
            cluster_id=cluster_id, member_id=member_id
        ).SerializeToString()
        self._last_revision: Revision = 0
        self._last_term: Term = 0
        self._last_header = b""
        self._encoders = dict(
            [
                _encoder(PutResponse, self.put),
                _encoder(RangeResponse, self.range),
                _encoder(DeleteRangeResponse, self.delete_range),
                _encoder(TxnResponse, self.txn),
                _encoder(LeaseKeepAliveResponse, self.lease_keep_alive),
                _encoder(StatusResponse, self._status),
                _encoder(HashKVResponse, self._hash_kv),
                _encoder(DowngradeResponse, self._downgrade),
                _encoder(DefragmentResponse, self._without_header),
                _encoder(MoveLeaderResponse, self._without_header),
            ]
        )

    def encode(self, response: Message) -> bytes:
        """Encode a zetcd response as the corresponding etcd protobuf message."""
        encoder = self._encoders.get(type(response))
        return self._by_numbers(response) if encoder is None else encoder(response)

    def _by_numbers(self, response: Message) -> bytes:
        return self.header(response.header) + protobuf.encode(response)  # type: ignore[attr-defined]

    def header_message(self, header: ResponseHeader) -> pb.ResponseHeader:
        """Build a protobuf header that includes the cluster id and this member's id."""
        return pb.ResponseHeader(
            cluster_id=self._cluster_id,
            member_id=self._member_id,
            revision=header.revision,
            raft_term=header.raft_term,
        )

    def header(self, header: ResponseHeader) -> bytes:
        """Return the encoded ``header`` field, which is the first field of every response."""
        revision, term = header.revision, header.raft_term
        if revision != self._last_revision or term != self._last_term or not self._last_header:
            # Every put has a new revision and therefore needs a new header, so the header is encoded by hand for speed.
            data = self._ids
            if revision:
                data += b"\x18" + varint(revision)
            if term:
                data += b"\x20" + varint(term)
            self._last_revision = revision
            self._last_term = term
            self._last_header = _HEADER_TAG + varint(len(data)) + data
        return self._last_header

    def put(self, response: PutResponse) -> bytes:
        header = self.header(response.header)
        return header if response.prev_kv is None else header + put_fields(response)

    def range(self, response: RangeResponse) -> bytes:
        return b"".join([self.header(response.header), *kv_chunks(response), range_end(response)])

    def delete_range(self, response: DeleteRangeResponse) -> bytes:
        return self.header(response.header) + delete_fields(response)

    def txn(self, response: TxnResponse) -> bytes:
        return self.header(response.header) + txn_fields(response)

    def lease_keep_alive(self, response: LeaseKeepAliveResponse) -> bytes:
        return (
            self.header(response.header)
            + number_field(2, response.id)
            + number_field(3, response.ttl)
        )

    def hash(self, response: HashKVResponse) -> bytes:
        return self.header(response.header) + number_field(2, response.hash)

    def _status(self, response: StatusResponse) -> bytes:
        return self._by_numbers(response) + _DOWNGRADE_INFO

    def _hash_kv(self, response: HashKVResponse) -> bytes:
        compacted = response.compact_revision or _NEVER_COMPACTED
        return self._by_numbers(replace(response, compact_revision=compacted))

    def _downgrade(self, response: DowngradeResponse) -> bytes:
        return self.header(response.header) + _API_VERSION + protobuf.encode(response)

    def _without_header(self, response: DefragmentResponse | MoveLeaderResponse) -> bytes:
        """Encode a header-only response as an empty message, because etcd omits the header for this response type."""
        return b""
