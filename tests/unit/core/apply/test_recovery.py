"""Tests the revision with which a restored cluster begins, and the end of its leases."""

import pytest

from tests.unit.core.apply.standby_machine import cluster, do
from tests.unit.core.etcd_snapshot.stores import History
from zetcd.common.revisions import DEFAULT_BUMP, clock_floor
from zetcd.core.apply.recovery import end_leases, first_entry, first_term, with_promotion_bump
from zetcd.core.apply.tables import load_leases
from zetcd.messages.codec import encode
from zetcd.messages.fence import Fence
from zetcd.messages.kv import PutRequest, RevisionBumpRequest
from zetcd.messages.lease import LeaseGrantRequest
from zetcd.messages.node import ActorRole, Origin, ProposalBatch
from zetcd.messages.raft import EntryType, LogEntry, LogIdentity
from zetcd.messages.standby import SwitchAction, SwitchRequest

NOW = 1_800_000_000


def started_at(copy: int, now: float, above: int = 0) -> int:
    """Return the revision of a cluster that is restored from revision ``copy``, after its first entry."""
    history = History()
    history.do(RevisionBumpRequest(copy))
    log = LogIdentity(restored_revision=copy + 1, recovers_above=max(copy, above))
    history.applier.apply_entries([LogEntry(EntryType.NORMAL, 3, 2, first_entry(log, now))], 0.0)
    state = history.applier.state
    assert state.compact_revision == state.current_revision
    return state.current_revision


@pytest.mark.parametrize("pause", [1, 3_600, 10**8])
def test_a_copy_then_a_later_one_then_the_first_again(pause):
    written = 50_000 * pause
    first = started_at(7, NOW)
    second = started_at(first + 10, NOW + pause)
    third = started_at(7, NOW + 2 * pause)
    assert 7 + DEFAULT_BUMP < first < second - written < third - 2 * written


@pytest.mark.parametrize("now", [0, 1_767_225_601, NOW - 86_400, 4 * 10**9, 10**12])
@pytest.mark.parametrize(("copy", "above"), [(7, 0), (clock_floor(NOW), 0), (7, 10**15)])
def test_a_wrong_clock_still_gives_a_usable_revision_above_all_that_is_known(now, copy, above):
    assert max(copy, above) + DEFAULT_BUMP <= started_at(copy, now, above) < 2**53


def test_other_clusters_begin_with_an_empty_entry():
    assert first_entry(LogIdentity(), NOW) == b""
    assert first_entry(LogIdentity(restored_revision=7), NOW) == b""


def test_only_a_cluster_from_a_copy_skips_terms():
    assert first_term(LogIdentity(), NOW) == first_term(LogIdentity(restored_revision=1), NOW) == 0
    moved = LogIdentity(restored_revision=7, restored_term=5)
    assert 10**6 < first_term(moved, NOW) == first_term(moved, NOW + 60) - 60


def test_every_lease_ends_and_its_keys_are_counted():
    history = History()
    history.do(*(LeaseGrantRequest(60, each) for each in (-1, 5, 6)))
    history.do(PutRequest(b"a", lease=5), PutRequest(b"b", lease=5), PutRequest(b"c", lease=-1))
    history.do(PutRequest(b"d"))
    with history.backend.write() as transaction:
        assert end_leases(transaction) == 3
        assert [each.is_inherited for each in load_leases(transaction)] == [True] * 3


def promotion(machine, revision, attempt=0):
    """Return the batch that a member proposes to promote the standby to ``revision``."""
    request = SwitchRequest(SwitchAction.FORCE, attempt, 0, revision)
    batch = ProposalBatch(Origin(0, ActorRole.APPLY, 0, 0), 1, (request,), is_internal=True)
    return with_promotion_bump(batch, machine.applier.role.record, machine.applier.state)


def revision_after(machine, *batches):
    for each in batches:
        machine.index += 1
        machine.apply(LogEntry(EntryType.NORMAL, machine.term, machine.index, encode(each)))
    state = machine.applier.state
    assert state.compact_revision in (0, state.current_revision)
    return state.current_revision


@pytest.mark.parametrize("asked", [1, DEFAULT_BUMP + 1, clock_floor(NOW)])
def test_a_promotion_reaches_its_revision_in_one_entry(asked):
    machine = cluster()
    assert revision_after(machine, promotion(machine, asked)) == max(asked, DEFAULT_BUMP + 1)


def test_of_two_simultaneous_promotions_only_one_raises_the_revision():
    machine, floor = cluster(), clock_floor(NOW)
    assert (
        revision_after(machine, promotion(machine, floor), promotion(machine, floor + 9)) == floor
    )
    assert revision_after(machine, promotion(machine, 2 * floor)) == floor


def test_a_refused_promotion_does_not_hinder_the_next():
    machine, floor = cluster(), clock_floor(NOW)
    assert revision_after(machine, promotion(machine, floor, attempt=3)) == 1
    assert revision_after(machine, promotion(machine, floor)) == floor


@pytest.mark.parametrize("has_claim", [False, True])
def test_a_write_that_a_recovered_source_may_have_executed_stays_unknown(has_claim):
    machine, floor = cluster(), clock_floor(NOW)
    revision_after(machine, promotion(machine, floor))
    if has_claim:
        do(machine, SwitchRequest(SwitchAction.RESUME, floor))
    machine.ask(PutRequest(b"k"))
    fences = (Fence(7, 5, 5, floor - 10**6), Fence(8, 5, 5, floor + 1))
    assert [each.is_known for each in machine.ask(fences=fences)] == [False, True]
