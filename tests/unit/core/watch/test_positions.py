"""Tests for the reports that tell a gateway how far its streams have got."""

from tests.unit.core.watch.stage import Stage
from zetcd.core.watch.positions import STREAMS_MAX, PositionReports
from zetcd.messages.watch import WatchCloseRequest, WatchCreateRequest


def reported(reports, now):
    return [(each.revision, stream) for _, each in reports.take(now) for stream in each.streams]


def test_a_quiet_stream_is_reported_once_per_interval():
    stage = Stage()
    reports = PositionReports(stage.hub)
    stage.say(WatchCreateRequest(1, b"quiet"))
    stage.put(b"other")
    stage.settle()
    assert reported(reports, 0.0) == [(2, (1, 1, 1))]
    assert reported(reports, 0.1) == []


def test_a_stream_with_unsent_events_is_not_reported():
    stage = Stage()
    stage.say(WatchCreateRequest(1, b"a"))
    stage.settle()
    stage.hub.streams()[0].credit_messages = 0
    stage.put(b"a")
    stage.turn()
    assert stage.hub.revision == 2
    assert reported(PositionReports(stage.hub), 0.0) == []


def test_many_streams_are_reported_in_slices_without_those_closed_meanwhile():
    stage = Stage()
    reports = PositionReports(stage.hub)
    stage.put(b"other")
    for stream_id in range(1, STREAMS_MAX + 3):
        stage.say(WatchCreateRequest(stream_id, b"quiet"))
    stage.settle()
    assert len(reported(reports, 0.0)) == STREAMS_MAX
    stage.say(WatchCloseRequest(1))
    assert reported(reports, 1.0) == [(2, (1, 2, 1))]
