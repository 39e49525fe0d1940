"""Tests which calls a gateway times, and for how long."""

from __future__ import annotations

import pytest

from zetcd.messages.kv import CompactionRequest, PutRequest, RangeRequest, TxnRequest


def timed(options):
    return {each.labels[0]: (sum(each.counts), each.value) for each in options.call_times.metrics()}


def test_a_write_is_timed_until_it_ends_even_by_a_timeout_but_a_compaction_is_not(stage):
    options = stage.options
    stage.request(PutRequest(b"a"))
    stage.request(CompactionRequest(1))
    stage.turn()
    assert timed(options) == {}
    stage.turn(7.5)
    assert timed(options) == {"write": (1, pytest.approx(7.5))}


def test_reads_of_several_slices_are_told_from_other_reads(stage):
    options = stage.options
    for part in range(3):
        puts = tuple(PutRequest(b"%d/%d" % (part, each)) for each in range(128))
        stage.do(TxnRequest(success=puts))
    stage.do(RangeRequest(b"0/0"))
    stage.do(TxnRequest(success=(RangeRequest(b"0/0"),)))
    stage.request(RangeRequest(b"\0", b"\0"))
    stage.settle()
    counts = {kind: count for kind, (count, _) in timed(options).items()}
    assert counts == {"write": 3, "read": 2, "large-read": 1}


def test_the_sample_stands_for_all_calls(stage):
    options = stage.options
    for _ in range(8):
        for _ in range(100):
            stage.request(PutRequest(b"a"))
        stage.settle()
    assert timed(options)["write"][0] == pytest.approx(800, rel=0.5)
