"""Checks that the oldest key is the sole owner of a lock or election.

The key must remain until its client releases it or its lease is gone.
"""

from __future__ import annotations

from typing import Final

from google.protobuf.message import Message as ProtoMessage

from tests.simulation.history import Call, Outcome
from tests.simulation.invariants.invariant import Invariant, Observed, require
from tests.simulation.invariants.reference import Keys, Reference
from tests.simulation.invariants.window import Window
from zetcd.api import protobuf
from zetcd.messages.kv import KeyValue
from zetcd.messages.storage import StorageApply

LOCK: Final = "/v3lockpb.Lock/Lock"
UNLOCK: Final = "/v3lockpb.Lock/Unlock"
CAMPAIGN: Final = "/v3electionpb.Election/Campaign"
PROCLAIM: Final = "/v3electionpb.Election/Proclaim"
LEADER: Final = "/v3electionpb.Election/Leader"
OBSERVE: Final = "/v3electionpb.Election/Observe"
RESIGN: Final = "/v3electionpb.Election/Resign"
_NAME: Final = "one owner"


def owner_of(name: bytes, keys: Keys) -> KeyValue | None:
    """Return the oldest key under a lock or election name."""
    queue = [kv for key, kv in keys.items() if key.startswith(name + b"/")]
    return min(queue, key=lambda kv: kv.create_revision, default=None)


def _owned(window: Window, request: ProtoMessage, response: ProtoMessage) -> KeyValue | None:
    """Return the key from a Lock or Campaign response, as of the last time in the window that it was the owner."""
    leader = getattr(response, "leader", None)
    key = response.key if leader is None else leader.key
    owners = [owner_of(request.name, keys) for keys in window.states()]
    for kv in reversed(owners):
        is_own = kv is not None and kv.key == key and request.lease in (0, kv.lease)
        if is_own and (leader is None or leader.rev == kv.create_revision):
            return kv
    return None


def check_acquired(window: Window, request: ProtoMessage, responses: list[ProtoMessage]) -> None:
    is_owner = _owned(window, request, responses[0]) is not None
    window.require(is_owner, "its key was never the oldest during the call", _NAME)


def check_unlock(window: Window, request: ProtoMessage, responses: list[ProtoMessage]) -> None:
    keys = window.keys_at(responses[0].header.revision)
    window.require(request.key not in keys, "the key is still there", _NAME)


def check_resign(window: Window, request: ProtoMessage, responses: list[ProtoMessage]) -> None:
    kv = window.keys_at(responses[0].header.revision).get(request.leader.key)
    is_gone = kv is None or kv.create_revision != request.leader.rev
    window.require(is_gone, "the key is still there", _NAME)


def check_proclaim(window: Window, request: ProtoMessage, responses: list[ProtoMessage]) -> None:
    leader = request.leader
    kv = window.keys_at(responses[0].header.revision).get(leader.key)
    is_set = kv is not None and (kv.create_revision, kv.value) == (leader.rev, request.value)
    window.require(is_set, f"the key is {kv}", _NAME)


def check_leader(window: Window, request: ProtoMessage, responses: list[ProtoMessage]) -> None:
    (response,) = responses
    owner = owner_of(request.name, window.keys_at(response.header.revision))
    told = protobuf.decode(KeyValue, response.kv.SerializeToString())
    window.require(told == owner, f"the leader is {owner}", _NAME)


class OneOwner(Invariant):
    """Tracks the keys that were reported to clients as owners. This must be listed after `Reference`."""

    def __init__(self, reference: Reference) -> None:
        self._reference = reference
        self._owned: dict[bytes, tuple[KeyValue, Call]] = {}
        self._given_up: set[bytes] = set()

    def called(self, call: Call) -> None:
        path = getattr(call.request, "path", "")
        if path in (UNLOCK, RESIGN):
            message = call.request.message
            key = message.key if path == UNLOCK else message.leader.key
            self._given_up.add(key)
            self._owned.pop(key, None)

    def answered(self, call: Call) -> None:
        if call.outcome is Outcome.OK and getattr(call.request, "path", "") in (LOCK, CAMPAIGN):
            window = Window(self._reference, call, is_linearizable=True)
            kv = _owned(window, call.request.message, call.answer[0])
            if kv is not None and kv.key not in self._given_up:
                self._owned[kv.key] = (kv, call)
                self._check()

    def commit(self, node: Observed, message: StorageApply) -> None:
        self._check()

    def _check(self) -> None:
        keys, leases = self._reference.keys[-1], self._reference.moments[-1].leases
        for key, (kv, call) in list(self._owned.items()):
            if key not in keys or keys[key].create_revision != kv.create_revision:
                del self._owned[key]
                said = f"{key!r} was deleted while its lease lives and its client owns it: {call}"
                require(kv.lease not in leases, _NAME, said)
