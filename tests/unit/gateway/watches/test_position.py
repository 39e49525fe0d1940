"""Tests for the progress notifications that precede the planned close of a stream."""

import pytest

from zetcd.gateway.watches.body import WatchBody
from zetcd.gateway.watches.position import WHOLE_STREAM, StreamPosition, Watcher
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.watch import WatchCreateRequest


def deliver(stream, revision, watch_id, **fields):
    stream.delivered(
        WatchBody(ResponseHeader(revision, 1), stream.sequence + 1, watch_id, **fields), 1
    )


def create(stream, **options):
    stream.outstanding.append(Watcher(WatchCreateRequest(1, b"k", **options)))
    deliver(stream, 10, len(stream.watchers), created=True)


def notified(stream, compact_revision=40):
    return [
        (each.watch_id, each.header.revision)
        for each in stream.final_notifications(compact_revision, 1)
    ]


@pytest.fixture
def stream():
    stream = StreamPosition(1)
    create(stream)
    stream.record_progress(50)
    return stream


def test_a_watcher_is_notified_if_compaction_has_passed_it_or_it_wants_progress(stream):
    create(stream, progress_notify=True)
    stream.record_progress(50)
    assert notified(stream) == [(0, 50), (1, 50)]
    assert notified(stream, compact_revision=9) == [(1, 50)]


def test_a_report_covers_neither_future_nor_newer_watchers(stream):
    create(stream, start_revision=99, progress_notify=True)
    stream.record_progress(60)
    create(stream, start_revision=2)
    assert notified(stream) == [(0, 60)]


def test_a_watcher_is_not_set_back_behind_its_last_event(stream):
    deliver(stream, 51, 0)
    assert notified(stream, compact_revision=51) == []


def test_nothing_is_sent_between_fragments(stream):
    create(stream)
    deliver(stream, 51, 1, fragment=True)
    assert notified(stream) == []


def test_a_client_that_asks_for_progress_is_notified_in_the_same_form(stream):
    deliver(stream, 55, WHOLE_STREAM)
    stream.record_progress(60)
    assert notified(stream, compact_revision=0) == [(WHOLE_STREAM, 60)]


def test_a_watcher_that_has_received_only_history_is_quiet():
    stream = StreamPosition(1)
    create(stream, start_revision=1)
    deliver(stream, 10, 0)
    assert stream.has_quiet_watcher(10)
    deliver(stream, 11, 0)
    assert not stream.has_quiet_watcher(11)


def test_a_watcher_from_the_first_revision_is_not_notified_before_a_compaction():
    stream = StreamPosition(1)
    create(stream, start_revision=1)
    stream.record_progress(50)
    assert notified(stream, compact_revision=0) == []
