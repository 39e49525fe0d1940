"""Generates keys for the console's queries, and models how they are grouped."""

from __future__ import annotations

from hypothesis import strategies as st

from tests.unit.gateway.etcd.stage import EtcdStage
from zetcd.config.sections import GatewayConfig
from zetcd.core.mvcc.budget import Meter
from zetcd.core.mvcc.view import View
from zetcd.gateway.reads.turn import ReadIteration
from zetcd.messages.kv import DeleteRangeRequest, PutRequest

#: The long part produces keys that the index stores by hash.
PARTS = st.sampled_from([b"a", b"b", b"/", b"/", b"\xff", b"\0", b"L" * 470])
TEXTS = st.lists(PARTS, max_size=2).map(b"".join)
KEYS = st.lists(PARTS, min_size=1, max_size=5).map(b"".join)


def stored(changes):
    """Apply the changes, and return the store and a model that maps keys to value sizes at each revision."""
    stage, states = EtcdStage(), {1: {}}
    for key, size in changes:
        state = dict(states[max(states)])
        stage.store([DeleteRangeRequest(key) if size is None else PutRequest(key, bytes(size))])
        if size is not None:
            states[max(states) + 1] = state | {key: size}
        elif state.pop(key, None) is not None:
            states[max(states) + 1] = state
    return stage, states


def answer(stage, read, request, budget, *more):
    turn = ReadIteration(GatewayConfig())
    with stage.backend.read() as turn.transaction:
        turn.view = View(turn.transaction)
        *_, last = read(turn, request, Meter(budget), *more)
    return last.response


def model_child(key, prefix, separator):
    rest = key[len(prefix) :] if prefix or not separator else key.lstrip(separator)
    _, found, tail = rest.partition(separator) if separator else (b"", b"", b"")
    return (key[: len(key) - len(tail)], True) if found else (key, False)
