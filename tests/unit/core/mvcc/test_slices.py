"""Tests that slicing an operation preserves its result, and that larger operations pause more often."""

from random import Random

import pytest

from tests.unit.core.mvcc.small_store import filled
from zetcd.core.mvcc.index_key import PLAIN_BYTES_MAX
from zetcd.core.mvcc.slices import STEP_KEYS_MAX, Slicer, count_live, live_slices
from zetcd.core.mvcc.store import LISTED_EVENTS_MAX
from zetcd.messages.kv import DeleteRangeRequest, PutRequest

HEAD = b"m" * PLAIN_BYTES_MAX


@pytest.mark.parametrize("revision", [None, 2])
@pytest.mark.parametrize(
    ("key", "end"), [(b"a", b"\0"), (b"k1", b"k2"), (HEAD + b"3", HEAD + b"7"), (b"k5", b"")]
)
def test_slices_are_the_live_keys_in_order(key, end, revision):
    keys = [head + b"%d" % number for head in (b"k", HEAD, b"z") for number in range(150)]
    store = filled(keys)
    for each in Random(1).sample(keys, 100):
        store.delete(each)
    with store.view() as view:
        expected = list(view.live(key, end, revision))
        slices = list(live_slices(view, key, end, Slicer(), revision))
        assert [item for found in slices for item in found] == expected
        assert count_live(view, key, end, Slicer(), revision) == len(expected)


@pytest.mark.slow
def test_a_large_deletion_pauses_and_is_one_revision_without_listed_events():
    count = LISTED_EVENTS_MAX + 1
    store = filled([b"k%05d" % number for number in range(count)])
    deleted = []
    with store.writer() as writer:
        writer.slicer = Slicer(lambda: deleted.append(writer.deletes), STEP_KEYS_MAX)
        assert writer.execute_delete_range(DeleteRangeRequest(b"k", b"l")) == (count, ())
        writer.execute_put(PutRequest(b"after"))
        changes = writer.end()
    assert (changes.revision, changes.events) == (3, ())
    steps = zip([0, *deleted], [*deleted, count], strict=True)
    assert max(after - before for before, after in steps) <= 2 * STEP_KEYS_MAX
    with store.view() as view:
        assert [key for key, _ in view.live(b"a", b"\0")] == [b"after"]
        assert view.count(b"a", b"\0", 2) == count


def test_long_keys_are_deleted_in_key_order():
    keys = sorted(HEAD + b"%d" % number for number in range(100))
    assert [it.kv.key for it in filled(keys).delete(b"a", b"z").events] == keys
