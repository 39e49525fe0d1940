"""Tests the revision with which a restored cluster begins, and the end of its leases."""

import pytest

from tests.unit.core.etcd_snapshot.stores import History
from zetcd.common.revisions import DEFAULT_BUMP, clock_floor
from zetcd.core.apply.recovery import end_leases, first_entry, first_term
from zetcd.core.apply.tables import load_leases
from zetcd.messages.kv import PutRequest, RevisionBumpRequest
from zetcd.messages.lease import LeaseGrantRequest
from zetcd.messages.raft import EntryType, LogEntry, LogIdentity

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
