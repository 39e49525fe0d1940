"""Tests for how the applier executes replay requests and changes to the cluster's role."""

from __future__ import annotations

import random

import pytest

from tests.unit.core.apply.machine import MEMBERS, Machine
from tests.unit.core.apply.standby_machine import cluster, do
from zetcd.core.apply.auth_tables import AuthTables
from zetcd.core.apply.standby import keys_page
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.view import View
from zetcd.core.standby import FORCED_REVISIONS
from zetcd.errors import HeldForCutover, IsStandby
from zetcd.messages.auth import AuthEnableRequest, Role, User
from zetcd.messages.cluster import ClusterVersionRequest
from zetcd.messages.fence import WRITE_ID, Fence
from zetcd.messages.kv import (
    CompactionRequest,
    DeleteRangeRequest,
    Event,
    EventType,
    KeyValue,
    PutRequest,
    RevisionBumpRequest,
    TxnRequest,
)
from zetcd.messages.lease import (
    LeaseCheckpoint,
    LeaseCheckpointRequest,
    LeaseExpireRequest,
    LeaseGrantRequest,
    LeaseRevokeRequest,
)
from zetcd.messages.request_text import request_text
from zetcd.messages.standby import (
    KeysQuery,
    Outcome,
    ReplayedLease,
    ReplayedUsers,
    ReplayRequest,
    SwitchAction,
    SwitchRequest,
)

SOURCE = 7
LEASES = (1, 2, 3)
KEYS = (b"a", b"b", b"c", b"d", b"long" * 300)


def put(key, revision, lease=0):
    return Event(EventType.PUT, KeyValue(key, revision, revision, 1, b"secret", lease))


def drawn(rng, revision):
    key = rng.choice(KEYS)
    write = PutRequest(key, rng.randbytes(3), rng.choice((0, *LEASES)))
    delete = DeleteRangeRequest(rng.choice(KEYS), rng.choice((b"", b"c", b"\0")))
    again = TxnRequest(success=(DeleteRangeRequest(key, b"\0"), PutRequest(key, b"again")))
    return rng.choice(
        (
            *(write, write, write, delete, again, TxnRequest(success=(write, delete))),
            LeaseGrantRequest(30, rng.choice(LEASES)),
            LeaseGrantRequest(30, rng.choice(LEASES)),
            LeaseRevokeRequest(rng.choice(LEASES)),
            CompactionRequest(rng.randint(1, revision)),
        )
    )


def rows(machine):
    while machine.applier.is_compacting:
        machine.applier.compact_step(100)
    with machine.backend.read() as transaction:
        tables = (Table.REV, Table.INDEX, Table.LEASE, Table.LEASE_KEYS)
        return [list(transaction.table(each).scan(b"", None)) for each in tables]


@pytest.mark.parametrize("seed", range(20))
def test_any_history_replayed_in_any_batches_with_repeats_gives_equal_tables(seed):
    rng, source, standby = random.Random(seed), Machine(), cluster()
    history, sent = [], []
    leases = tuple(ReplayedLease(each, 30) for each in LEASES)
    for _ in range(60):
        source.ask(drawn(rng, source.applier.state.current_revision))
        history += [each.events for each in source.output.revisions]
    compacted = source.applier.state.compact_revision
    while (after := standby.applier.state.current_revision) <= len(history):
        batch = tuple(history[after - 1 : after + rng.randrange(5)])
        sent.append(ReplayRequest(SOURCE, after, batch, leases, compact_revision=compacted))
        assert do(standby, sent[-1]).outcome is Outcome.DONE
        assert do(standby, rng.choice(sent)).outcome is Outcome.REFUSED
        if rng.random() < 0.2:
            standby.restart()
    gone = tuple(each for each in LEASES if each not in source.lessor.leases)
    do(standby, ReplayRequest(SOURCE, 0, dropped=gone))
    assert standby.applier.state.compact_revision == compacted
    assert rows(standby) == rows(source)


@pytest.mark.parametrize(
    ("event", "words"),
    [
        (put(b"a", 3), "would have version 2 on the standby (created at revision 2)"),
        (put(b"c", 4), "belongs to revision 4"),
        (put(b"c", 3, lease=9), "unknown lease 9"),
        (Event(EventType.DELETE, KeyValue(b"c", 0, 3)), "does not exist on the standby"),
    ],
)
def test_a_revision_that_does_not_fit_leaves_nothing(event, words):
    standby = cluster()
    answer = do(standby, ReplayRequest(SOURCE, 1, ((put(b"a", 2),), (put(b"b", 3), event))))
    assert answer.outcome is Outcome.DIFFERS
    assert words in answer.reason
    assert len(rows(standby)[0]) == 1


def test_the_first_replay_names_the_source():
    standby = cluster()
    do(standby, ReplayRequest(SOURCE, 1))
    assert "follows cluster 7, not 8" in do(standby, ReplayRequest(8, 1)).reason


def test_a_replay_is_logged_without_values():
    assert "secret" not in request_text(ReplayRequest(SOURCE, 1, ((put(b"a", 2),),)))


@pytest.mark.parametrize("error", [IsStandby, HeldForCutover])
def test_neither_a_standby_nor_a_held_primary_changes_by_itself(error):
    machine = cluster(is_standby=error is IsStandby)
    if error is HeldForCutover:
        do(machine, SwitchRequest(SwitchAction.HOLD, 1, SOURCE))
    for request in (
        PutRequest(b"a"),
        CompactionRequest(1),
        LeaseExpireRequest((1,), 1),
        AuthEnableRequest(b"key"),
        ClusterVersionRequest(3, is_downgrade=True),
    ):
        assert do(machine, request).number == error.number


def test_users_are_replaced_by_newer_ones_and_tokens_stay_valid():
    standby = cluster()
    root, other = User("root", b"hash", ("root",)), User("other", b"hash")
    do(standby, ReplayRequest(SOURCE, 1, users=ReplayedUsers(5, False, (root, other))))
    newer = ReplayedUsers(6, True, (root,), (Role("root"),))
    do(standby, ReplayRequest(SOURCE, 1, users=newer))
    do(standby, AuthEnableRequest(b"key"))
    do(standby, ReplayRequest(SOURCE, 1, users=ReplayedUsers(5, False, (root, other))))
    with standby.backend.read() as transaction:
        stored = AuthTables(transaction)
        assert [(each.name, each.since) for each in stored.users()] == [("root", 5)]
        assert (stored.state().is_enabled, stored.state().token_key) == (True, b"key")


@pytest.mark.parametrize("action", [SwitchAction.PROMOTE, SwitchAction.FORCE])
def test_a_promotion_gives_leases_their_ttl_and_a_forced_one_no_renewal(action):
    standby, is_forced = cluster(), action is SwitchAction.FORCE
    do(standby, ReplayRequest(SOURCE, 1, leases=(ReplayedLease(1, 30),)))
    standby.apply(standby.entry(LeaseCheckpointRequest((LeaseCheckpoint(1, 3),), 1)))
    do(standby, SwitchRequest(SwitchAction.HOLD, 1, SOURCE))
    do(standby, ReplayRequest(SOURCE, 1, dropped=(1,)))
    for member in MEMBERS:
        do(standby, SwitchRequest(SwitchAction.CONFIRM, 1, SOURCE, member_id=member.id))
    assert standby.ask_one(SwitchRequest(action, 1, SOURCE, 1)).is_standby
    assert not do(standby, SwitchRequest(action, 1, SOURCE, 1)).is_standby
    standby.restart()
    standby.lessor.promote(0.0, 0.0)
    assert standby.lessor.time_to_live(1, 0.0).ttl == 30
    assert standby.lessor.renew(1, 1.0).ttl == (0 if is_forced else 30)
    assert standby.applier.state.current_revision == 1 + is_forced * FORCED_REVISIONS


@pytest.mark.parametrize("action", [SwitchAction.PROMOTE, SwitchAction.FORCE])
def test_a_fence_does_not_know_the_writes_that_the_other_cluster_may_have_executed(action):
    machine = cluster()

    def answer(revision):
        [response] = machine.ask(fences=(Fence(7, 5, 5, revision),))
        return response.is_known, response.executed

    do(machine, ReplayRequest(SOURCE, 1, ((put(b"a", 2),), (put(b"b", 3),))))
    assert answer(2) == answer(4) == (False, ())
    do(machine, SwitchRequest(SwitchAction.HOLD, 1, SOURCE))
    for member in MEMBERS:
        do(machine, SwitchRequest(SwitchAction.CONFIRM, 1, SOURCE, member_id=member.id))
    assert not do(machine, SwitchRequest(action, 1, SOURCE, 3)).is_standby
    last = machine.applier.state.current_revision
    assert answer(2) == answer(last) == (False, ())
    machine.ask(PutRequest(b"c"))
    machine.ask(PutRequest(b"d"), write_ids=WRITE_ID.pack(9, 0, 1))
    assert answer(last + 1) == (True, ())
    assert machine.ask(fences=(Fence(9, 1, 1, last + 1),))[0].executed == (1,)


def test_during_a_hold_an_old_list_of_leases_brings_back_no_revoked_one():
    standby = cluster()
    do(standby, ReplayRequest(SOURCE, 1, leases=(ReplayedLease(1, 30),)))
    do(standby, SwitchRequest(SwitchAction.HOLD, 1, SOURCE))
    do(standby, ReplayRequest(SOURCE, 1, ((put(b"a", 2, lease=2),),), (ReplayedLease(2, 30),)))
    do(standby, ReplayRequest(SOURCE, 2, leases=(ReplayedLease(3, 30),), dropped=(1,), attempt=1))
    do(standby, ReplayRequest(SOURCE, 1, leases=(ReplayedLease(1, 30),)))
    assert sorted(standby.lessor.leases) == [2, 3]


@pytest.mark.parametrize("is_standby", [True, False])
def test_a_forced_new_cluster_raises_the_revision_of_a_held_primary_only(is_standby):
    machine = cluster(is_standby=is_standby)
    do(machine, SwitchRequest(SwitchAction.HOLD, 1, 0 if is_standby else SOURCE))
    machine.apply(machine.entry(RevisionBumpRequest(100)))
    assert machine.applier.state.current_revision == (1 if is_standby else 101)


def test_pages_end_among_deleted_keys_and_together_have_every_key():
    machine = Machine()
    live = [b"a", *(b"long" * 300 + b"%02d" % each for each in range(20)), b"m", b"n", b"z"]
    machine.ask(*(PutRequest(each, bytes(100_000)) for each in live))
    machine.ask(*(PutRequest(b"d%d" % each) for each in range(600)))
    machine.ask(DeleteRangeRequest(b"d", b"e"), PutRequest(b"later"))
    revision = machine.applier.state.current_revision - 1
    for work_max in (1, 10**9):
        pages, key = [], b"\0"
        with machine.backend.read() as transaction:
            while key:
                pages.append(keys_page(View(transaction), KeysQuery(revision, key), work_max))
                key = pages[-1].next_key
        assert [kv.key for each in pages for kv in each.kvs] == live
        assert len(pages) > 1
        assert any(not each.kvs for each in pages) is (work_max == 1)
