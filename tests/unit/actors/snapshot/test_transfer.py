"""Tests for snapshot transfers between members, including existing, damaged and missing checkpoints."""

from __future__ import annotations

import errno
from collections import deque

import pytest
from msgspec.structs import replace

from tests.doubles.clock import ManualClock
from tests.doubles.files import MemoryFileSystem
from tests.unit.runtime.files.fake_store import DIRECTORY, FakeStore
from zetcd.actors.snapshot.transfer import SnapshotTransfer
from zetcd.config import Config, parse_config
from zetcd.core.checkpoint.checkpoint_format import CheckpointInfo, CheckpointName
from zetcd.messages.base import Message
from zetcd.messages.raft import InstallSnapshot
from zetcd.messages.snapshot import SnapshotFetched, SnapshotRequest
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.peers.snapshot_socket import IncomingRequest, SnapshotReply

URL = "tcp://127.0.0.1:2381"


class Wire:
    """A fake link to one member that allows one connection at a time and delivers messages instantly."""

    def __init__(self) -> None:
        self.requests: deque[IncomingRequest] = deque()
        self.answers: deque[SnapshotReply] = deque()
        self.connected: list[str] = []


class Listener:
    """The sending side of a fake snapshot connection."""

    urls = (URL,)

    def __init__(self, wire: Wire) -> None:
        self._wire = wire

    def receive(self, limit: int) -> list[IncomingRequest]:
        return [self._wire.requests.popleft() for _ in range(min(limit, len(self._wire.requests)))]

    def send(self, receiver: bytes, answer: SnapshotReply) -> bool:
        self._wire.answers.append(answer)
        return True

    def close(self) -> None:
        pass


class Fetcher:
    """The receiving side of a fake snapshot connection."""

    def __init__(self, wire: Wire) -> None:
        self._wire = wire

    def connect(self, url: str) -> None:
        self._wire.answers.clear()
        self._wire.connected.append(url)

    def send(self, request: SnapshotRequest) -> bool:
        self._wire.requests.append(IncomingRequest(b"%d" % len(self._wire.connected), request))
        return True

    def receive(self, limit: int) -> list[SnapshotReply]:
        return [self._wire.answers.popleft() for _ in range(min(limit, len(self._wire.answers)))]

    def close(self) -> None:
        self._wire.answers.clear()


class Member:
    """One side of a snapshot transfer, with the test acting as the raft actor."""

    def __init__(self, config: Config, clock: ManualClock, there: Wire, back: Wire) -> None:
        self.disk = MemoryFileSystem()
        self.files = CheckpointFiles(self.disk, DIRECTORY, config.cluster_id())
        self.files.prepare()
        self.said: list[Message] = []
        self.damaged: list[CheckpointName] = []
        self.transfer = SnapshotTransfer(
            config,
            self.files,
            clock=clock,
            listener=Listener(there),
            fetcher=Fetcher(back),
            send_to_raft=self._hear,
            on_damaged=lambda name, _error: self.damaged.append(name),
        )

    def _hear(self, message: Message) -> bool:
        self.said.append(message)
        return True

    def make(self, index: int) -> CheckpointInfo:
        draft = self.files.begin(FakeStore(self.disk, index, filling=bytes(100)))
        while (info := draft.step()) is None:
            pass
        return info

    def damage(self, info: CheckpointInfo, position: int = 20) -> None:
        path = self.files.path(str(info.name))
        content = bytearray(self.disk.content_of(path))
        content[position] ^= 1
        self.disk.replace_content(path, bytes(content))

    def fetched(self) -> list[SnapshotFetched]:
        return [each for each in self.said if isinstance(each, SnapshotFetched)]


class Bench:
    """A leader with a checkpoint at index 20, and a follower to which it offers that checkpoint."""

    def __init__(self) -> None:
        self.clock = ManualClock(10.0)
        self.wire = Wire()
        config = parse_config('name = "a"\ninitial-cluster = "a=tcp://127.0.0.1:2380"\n')
        self.leader = Member(config, self.clock, self.wire, Wire())
        self.follower = Member(config, self.clock, Wire(), self.wire)
        self.checkpoint = self.leader.make(20)
        self.offer = InstallSnapshot(2, 1, 1, self.checkpoint.description.snapshot, (URL,))

    def run(self) -> SnapshotFetched:
        """Offer the checkpoint to the follower, and return the result sent to the follower's raft actor."""
        self.follower.transfer.fetch(self.offer, self.clock.now())
        for _ in range(1000):
            self.clock.seconds += 0.1
            for member in (self.leader, self.follower):
                member.transfer.advance(self.clock.now())
            if self.follower.fetched():
                break
        (answer,) = self.follower.fetched()
        return answer

    def assert_whole(self) -> None:
        assert self.follower.files.verify(self.checkpoint.name) == self.checkpoint


@pytest.fixture
def bench() -> Bench:
    return Bench()


def test_a_snapshot_is_fetched(bench: Bench) -> None:
    assert bench.run() == SnapshotFetched(bench.offer)
    bench.assert_whole()


def test_the_sender_keeps_its_file_while_the_receiver_waits_for_a_slow_disk(bench: Bench) -> None:
    leader, name = bench.leader, bench.checkpoint.name
    for offset, length, receivers in ((0, 10, "1"), (10, 1 << 20, "0")):
        request = SnapshotRequest(leader.files.cluster_id, 2, name.index, name.term, offset, length)
        bench.wire.requests.append(IncomingRequest(b"slow", request))
        for _ in range(2):
            bench.clock.seconds += 20
            leader.transfer.advance(bench.clock.now())
        assert bench.wire.answers.pop().offset == offset
        assert dict(leader.transfer.facts())["snapshots_receivers"] == receivers
        leader.files.prune(CheckpointName(30, name.term))


def test_what_is_here_already_is_not_fetched(bench: Bench) -> None:
    bench.follower.make(20)
    assert bench.run() == SnapshotFetched(bench.offer)
    assert bench.wire.connected == []


def test_what_is_here_but_damaged_is_fetched(bench: Bench) -> None:
    """Trusting the damaged file would reset the log to a checkpoint that the apply actor cannot start from."""
    bench.follower.damage(bench.follower.make(20))
    assert bench.run() == SnapshotFetched(bench.offer)
    assert bench.wire.connected == [URL]
    bench.assert_whole()


def test_what_is_here_but_does_not_even_say_what_it_is_is_fetched(bench: Bench) -> None:
    name = bench.follower.make(20).name
    bench.follower.disk.replace_content(bench.follower.files.path(str(name)), b"nothing")
    assert bench.run() == SnapshotFetched(bench.offer)
    bench.assert_whole()


def test_an_offer_that_is_repeated_meanwhile_is_answered_in_the_newer_term(bench: Bench) -> None:
    """This applies whether the checkpoint already exists locally or is still being transferred."""
    bench.follower.make(20)
    bench.follower.transfer.fetch(bench.offer, bench.clock.now())
    bench.offer = replace(bench.offer, term=2)
    assert bench.run() == SnapshotFetched(bench.offer)


def test_another_offer_waits_until_what_is_here_is_verified(bench: Bench) -> None:
    bench.follower.make(20)
    bench.follower.transfer.fetch(bench.offer, bench.clock.now())
    first, newer = bench.offer, replace(bench.offer.snapshot, index=30)
    bench.offer = replace(bench.offer, snapshot=newer)
    assert bench.run() == SnapshotFetched(first)


def test_what_the_leader_does_not_have_is_an_error(bench: Bench) -> None:
    bench.leader.files.remove(bench.checkpoint.name)
    answer = bench.run()
    assert answer.offer == bench.offer
    assert answer.error


@pytest.mark.parametrize("position", [20, -1], ids=["tables", "trailer"])
def test_the_sender_finds_its_damaged_file_and_sends_the_next_one(
    bench: Bench, position: int
) -> None:
    bench.leader.damage(bench.checkpoint, position)
    assert bench.run().error
    assert set(bench.leader.damaged) == {bench.checkpoint.name}
    bench.checkpoint = bench.leader.make(20)
    bench.follower.said.clear()
    assert bench.run() == SnapshotFetched(bench.offer)
    bench.assert_whole()


def test_a_snapshot_for_which_there_is_no_room_is_fetched_later(bench: Bench) -> None:
    disk = bench.follower.disk
    disk.room_bytes = bench.checkpoint.trailer.file_bytes - 1
    answer = bench.run()
    assert answer.offer == bench.offer
    assert "No space left on device" in answer.error
    assert disk.list_names(DIRECTORY) == []
    disk.room_bytes += 1
    bench.follower.said.clear()
    assert bench.run() == SnapshotFetched(bench.offer)
    bench.assert_whole()


@pytest.mark.parametrize("call", ["open", "pwrite", "fdatasync", "rename"])
def test_a_disk_that_fails_while_a_snapshot_arrives_ends_the_fetch_only(
    bench: Bench, call: str
) -> None:
    """The partially received snapshot is removed so that it does not fill the disk."""

    def fail(kind: str) -> None:
        if kind == call:
            raise OSError(errno.ENOSPC, "No space left on device")

    disk = bench.follower.disk
    disk.before_call = fail
    assert "No space left on device" in bench.run().error
    assert disk.list_names(DIRECTORY) == ([] if call in ("open", "pwrite") else ["copied-20"])
    disk.before_call = None
    bench.follower.said.clear()
    assert bench.run() == SnapshotFetched(bench.offer)
    bench.assert_whole()


def test_a_transfer_that_ends_lets_go_of_its_files(bench: Bench) -> None:
    """The files are released even if a verification is in progress."""
    bench.follower.make(20)
    bench.follower.transfer.fetch(bench.offer, bench.clock.now())
    assert bench.follower.transfer.wake_at() == 0.0
    bench.follower.transfer.close()
    assert bench.follower.transfer.wake_at() > 0.0
    assert bench.follower.fetched() == []


@pytest.mark.parametrize("index", [10, 20, 30])
def test_a_later_leaders_offer_ends_the_wait_for_a_lost_sender(bench, index):
    snapshot, gone = replace(bench.offer.snapshot, index=index), "tcp://127.0.0.1:1"
    lost = InstallSnapshot(3, 1, 1, snapshot, (gone,))
    bench.offer = replace(bench.offer, term=2)
    for offer in (lost, bench.offer, lost):
        bench.wire.requests.clear()
        bench.follower.transfer.fetch(offer, bench.clock.now())
        bench.follower.transfer.advance(bench.clock.now())
    assert bench.wire.connected == [gone, URL]
    assert bench.run() == SnapshotFetched(bench.offer)
    bench.assert_whole()


def test_a_reelected_leaders_transfer_continues(bench):
    bench.follower.transfer.fetch(bench.offer, bench.clock.now())
    bench.follower.transfer.advance(bench.clock.now())
    bench.offer = replace(bench.offer, term=2)
    assert bench.run() == SnapshotFetched(bench.offer)
    assert bench.wire.connected == [URL]


def test_a_later_leaders_offer_ends_the_check_of_another_local_copy(bench):
    local = bench.follower.make(10).description.snapshot
    bench.follower.transfer.fetch(replace(bench.offer, snapshot=local), bench.clock.now())
    bench.offer = replace(bench.offer, term=2)
    assert bench.run() == SnapshotFetched(bench.offer)
