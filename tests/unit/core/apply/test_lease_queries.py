"""Tests that the current leader serves keep-alive and time-to-live requests after applying prior entries."""

from __future__ import annotations

import pytest

from tests.unit.core.apply.lease_queries import LEADER, ORIGIN, answers_of, query
from tests.unit.core.apply.machine import Machine
from zetcd.core.apply import lease_queries
from zetcd.core.apply.lease_queries import LeaseQueries
from zetcd.errors import BadFrame, LeaderChanged, NotLeader, RequestTooManyRequests
from zetcd.messages.codec import decoder_of
from zetcd.messages.kv import PutRequest, ResponseHeader
from zetcd.messages.lease import (
    LeaseCheckpoint,
    LeaseCheckpointRequest,
    LeaseGrantRequest,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
)
from zetcd.messages.node import LeaderInfo, LeaderQuery, LeaderResponse, Role


@pytest.fixture
def machine() -> Machine:
    machine = Machine()
    machine.lessor.promote(0.0, 0.0)
    machine.ask(LeaseGrantRequest(60, 7), PutRequest(b"b", lease=7), PutRequest(b"a", lease=7))
    return machine


@pytest.fixture
def queries(machine: Machine) -> LeaseQueries:
    return LeaseQueries(machine.applier, machine.backend)


def test_questions_are_answered_in_order(queries: LeaseQueries) -> None:
    queries.step(
        query(
            LeaseTimeToLiveRequest(7, keys=True),
            LeaseKeepAliveRequest(7),
            LeaseTimeToLiveRequest(7),
            LeaseKeepAliveRequest(8),
            LeaseTimeToLiveRequest(8, keys=True),
        )
    )
    ready = queries.ready(LEADER, 20.0)
    header = ResponseHeader(3, 1)
    assert answers_of(ready.responses) == [
        LeaseTimeToLiveResponse(header, 7, 40, 60, (b"a", b"b")),
        LeaseKeepAliveResponse(header, 7, 60),
        LeaseTimeToLiveResponse(header, 7, 60, 60),
        LeaseKeepAliveResponse(header, 8, 0),
        LeaseTimeToLiveResponse(header, 8, -1),
    ]
    assert (ready.responses[0].origin, ready.responses[0].request_id) == (ORIGIN, 5)
    assert ready.checkpoints == ()
    assert queries.ready(LEADER, 20.0).responses == ()


def test_a_query_waits_until_its_index_is_applied(machine: Machine, queries: LeaseQueries) -> None:
    queries.step(query(LeaseKeepAliveRequest(7), read_index=2))
    assert queries.ready(LEADER, 1.0).responses == ()
    machine.ask(PutRequest(b"c"))
    assert len(queries.ready(LEADER, 1.0).responses) == 1


def test_a_query_of_another_term_is_refused(queries: LeaseQueries) -> None:
    for info, error in (
        (LeaderInfo(2, 1, Role.LEADER), LeaderChanged),
        (LeaderInfo(2, 2, Role.FOLLOWER), LeaderChanged),
        (LeaderInfo(1, 0, Role.FOLLOWER), NotLeader),
    ):
        queries.step(query(LeaseKeepAliveRequest(7)))
        [answer] = queries.ready(info, 1.0).responses
        assert answer == LeaderResponse(ORIGIN, 5, b"", error.number)


def test_a_query_of_a_term_not_yet_known_waits(queries: LeaseQueries) -> None:
    queries.step(query(LeaseKeepAliveRequest(7), term=2))
    assert queries.ready(LEADER, 1.0).responses == ()
    assert len(queries.ready(LeaderInfo(2, 1, Role.LEADER), 1.0).responses) == 1


def test_a_renewal_waits_until_the_old_checkpoint_is_gone(
    machine: Machine, queries: LeaseQueries
) -> None:
    machine.apply(machine.entry(LeaseCheckpointRequest((LeaseCheckpoint(7, 20),), 1)))
    queries.step(query(LeaseKeepAliveRequest(7)))
    ready = queries.ready(LEADER, 1.0)
    assert ready.responses == ()
    assert ready.checkpoints == (LeaseCheckpoint(7, 0),)
    # The lease checkpoint is requested only once.
    assert queries.ready(LEADER, 1.0).checkpoints == ()
    machine.apply(machine.entry(LeaseCheckpointRequest(ready.checkpoints, 1)))
    [answer] = queries.ready(LEADER, 2.0).responses
    assert answers_of((answer,)) == [LeaseKeepAliveResponse(ResponseHeader(3, 1), 7, 60)]


def test_a_renewal_that_waits_for_a_stalled_log_holds_up_no_other_one(machine, queries):
    machine.ask(LeaseGrantRequest(5, 8))
    machine.apply(machine.entry(LeaseCheckpointRequest((LeaseCheckpoint(7, 20),), 1)))
    for now in range(1, 200):
        queries.step(query(LeaseKeepAliveRequest(7), LeaseKeepAliveRequest(8)))
        assert queries.ready(LEADER, now).responses == ()
        [answer] = queries.ready(LEADER, now + 0.25).responses
        waiting, renewed = decoder_of(tuple[LeaseKeepAliveResponse | None, ...]).decode(answer.body)
        assert (waiting, renewed.ttl, len(queries)) == (None, 5, 0)
    assert machine.lessor.expired(200.0, 10) == []


def test_a_renewal_that_waits_is_refused_when_leadership_is_lost(
    machine: Machine, queries: LeaseQueries
) -> None:
    machine.apply(machine.entry(LeaseCheckpointRequest((LeaseCheckpoint(7, 20),), 1)))
    queries.step(query(LeaseKeepAliveRequest(7)))
    queries.ready(LEADER, 1.0)
    [answer] = queries.ready(LeaderInfo(2, 2, Role.FOLLOWER), 2.0).responses
    assert answer.error == LeaderChanged.number
    assert len(queries) == 0


def test_nonsense_is_refused_and_the_rest_goes_on(queries: LeaseQueries) -> None:
    queries.step(LeaderQuery(ORIGIN, 5, b"\xc1", 0, 1))
    queries.step(query(LeaseKeepAliveRequest(7)))
    refused, answered = queries.ready(LEADER, 1.0).responses
    assert {refused.error, answered.error} == {BadFrame.number, 0}


@pytest.mark.interpreted
def test_the_queue_is_bounded(queries: LeaseQueries, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lease_queries, "QUERIES_MAX", 2)
    for _ in range(3):
        queries.step(query(LeaseKeepAliveRequest(7), read_index=99))
    [refused] = queries.ready(LEADER, 1.0).responses
    assert refused.error == RequestTooManyRequests.number
    assert len(queries) == 2
