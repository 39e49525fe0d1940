"""Checks that the judge of the applications sees each fault, and nothing in records without one."""

from tests.applications import judge
from tests.applications.journal import Record


def worked(*ticks):
    return [Record("worked", at, at, who, token) for at, who, token in ticks]


def test_a_successor_may_not_begin_before_the_holder_ends():
    assert not any(judge.overlaps(worked((1, "a", 5), (2, "a", 5), (3, "b", 6), (4, "a", 7))))
    assert any(judge.overlaps(worked((1, "a", 5), (2, "b", 6), (3, "a", 5))))


def test_a_late_acknowledgement_does_not_prolong_a_tenure():
    late = Record("worked", at=9, began=2, who="a", tenure=5)
    assert not any(judge.overlaps([*worked((1, "a", 5), (3, "b", 6)), late]))


def test_tokens_must_rise():
    assert not any(judge.falling_tokens(worked((1, "a", 5), (2, "a", 5), (3, "b", 6))))
    assert any(judge.falling_tokens(worked((1, "a", 5), (2, "b", 5))))


def test_only_a_list_may_repeat_a_revision():
    saw, listed = Record("saw", 1, revision=7), Record("listed", 2, revision=7)
    assert not any(judge.falling_revisions([saw, listed]))
    assert any(judge.falling_revisions([listed, saw]))
    assert any(judge.falling_revisions([saw, listed._replace(revision=6)]))


def test_a_term_may_fall_only_with_a_new_cluster_id():
    old, new = Record("wrote", 1, cluster=1, term=5), Record("wrote", 2, cluster=2, term=2)
    assert not any(judge.falling_terms([old, new]))
    assert any(judge.falling_terms([old, new, old._replace(term=4)]))


def test_an_acknowledged_write_must_be_stored():
    wrote = [Record("wrote", 1, name="a")]
    assert not any(judge.lost(wrote, {"a", "b"}))
    assert any(judge.lost(wrote, {"b"}))


def test_a_cache_equals_the_store_up_to_its_revision():
    watched = [
        Record("listed", 1, names=("a",), revision=2),
        Record("saw", 2, names=("b",), revision=4),
    ]
    assert not any(judge.stale_cache(watched, {"a": 2, "b": 4, "later": 5}))
    assert any(judge.stale_cache(watched, {"a": 2}))
    assert any(judge.stale_cache(watched, {"a": 2, "missed": 3, "b": 4}))
    assert not any(judge.stale_cache([*watched, watched[0]._replace(revision=9)], {"a": 2}))
