"""Clients that send random key-value, lease and cluster requests over either protocol."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from tests.simulation.client import Client, Scene
from tests.simulation.connections import EtcdRequest, Request
from tests.simulation.draws import Draws
from tests.simulation.history import Call, Outcome
from tests.simulation.invariants.answers import RANGE_STREAM
from zetcd.api import protobuf
from zetcd.client.grpc.translation import SNAPSHOT
from zetcd.common.scalars import LeaseID
from zetcd.errors import LeaseNotFound, NoSpace
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.browse import ChildrenRequest, HistoryRequest, LeasePageRequest
from zetcd.messages.cluster import (
    AlarmAction,
    AlarmRequest,
    AlarmType,
    HashKVRequest,
    MemberListRequest,
    MoveLeaderRequest,
    SnapshotReadRequest,
    StatusRequest,
)
from zetcd.messages.kv import CompactionRequest, PutTTLRequest
from zetcd.messages.lease import (
    LeaseGrantRequest,
    LeaseGrantResponse,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseLeasesRequest,
    LeaseRevokeRequest,
    LeaseTimeToLiveRequest,
)

#: Disarms the alarm that the clients raise.
DISARM: Final = AlarmRequest(AlarmAction.DEACTIVATE, 1, AlarmType.NOSPACE)
#: The fraction of reads for each client. One client sends almost only reads, so that it remains active when writes are
#: blocked.
_READ_SHARES: Final = (0.35, 0.95, 0.1)
_LEASES_MAX: Final = 3

#: A list of request generators with their selection weights.
Menu = list[tuple[float, Callable[[], Request]]]


class RandomClient(Client):
    """Sends random calls one at a time or in small groups, and switches members after a timeout."""

    def __init__(self, number: int, scene: Scene) -> None:
        is_native = (scene.world.seed + number) % 2 == 0
        super().__init__(f"client {number}", scene, is_native=is_native)
        self._leases: list[LeaseID] = []
        self._draws = Draws(f"{number}", self.rng, scene.reference, self._leases)
        self._read_share = _READ_SHARES[number % len(_READ_SHARES)]
        self._reads, self._writes = self._read_menu(), self._write_menu()
        self._open_count = 0

    def _read_menu(self) -> Menu:
        draws = self._draws
        return [
            (50, draws.range),
            (25, draws.reading_txn),
            (4, self._streamed_range),
            (3, lambda: LeaseTimeToLiveRequest(self._lease(), draws.chance(0.5))),
            (2, LeaseLeasesRequest),
            (2, lambda: MemberListRequest(draws.chance(0.7))),
            (2, AlarmRequest),
            (1, StatusRequest),
            (1, lambda: HashKVRequest(draws.revision() if draws.chance(0.7) else 0)),
            (1, self._snapshot),
            (1, lambda: ChildrenRequest(b"key-", serializable=draws.chance(0.3))),
            (1, lambda: HistoryRequest(draws.key(), limit=3, serializable=draws.chance(0.3))),
            (1, lambda: LeasePageRequest(serializable=draws.chance(0.3))),
        ]

    def _write_menu(self) -> Menu:
        draws = self._draws
        return [
            (48, draws.put),
            (25, draws.txn),
            (9, draws.delete),
            (9, self._grant_or_revoke),
            (2, self._put_with_ttl),
            (5, lambda: CompactionRequest(draws.revision(), physical=draws.chance(0.5))),
            (0.3, lambda: AlarmRequest(AlarmAction.ACTIVATE, 1, AlarmType.NOSPACE)),
            (1, lambda: MoveLeaderRequest(self.rng.choice(self.scene.nodes[:3]).node_id)),
        ]

    def start(self) -> None:
        """Schedule the next call after a random delay."""
        self.later(self._next)

    def _next(self) -> None:
        if self.rng.random() < 0.1:
            self.move()
        if self._leases and self.rng.random() < 0.2:
            self.ask(LeaseKeepAliveRequest(self._lease()), self._note)
        is_read = self.rng.random() < self._read_share
        weights, makers = zip(*(self._reads if is_read else self._writes), strict=True)
        self._open_count = self.rng.choice((1, 1, 1, 1, 2, 4))
        for make in self.rng.choices(makers, weights, k=self._open_count):
            self.ask(make(), self._ended)

    def _ended(self, call: Call) -> None:
        self._note(call)
        self._open_count -= 1
        if not self._open_count:
            if call.outcome is not Outcome.OK and self.rng.random() < 0.5:
                self.move()
            self.start()

    def _note(self, call: Call) -> None:
        answer = call.answer
        if isinstance(answer, LeaseGrantResponse):
            self._leases.append(answer.id)
        elif isinstance(answer, LeaseKeepAliveResponse) and answer.ttl <= 0:
            self._leases[:] = [each for each in self._leases if each != answer.id]
        elif isinstance(answer, LeaseNotFound):
            del self._leases[:1]
        elif isinstance(answer, NoSpace) and self.rng.random() < 0.3:
            self.ask(DISARM)

    def _lease(self) -> LeaseID:
        return self.rng.choice(self._leases or [1])

    def _grant_or_revoke(self) -> Request:
        if self._leases and (len(self._leases) >= _LEASES_MAX or self.rng.random() < 0.2):
            return LeaseRevokeRequest(self._leases.pop())
        lease = self.scene.next_lease_id() if self.rng.random() < 0.7 else 0
        return LeaseGrantRequest(self.rng.randint(1, 4), lease)

    def _put_with_ttl(self) -> Request:
        draws = self._draws
        if not self.is_native:
            return draws.put()
        return PutTTLRequest(draws.key(), draws.value(), self.rng.randint(1, 4), draws.chance(0.5))

    def _streamed_range(self) -> Request:
        request = self._draws.range(is_plain=True)
        if self.is_native:
            return request
        message = pb.RangeRequest.FromString(protobuf.encode(request))
        return EtcdRequest(RANGE_STREAM, message, pb.RangeStreamResponse)

    def _snapshot(self) -> Request:
        if self.is_native:
            return SnapshotReadRequest()
        return EtcdRequest(SNAPSHOT, pb.SnapshotRequest(), pb.SnapshotResponse)
