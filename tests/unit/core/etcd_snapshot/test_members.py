"""Tests for reading the member list from etcd's store."""

from __future__ import annotations

from tests.unit.core.etcd_snapshot.bolt.files import reader_of, written
from zetcd.config.urls import parse_initial_cluster
from zetcd.core.etcd_snapshot.members import initial_cluster_of, voters_of


def voters(*records: bytes):
    pairs = [(b"%d" % number, each) for number, each in enumerate(records)]
    return voters_of(reader_of(written({b"members": pairs})))


def test_learners_and_unstarted_members_are_left_out() -> None:
    found = voters(
        b'{"id":1,"peerURLs":["http://b:1","http://b:2"],"name":"b","clientURLs":[]}',
        b'{"id":2,"peerURLs":["http://c:1"],"name":"c","isLearner":true}',
        b'{"id":3,"peerURLs":["http://d:1"]}',
        b'{"id":4,"peerURLs":["http://a:1"],"name":"a"}',
    )
    assert initial_cluster_of(found) == "a=http://a:1,b=http://b:1,b=http://b:2"


def test_members_of_one_name_stay_apart() -> None:
    found = voters(*(b'{"id":%d,"peerURLs":["http://a:%d"],"name":"a"}' % (n, n) for n in (10, 11)))
    assert list(parse_initial_cluster(initial_cluster_of(found))) == ["a-a", "a-b"]


def test_a_damaged_record_gives_no_partial_list() -> None:
    assert voters(b'{"id":1,"peerURLs":["http://b:1"],"name":"b"}', b"\xff") == ()
