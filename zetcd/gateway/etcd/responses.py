"""Turns our responses into the bytes of protobuf ones. Pure.

A message of protobuf is the concatenation of its fields, so every response is made of two parts:
its header, whose bytes are kept because neighbours share it, and the rest. A put without a previous
value *is* its header.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, cast, get_args

from zetcd.gateway.etcd.auth_messages import without_header
from zetcd.gateway.etcd.key_messages import (
    delete_fields,
    kv_chunks,
    put_fields,
    range_end,
    txn_fields,
)
from zetcd.gateway.etcd.own_calls import RESPONSES, response_body
from zetcd.gateway.etcd.proto import kv_pb2
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.auth import AuthResponse
from zetcd.messages.base import Message
from zetcd.messages.browse import BrowseResponse
from zetcd.messages.cluster import (
    AlarmResponse,
    DefragmentResponse,
    DowngradeResponse,
    HashKVResponse,
    HealthResponse,
    Member,
    MemberAddResponse,
    MemberListResponse,
    MemberPromoteResponse,
    MemberRemoveResponse,
    MemberUpdateResponse,
    MoveLeaderResponse,
    StatusResponse,
)
from zetcd.messages.kv import (
    CompactionResponse,
    DeleteRangeResponse,
    KeyValue,
    PutResponse,
    RangeResponse,
    ResponseHeader,
    TxnResponse,
)
from zetcd.messages.lease import (
    LeaseGrantResponse,
    LeaseKeepAliveResponse,
    LeaseLeasesResponse,
    LeaseRevokeResponse,
    LeaseTimeToLiveResponse,
)
from zetcd.messages.limits import LimitListResponse, LimitSetResponse
from zetcd.scalars import NodeID, Revision, Term
from zetcd.varint import bytes_field, number_field, varint
from zetcd.version import API_MINOR

#: Tag of field 1, length-delimited: every response's header.
_HEADER_TAG: Final = b"\x0a"
#: What etcd has for the compacted revision of a store that was never compacted.
_NEVER_COMPACTED: Final = -1
#: Far from the numbers that etcd may give to further fields of a DowngradeResponse.
_IS_ENABLED: Final = 100


def key_value(kv: KeyValue) -> kv_pb2.KeyValue:
    """Return a key at some revision."""
    return kv_pb2.KeyValue(
        key=kv.key,
        create_revision=kv.create_revision,
        mod_revision=kv.mod_revision,
        version=kv.version,
        value=kv.value,
        lease=kv.lease,
    )


def member(message: Member) -> pb.Member:
    """Return a member."""
    return pb.Member(
        ID=message.id,
        name=message.name,
        peerURLs=message.peer_urls,
        clientURLs=message.client_urls,
        isLearner=message.is_learner,
    )


class Responses:
    """Encodes responses of one member.

    Every method returns the whole message; ``encode`` finds the right one.
    """

    def __init__(self, cluster_id: int, member_id: NodeID) -> None:
        """Make a header's constant part."""
        self._cluster_id = cluster_id
        self._member_id = member_id
        #: What the headers of this member begin with, and the one that was written last.
        self._ids = pb.ResponseHeader(
            cluster_id=cluster_id, member_id=member_id
        ).SerializeToString()
        self._last_revision: Revision = 0
        self._last_term: Term = 0
        self._last_header = b""
        self._encoders: dict[type[Message], Callable[..., bytes]] = {
            PutResponse: self.put,
            RangeResponse: self.range,
            DeleteRangeResponse: self.delete_range,
            TxnResponse: self.txn,
            CompactionResponse: self._header_only,
            LeaseGrantResponse: self.lease_grant,
            LeaseRevokeResponse: self._header_only,
            LeaseKeepAliveResponse: self.lease_keep_alive,
            LeaseTimeToLiveResponse: self.lease_time_to_live,
            LeaseLeasesResponse: self.lease_leases,
            MemberListResponse: self.member_list,
            MemberAddResponse: self.member_add,
            MemberRemoveResponse: self.member_list,
            MemberUpdateResponse: self.member_list,
            MemberPromoteResponse: self.member_list,
            StatusResponse: self.status,
            HealthResponse: self.health,
            HashKVResponse: self.hash_kv,
            DefragmentResponse: self.without_header,
            MoveLeaderResponse: self.without_header,
            DowngradeResponse: self.downgrade,
            AlarmResponse: self.alarm,
            **dict.fromkeys(get_args(AuthResponse), self.auth),
            **dict.fromkeys(RESPONSES, self._own),
        }

    def encode(self, response: Message) -> bytes:
        """Return any response of our API as the bytes of etcd's counterpart."""
        return self._encoders[type(response)](response)

    def header_message(self, header: ResponseHeader) -> pb.ResponseHeader:
        """Return a header with the ids of this member."""
        return pb.ResponseHeader(
            cluster_id=self._cluster_id,
            member_id=self._member_id,
            revision=header.revision,
            raft_term=header.raft_term,
        )

    def header(self, header: ResponseHeader) -> bytes:
        """Return the field ``header`` that all responses have as their first."""
        revision, term = header.revision, header.raft_term
        if revision != self._last_revision or term != self._last_term or not self._last_header:
            # By hand: every put has a revision of its own.
            data = self._ids
            if revision:
                data += b"\x18" + varint(revision)
            if term:
                data += b"\x20" + varint(term)
            self._last_revision, self._last_term = revision, term
            self._last_header = _HEADER_TAG + varint(len(data)) + data
        return self._last_header

    def _header_only(self, response: CompactionResponse | LeaseRevokeResponse) -> bytes:
        return self.header(response.header)

    def put(self, response: PutResponse) -> bytes:
        """Return a PutResponse."""
        header = self.header(response.header)
        return header if response.prev_kv is None else header + put_fields(response)

    def range(self, response: RangeResponse) -> bytes:
        """Return a RangeResponse."""
        return b"".join([self.header(response.header), *kv_chunks(response), range_end(response)])

    def delete_range(self, response: DeleteRangeResponse) -> bytes:
        """Return a DeleteRangeResponse."""
        return self.header(response.header) + delete_fields(response)

    def txn(self, response: TxnResponse) -> bytes:
        """Return a TxnResponse."""
        return self.header(response.header) + txn_fields(response)

    def lease_grant(self, response: LeaseGrantResponse) -> bytes:
        """Return a LeaseGrantResponse."""
        rest = pb.LeaseGrantResponse(ID=response.id, TTL=response.ttl)
        return self.header(response.header) + rest.SerializeToString()

    def lease_keep_alive(self, response: LeaseKeepAliveResponse) -> bytes:
        """Return a LeaseKeepAliveResponse."""
        rest = pb.LeaseKeepAliveResponse(ID=response.id, TTL=response.ttl)
        return self.header(response.header) + rest.SerializeToString()

    def lease_time_to_live(self, response: LeaseTimeToLiveResponse) -> bytes:
        """Return a LeaseTimeToLiveResponse."""
        rest = pb.LeaseTimeToLiveResponse(
            ID=response.id, TTL=response.ttl, grantedTTL=response.granted_ttl, keys=response.keys
        )
        return self.header(response.header) + rest.SerializeToString()

    def lease_leases(self, response: LeaseLeasesResponse) -> bytes:
        """Return a LeaseLeasesResponse."""
        rest = pb.LeaseLeasesResponse(leases=[pb.LeaseStatus(ID=each) for each in response.leases])
        return self.header(response.header) + rest.SerializeToString()

    def member_add(self, response: MemberAddResponse) -> bytes:
        """Return a MemberAddResponse."""
        rest = pb.MemberAddResponse(
            member=member(response.member), members=[member(each) for each in response.members]
        )
        return self.header(response.header) + rest.SerializeToString()

    def member_list(
        self,
        response: MemberListResponse
        | MemberRemoveResponse
        | MemberUpdateResponse
        | MemberPromoteResponse,
    ) -> bytes:
        """Return a MemberListResponse; the other three have the same fields."""
        rest = pb.MemberListResponse(members=[member(each) for each in response.members])
        return self.header(response.header) + rest.SerializeToString()

    def status(self, response: StatusResponse) -> bytes:
        """Return a StatusResponse; the version is that of the API, which clients look at."""
        rest = pb.StatusResponse(
            version=response.version,
            dbSize=response.db_size,
            leader=response.leader,
            raftIndex=response.raft_index,
            raftTerm=response.raft_term,
            raftAppliedIndex=response.raft_applied_index,
            errors=response.errors,
            dbSizeInUse=response.db_size_in_use,
            isLearner=response.is_learner,
            storageVersion=response.storage_version,
            dbSizeQuota=response.db_size_quota,
            downgradeInfo=pb.DowngradeInfo(),
        )
        return self.header(response.header) + rest.SerializeToString()

    def health(self, response: HealthResponse) -> bytes:
        """Return the answer of zetcd's own method: header, verdict and removed members."""
        removed = [bytes_field(3, member(each).SerializeToString()) for each in response.removed]
        verdict = bytes_field(2, response.verdict.encode())
        return b"".join([self.header(response.header), verdict, *removed])

    def downgrade(self, response: DowngradeResponse) -> bytes:
        """Return a DowngradeResponse with the version of etcd's API, which stays, and one field of zetcd's own."""
        rest = pb.DowngradeResponse(version=API_MINOR).SerializeToString()
        return self.header(response.header) + rest + number_field(_IS_ENABLED, response.is_enabled)

    def _own(self, response: BrowseResponse | LimitSetResponse | LimitListResponse) -> bytes:
        return self.header(response.header) + response_body(response)

    def hash_kv(self, response: HashKVResponse) -> bytes:
        """Return a HashKVResponse."""
        rest = pb.HashKVResponse(
            hash=response.hash,
            compact_revision=response.compact_revision or _NEVER_COMPACTED,
            hash_revision=response.hash_revision,
        )
        return self.header(response.header) + rest.SerializeToString()

    def hash(self, response: HashKVResponse) -> bytes:
        """Return a HashResponse."""
        rest = pb.HashResponse(hash=response.hash)
        return self.header(response.header) + rest.SerializeToString()

    def without_header(self, response: DefragmentResponse | MoveLeaderResponse) -> bytes:
        """Return a response whose only field, the header, etcd leaves out."""
        return b""

    def alarm(self, response: AlarmResponse) -> bytes:
        """Return an AlarmResponse."""
        rest = pb.AlarmResponse(
            alarms=[
                pb.AlarmMember(memberID=each.member_id, alarm=cast(pb.AlarmType, each.alarm))
                for each in response.alarms
            ]
        )
        return self.header(response.header) + rest.SerializeToString()

    def auth(self, response: AuthResponse) -> bytes:
        """Return the response to a call of the service Auth."""
        return self.header(response.header) + without_header(response)
