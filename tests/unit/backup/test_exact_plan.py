"""Tests what an exact revert plans, sums up and refuses, and when it has a way back."""

from __future__ import annotations

import os
from contextlib import closing
from io import BytesIO

import pytest

from tests.unit.backup.archives import archive, archive_of, ignored
from tests.unit.backup.history import History
from zetcd.backup.exact_plan import PREFIXES_MAX, WRITES, ExactPlan, Step
from zetcd.backup.inspect import KeyRange, paginate
from zetcd.backup.way_back import await_way_back
from zetcd.common.differences import Difference
from zetcd.errors import DeadlineExceeded, FutureRev, NoSpace, NotArchived
from zetcd.messages.cluster import StatusResponse
from zetcd.messages.kv import KeyValue, PutRequest, RangeResponse, ResponseHeader

ALL = KeyRange(b"\0", b"\0")
CREATE, CHANGE, DELETE = WRITES


def plan_of(wanted, present, keys=ALL):
    plan = ExactPlan(keys, 5, 9, BytesIO())
    old, now = (
        [KeyValue(key, mod_revision=revision, value=store[key]) for key in sorted(store)]
        for store, revision in ((wanted, 2), (present, 8))
    )
    plan.compare(old, now, ignored)
    return plan


def status_of(used, quota, *errors):
    header = ResponseHeader(9, 1)
    return StatusResponse(header, "", used, 1, 1, 1, 1, errors, used, db_size_quota=quota)


def test_each_step_is_guarded_by_the_revision_that_was_compared():
    plan = plan_of({b"a": b"1", b"b": b"1", b"c": b"1"}, {b"b": b"2", b"c": b"1", b"d\xff": b""})
    steps = [Step(CREATE, b"a", 0), Step(CHANGE, b"b", 8), Step(DELETE, b"d\xff", 8)]
    assert list(plan.steps(*WRITES)) == steps
    assert list(plan.steps(CHANGE)) == steps[1:2]
    assert (plan.writes, list(plan.steps(Difference.HAS_LEASE))) == (3, [])


def test_writes_are_counted_by_the_next_folder():
    wanted = dict.fromkeys([b"/a/x/1", b"/a/x/2", b"/a/y/1", b"/a/z"], b"")
    assert plan_of(wanted, {b"top": b""}).prefixes == {b"/a/": {CREATE: 4}, b"": {DELETE: 1}}
    for prefix in (b"/a/", b"/a"):
        found = plan_of(wanted, {}, KeyRange(prefix, b"/b")).prefixes
        assert found == {b"/a/x/": {CREATE: 2}, b"/a/y/": {CREATE: 1}, b"/a/": {CREATE: 1}}


def test_the_summary_is_bounded():
    plan = plan_of({b"%d/k" % n: b"" for n in range(PREFIXES_MAX + 5)}, {})
    assert (len(plan.prefixes), plan.prefixes[None]) == (PREFIXES_MAX + 1, {CREATE: 5})


@pytest.mark.parametrize(
    ("key", "programs"),
    [
        (b"/registry/pods/default/web", {"Kubernetes"}),
        (b"/service/main/leader", {"Patroni"}),
        (b"/db/main/initialize", {"Patroni"}),
        (b"/service/web/10.0.0.7", set()),
    ],
)
def test_programs_are_recognized_even_by_keys_that_do_not_differ(key, programs):
    assert plan_of({key: b""}, {key: b""}).programs == programs


def test_a_result_beyond_the_quota_is_refused_although_the_values_shrink():
    plan = plan_of({b"k": bytes(5000)}, {b"k": bytes(9000)})
    plan.check_quota(status_of(10_000, 17_000))
    plan.check_quota(status_of(10_000, 0))
    with pytest.raises(NoSpace, match="10000 of 15000"):
        plan.check_quota(status_of(10_000, 15_000))


@pytest.mark.parametrize("key_bytes", [8, 200])
@pytest.mark.parametrize("value_bytes", [0, 700, 1000, 1400, 2100, 3000, 4100, 7100])
def test_the_quota_check_expects_at_least_what_the_store_grows_by(tmp_path, key_bytes, value_bytes):
    keys = {os.urandom(key_bytes): os.urandom(value_bytes) for _ in range(300)}
    with closing(History(tmp_path)) as history:
        with history.backend.write() as transaction:
            transaction.convert(has_checksums=True)
        history.execute(PutRequest(b"first", b""))
        before = history.backend.size().used_bytes
        history.execute(*(PutRequest(key, keys[key]) for key in sorted(keys)))
        after = history.backend.size().used_bytes
    with pytest.raises(NoSpace):
        plan_of(keys, {}).check_quota(status_of(before, after))


@pytest.mark.parametrize(
    ("old", "now", "is_foreign"),
    [
        ((2, 4, b"a"), (2, 4, b"a"), False),
        ((2, 4, b"a"), (2, 6, b"b"), False),
        ((2, 4, b"a"), (6, 6, b"b"), False),
        ((2, 4, b"a"), None, False),
        (None, (6, 7, b"b"), False),
        (None, (5, 7, b"b"), True),
        ((2, 4, b"a"), (3, 7, b"a"), True),
        ((2, 4, b"a"), (2, 5, b"a"), True),
        ((2, 4, b"a"), (2, 4, b"b"), True),
    ],
)
def test_the_revisions_of_a_key_can_prove_that_the_point_is_foreign(old, now, is_foreign):
    plan = ExactPlan(ALL, 5, 9, BytesIO())
    streams = ([KeyValue(b"k", e[0], e[1], value=e[2])] if e else [] for e in (old, now))
    plan.compare(*streams, ignored)
    assert plan.is_foreign == is_foreign


def test_a_point_that_the_cluster_has_not_reached_is_foreign():
    assert [ExactPlan(ALL, each, 9, BytesIO()).is_foreign for each in (9, 10)] == [False, True]


@pytest.mark.parametrize(("small", "timeouts_max"), [(0, 0), (600, 2)])
def test_large_values_are_read_over_a_slow_link(small, timeouts_max):
    values = [b""] * small + [bytes(200_000)] * 300
    stored, timeouts = [KeyValue(b"%04d" % n, value=each) for n, each in enumerate(values)], []

    def read(request):
        rest = [each for each in stored if each.key >= request.key]
        kvs = tuple(rest[: request.limit])
        if sum(len(each.value) for each in kvs) > bytes_max:
            timeouts.append(request)
            raise DeadlineExceeded
        return RangeResponse(ResponseHeader(9, 1), kvs=kvs, more=len(kvs) < len(rest))

    bytes_max = 5_000_000
    assert list(paginate(read, ALL, 9)) == stored
    assert len(timeouts) <= timeouts_max
    bytes_max = 0
    with pytest.raises(DeadlineExceeded):
        list(paginate(read, ALL, 9))


def test_a_full_store_accepts_only_a_plan_of_deletions():
    alarm = "memberID:1 alarm:NOSPACE "
    plan_of({}, {b"k": b""}).check_quota(status_of(20_000, 15_000, alarm))
    with pytest.raises(NoSpace, match="NOSPACE"):
        plan_of({b"z": b""}, {b"k": b""}).check_quota(status_of(1, 15_000, alarm))


def test_there_is_no_way_back_until_the_archive_has_the_revision(tmp_path):
    stored = archive_of(tmp_path / "archive")
    with closing(History(tmp_path / "member")) as history:
        history.execute(PutRequest(b"a", b"1"))
        archive(history, stored, 10)
        history.execute(PutRequest(b"a", b"2"))
        index = history.storage.last_index
        position = (3, StatusResponse(ResponseHeader(3, 1), "", 0, 1, index, 1, index))
        lagging = StatusResponse(ResponseHeader(2, 1), "", 0, 1, index - 1, 1, index - 1)
        with pytest.raises(FutureRev):
            await_way_back(stored, 3, lagging, 0.0, ignored)
        with pytest.raises(NotArchived, match="revision 3"):
            await_way_back(stored, *position, 0.0, ignored)
        archive(history, stored, 20)
        await_way_back(stored, *position, 0.0, ignored)
