"""Tests that watchers receive a revision of any size in full, with bounded memory and work per turn."""

from tests.unit.core.watch.stage import Stage, events_of
from zetcd.core.watch import dispatch
from zetcd.messages.watch import WatchCancelRequest, WatchCreateRequest, WatchCredit

KEYS = [b"k%03d" % number for number in range(100)]


def stage_with_keys(value=b"v", **options):
    """Return a stage in which `KEYS` were written at revision 2 and each part holds ten events."""
    stage = Stage(events_max=10, **options)
    stage.store.part_events = 10
    stage.commit(*[(key, value) for key in KEYS])
    stage.settle()
    return stage


def watch(stage, key=b"k", end=b"l", **fields):
    stage.say(WatchCreateRequest(1, key, end, **fields))
    return stage.settle()[-1].watch_id


def delete_all(stage):
    stage.commit(*[(key, None) for key in KEYS])


def test_a_watcher_gets_one_response_while_that_is_small_enough():
    stage = stage_with_keys()
    watch(stage, prev_kv=True)
    delete_all(stage)
    stage.put(b"k000", b"again")
    whole, following = stage.settle()
    assert not whole.fragment
    assert [(it.kv.key, it.prev_kv.value) for it in whole.events] == [(key, b"v") for key in KEYS]
    assert (whole.header.revision, following.header.revision) == (3, 4)


def test_too_large_a_response_comes_in_fragments_with_nothing_between_them():
    stage = stage_with_keys(response_bytes_max=500, delivery_bytes_max=300)
    first, second = watch(stage), watch(stage)
    delete_all(stage)
    responses = []
    while not responses:
        responses = stage.turn()
    stage.say(WatchCreateRequest(1, b"other"))
    responses += stage.settle()
    for watch_id in (first, second):
        assert events_of(responses, watch_id) == [(3, key) for key in KEYS]
    for response, following in zip(responses, responses[1:], strict=False):  # noqa: RUF007
        assert not response.fragment or following.watch_id == response.watch_id
    assert sum(it.created for it in responses) == 1
    assert max(len(it.events) for it in responses) < 30


def test_previous_values_count_towards_the_size_of_a_revision_with_few_events():
    stage = stage_with_keys(bytes(1000), response_bytes_max=2000, delivery_bytes_max=2500)
    watch_id = watch(stage, prev_kv=True)
    stage.commit(*[(key, None) for key in KEYS[:6]])
    responses = stage.settle()
    assert [(len(it.events), it.fragment) for it in responses] == [(2, True), (2, True), (2, False)]
    assert events_of(responses, watch_id) == [(3, key) for key in KEYS[:6]]


def test_watchers_read_only_the_parts_that_concern_them():
    stage = stage_with_keys()
    others = [watch(stage, b"other%d" % number, b"") for number in range(20)]
    inside = watch(stage, b"k055", b"")
    delete_all(stage)
    responses = stage.settle()
    assert events_of(responses, inside) == [(3, b"k055")]
    assert not any(events_of(responses, each) for each in others)
    assert stage.store.parts_read == 11
    assert stage.hub.watchers_count["synced"] == 21


def begun(stage, *, paces):
    """Return the responses that a large deletion produces when the stream has credit for two messages."""
    stage.hub.gateway(0).paces_fragments = paces
    watch(stage, fragment=True)
    stage.hub.gateway(0).sessions[1].streams[1].credit_messages = 2
    delete_all(stage)
    return stage.settle()


def test_fragments_wait_for_the_credit_of_a_gateway_that_grants_for_each():
    stage = stage_with_keys(delivery_bytes_max=100)
    responses = begun(stage, paces=True)
    assert [it.fragment for it in responses] == [True, True]
    stage.say(WatchCredit(1, 1000, 0))
    assert events_of(responses + stage.settle(), 0) == [(3, key) for key in KEYS]


def test_fragments_overdraw_the_credit_of_a_client_that_grants_for_whole_revisions():
    stage = stage_with_keys(delivery_bytes_max=100)
    assert events_of(begun(stage, paces=False), 0) == [(3, key) for key in KEYS]


def test_a_compaction_between_fragments_cancels_the_watcher():
    stage = stage_with_keys(delivery_bytes_max=100)
    begun(stage, paces=True)
    stage.put(b"later")
    stage.store.compact_revision = 4
    stage.say(WatchCredit(1, 1000, 0))
    (canceled,) = stage.settle()
    assert (canceled.canceled, canceled.compact_revision) == (True, 4)


def test_a_cancel_between_fragments_frees_the_stream():
    stage = stage_with_keys(delivery_bytes_max=100)
    begun(stage, paces=True)
    stage.say(WatchCancelRequest(1, 0))
    stage.say(WatchCredit(1, 1000, 0))
    assert [it.canceled for it in stage.settle()] == [True]
    assert not stage.hub.large.transfers


def test_a_turn_matches_a_bounded_number_of_events_with_ranges():
    stage = Stage()
    ranges, events = 500, 3 * dispatch.MATCHES_MAX // 500
    for number in range(ranges):
        stage.say(WatchCreateRequest(1, b"a%d" % number, b"z", filters=(0,)))
    stage.settle()
    for _ in range(events):
        stage.put(b"k")
    stage.turn()
    assert stage.hub.revision == 1 + events // 3
    stage.settle()
    assert stage.hub.revision == 1 + events
