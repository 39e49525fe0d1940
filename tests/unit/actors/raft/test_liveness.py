"""Tests that a leader transfers leadership if its wal or apply actor stalls.

The tests run the real actors in a single thread.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from tests.unit.actors.memory_cluster import MemoryCluster
from zetcd.actors.actor import APPLY, RAFT, WAL
from zetcd.health.aside import CATCHING_UP
from zetcd.messages.damage import Repairing
from zetcd.messages.storage import LivenessQuery, LivenessResponse
from zetcd.runtime.processes.process import is_stopped


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[MemoryCluster]:
    cluster = MemoryCluster(tmp_path, settings="[raft]\nunstable-seconds-max = 3.0\n")
    yield cluster
    cluster.close()


def test_a_leader_whose_apply_stands_still_hands_over(cluster: MemoryCluster) -> None:
    """The transfer takes at most two election timeouts, and the apply actor later resumes on a follower."""
    leader = cluster.start()
    cluster.advance(1.0)
    term = leader.info.term
    apply = leader.actors.pop(APPLY)
    cluster.advance(2.0)
    assert not leader.is_leader
    new = cluster.wait_for_leader(but=leader)
    assert new.info.term == term + 1
    assert dict(leader.raft.facts())["fit"] == "no"
    new.put(b"k", b"v")
    leader.actors[APPLY] = apply
    cluster.advance(0.5)
    facts = [dict(node.actors[APPLY].facts()) for node in cluster.nodes]
    assert len({(each["applied"], each["revision"]) for each in facts}) == 1
    assert dict(leader.raft.facts())["fit"] == "yes"


def test_a_leader_whose_disk_is_slow_stays_until_a_write_has_waited_too_long(
    cluster: MemoryCluster,
) -> None:
    """The wal process (here, the test process) is running, so the stall is attributed to the disk."""
    leader = cluster.start()
    cluster.advance(1.0)
    wal = leader.actors.pop(WAL)
    for number in range(5):
        leader.put(b"k%d" % number)
        cluster.advance(0.5)
        assert leader.is_leader
    assert dict(leader.raft.facts())["fit"] == "yes"
    cluster.advance(1.5)
    assert not leader.is_leader
    new = cluster.wait_for_leader(but=leader)
    new.put(b"after")
    leader.actors[WAL] = wal
    cluster.advance(0.5)
    # The member remains unfit for now. Otherwise, an intermittently stalling disk would make leadership flap.
    assert dict(leader.raft.facts())["fit"] == "no"


def test_a_leader_whose_wal_is_stopped_hands_over_after_an_election_timeout(
    cluster: MemoryCluster,
) -> None:
    """The kernel's process state distinguishes a stopped process from one that is blocked on disk I/O."""
    leader = cluster.start()
    cluster.advance(1.0)
    program = "input()"
    with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE) as process:
        process.send_signal(signal.SIGSTOP)
        deadline = time.monotonic() + 30
        while not is_stopped(process.pid):
            assert time.monotonic() < deadline
        try:
            wal = leader.actors.pop(WAL)
            # Report the stopped process's PID as if it belonged to the wal actor.
            assert wal.mailbox.send(RAFT, LivenessResponse(process.pid))
            cluster.advance(0.5)
            before = leader.is_leader
            cluster.advance(1.5)
            assert (before, leader.is_leader) == (True, False)
            cluster.wait_for_leader(but=leader)
            leader.actors[WAL] = wal
        finally:
            process.kill()


def test_nobody_hands_over_when_nobody_is_fit(cluster: MemoryCluster) -> None:
    """An election would be disruptive and would not help, so the current leader serves as best it can."""
    leader = cluster.start()
    cluster.advance(1.0)
    term = leader.info.term
    nodes, applies = [*cluster.others(leader), leader], []
    for node in nodes:
        # The leader's view of a follower can be up to one heartbeat out of date.
        cluster.advance(0.4)
        applies.append(node.actors.pop(APPLY))
    cluster.advance(5.0)
    assert leader.is_leader
    assert leader.info.term == term
    for node, apply in zip(nodes, applies, strict=True):
        node.actors[APPLY] = apply
    cluster.advance(0.5)
    leader.put(b"k")


def test_a_silent_neighbour_is_asked_once(cluster: MemoryCluster) -> None:
    """Even a process that was suspended for an hour has only one liveness query in its inbox."""
    leader = cluster.start()
    cluster.advance(1.0)
    apply = leader.actors.pop(APPLY)
    cluster.advance(5.0)
    box = apply.mailbox
    asked = [each.message for each in box.receive(100_000) if type(each.message) is LivenessQuery]
    assert len(asked) == 1
    leader.actors[APPLY] = apply


def test_wal_and_apply_say_which_process_they_are(cluster: MemoryCluster) -> None:
    """On an idle node, the actors are queried only for their PIDs, which are needed to detect a stopped process."""
    leader = cluster.start()
    cluster.advance(3.0)
    assert leader.raft._liveness.wal_pid == os.getpid()
    assert dict(leader.raft.facts())["fit"] == "yes"


def test_the_silence_of_a_snapshot_load_is_no_warning_but_a_later_one_is(cluster):
    follower = cluster.others(cluster.start())[0]
    cluster.advance(1.0)
    follower.raft._liveness.load_requested()
    with capture_logs() as said:
        for _ in range(2):
            apply = follower.actors.pop(APPLY)
            cluster.advance(2.0)
            follower.actors[APPLY] = apply
            cluster.advance(1.0)
    levels = [each["log_level"] for each in said if each["event"] == "ineligible for leadership"]
    assert levels == ["info", "warning"]


def test_a_snapshot_load_hides_no_other_cause_of_ineligibility(cluster):
    follower = cluster.others(cluster.start())[0]
    cluster.advance(1.0)
    follower.actors.pop(APPLY)
    follower.raft._liveness.load_requested()
    follower.raft._liveness.set_repairing(Repairing("log"))
    with capture_logs() as said:
        cluster.advance(0.3)
    lines = [each for each in said if each["event"] == "ineligible for leadership"]
    assert [(each["log_level"], each["reason"]) for each in lines] == [
        ("warning", "it repairs its log")
    ]


@pytest.mark.parametrize("ends", [True, False])
def test_slow_batches_are_logged_only_once_a_catch_up_has_ended_or_lasts_long(tmp_path, ends):
    with closing(MemoryCluster(tmp_path)) as cluster:
        leader = cluster.start()
        follower = cluster.others(leader)[0]
        follower.kill(APPLY)
        # Every batch of this member counts as slow.
        follower.config = replace(follower.config, warning_apply_duration=-1.0)
        follower.start(APPLY)
        cluster.advance(1.0)
        with capture_logs() as said:
            follower.raft._aside._announce(CATCHING_UP)
            leader.put(b"during")
            cluster.advance(0.5 if ends else 61.0)
            if ends:
                follower.raft._aside._announce("")
            leader.put(b"after")
            cluster.advance(0.5)
    slow = [each["request"] for each in said if each["event"] == "apply request took too long"]
    assert ["after" in each for each in slow] == [True]
