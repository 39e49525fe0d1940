"""Clients for etcd's Lock and Election services that retry calls, cancel them and sometimes freeze."""

from __future__ import annotations

from functools import partial

from tests.simulation.client import Client, Scene
from tests.simulation.connections import EtcdRequest, Request
from tests.simulation.history import Call, Outcome
from tests.simulation.invariants.one_owner import (
    CAMPAIGN,
    LEADER,
    LOCK,
    OBSERVE,
    PROCLAIM,
    RESIGN,
    UNLOCK,
)
from zetcd.common.scalars import LeaseID
from zetcd.gateway.etcd.proto import v3election_pb2 as election
from zetcd.gateway.etcd.proto import v3lock_pb2 as lock
from zetcd.messages.kv import Compare, CompareResult, CompareTarget, TxnRequest
from zetcd.messages.lease import LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest

_NAME = b"lock"
_RENEW_SECONDS = 0.7
#: Timeouts for Lock and Campaign calls, in seconds. They are chosen so that a call may be canceled before its first
#: step, between two steps, or while it is waiting.
_PATIENCES = (0.001, 0.005, 0.05, 0.5, 3.0)


class Locker(Client):
    """Repeatedly obtains a lease, tries a few times to acquire a lock, holds it briefly and releases it."""

    def __init__(self, number: int, scene: Scene) -> None:
        super().__init__(f"locker {number}", scene, is_native=False)
        self._lease: LeaseID = 0
        self._is_election = False
        #: Whether the client is frozen and never renews its lease.
        self._is_frozen = False
        self._steps_left = 0
        #: The key that the client currently owns. For a lock, ``rev`` is 0.
        self._owned: election.LeaderKey | None = None
        self._proclaimed = 0

    def start(self) -> None:
        """Start over with a new lease after a random delay."""
        self._lease, self._owned = 0, None
        self.later(self._grant, 0.05, 0.6)

    def _grant(self) -> None:
        self.ask(LeaseGrantRequest(2, self.scene.next_lease_id()), self._granted)

    def _granted(self, call: Call) -> None:
        if call.outcome is not Outcome.OK:
            self.move()
            self.start()
            return
        self._lease = call.answer.id
        self._is_election = self.rng.random() < 0.5
        self._is_frozen = self.rng.random() < 0.25
        self._steps_left = self.rng.randint(2, 6)
        if not self._is_frozen:
            self.later(partial(self._renew, self._lease), _RENEW_SECONDS, _RENEW_SECONDS)
        self._step()

    def _renew(self, lease: LeaseID) -> None:
        if lease == self._lease:
            self.ask(LeaseKeepAliveRequest(lease))
            self.later(partial(self._renew, lease), _RENEW_SECONDS, _RENEW_SECONDS)

    def _step(self) -> None:
        self._steps_left -= 1
        if self.rng.random() < 0.3:
            self.move()
        if self.rng.random() < 0.05:
            # Use a separate lock, because the lease that the server grants will outlast the run.
            message = lock.LockRequest(name=b"without-lease")
            self.ask(
                EtcdRequest(LOCK, message, lock.LockResponse), None, self.rng.choice(_PATIENCES)
            )
        if self._steps_left < 0:
            self._let_go()
        elif self._owned is None or self.rng.random() < 0.4:
            if self.rng.random() < 0.1:
                self.connection.stall(self.rng.uniform(0.0, 0.5))
            self.ask(self._acquiring(), self._acquired, self.rng.choice(_PATIENCES))
        else:
            self.ask(self._while_owning(self._owned), lambda _: self.later(self._step))

    def _value(self) -> bytes:
        self._proclaimed += 1
        return b"%b: %d" % (self.name.encode(), self._proclaimed)

    def _acquiring(self) -> EtcdRequest:
        if not self._is_election:
            return EtcdRequest(
                LOCK, lock.LockRequest(name=_NAME, lease=self._lease), lock.LockResponse
            )
        message = election.CampaignRequest(name=_NAME, lease=self._lease, value=self._value())
        return EtcdRequest(CAMPAIGN, message, election.CampaignResponse)

    def _acquired(self, call: Call) -> None:
        if call.outcome is Outcome.OK:
            (response,) = call.answer
            self._owned = (
                response.leader if self._is_election else election.LeaderKey(key=response.key)
            )
        self.later(self._step, 0.0, 0.1)

    def _while_owning(self, owned: election.LeaderKey) -> Request:
        draw = self.rng.random()
        if draw < 0.3 or not self._is_election:
            # Check whether the client still owns the key.
            return TxnRequest((Compare(CompareResult.GREATER, CompareTarget.CREATE, owned.key, 0),))
        if draw < 0.6:
            message = election.ProclaimRequest(leader=owned, value=self._value())
            return EtcdRequest(PROCLAIM, message, election.ProclaimResponse)
        path = LEADER if draw < 0.8 else OBSERVE
        asked = election.LeaderRequest(name=_NAME)
        return EtcdRequest(path, asked, election.LeaderResponse, is_endless=path == OBSERVE)

    def _let_go(self) -> None:
        owned = self._owned
        if self._is_frozen and self.rng.random() < 0.5:
            self.start()
            return
        request: Request = LeaseRevokeRequest(self._lease)
        if owned is not None and self._is_election:
            message = election.ResignRequest(leader=owned)
            request = EtcdRequest(RESIGN, message, election.ResignResponse)
        elif owned is not None:
            request = EtcdRequest(UNLOCK, lock.UnlockRequest(key=owned.key), lock.UnlockResponse)
        self.ask(request, lambda _: self.start())
