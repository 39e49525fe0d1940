"""Checks that no acknowledged write is lost, however a member stops and whichever files it restarts from.

These tests use small log segments and create a checkpoint every 50 entries.
"""

from __future__ import annotations

import random
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests import crashes
from tests.integration.checkpointing import (
    VALUE,
    checkpoints,
    damage_checkpoint,
    events,
    fact,
    frequent,
    grow_until_released,
    last_opened,
    newest_checkpoint,
    open_wal,
    pretend_reboot,
    put_many,
    settled_content,
    wait_checkpoints,
    write_until_checkpoints,
)
from tests.integration.cluster import Cluster, Node, assert_same_history, wait_until
from tests.integration.load import Writer
from tests.integration.stores import store_home
from zetcd.client import Client
from zetcd.errors import ExitCode, ZetcdError
from zetcd.messages.lease import LeaseTimeToLiveRequest, LeaseTimeToLiveResponse
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.messages.storage import StorageAppend

pytestmark = pytest.mark.integration


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    """Yield a single node that is serving requests."""
    node = Cluster(tmp_path, size=1, extra=frequent()).nodes[0]
    node.start_serving()
    yield node
    if node.is_running:
        node.kill()


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    """Yield a three-node cluster that is serving requests."""
    with Cluster(tmp_path, extra=frequent()) as cluster:
        yield cluster


# --- helpers -----------------------------------------------------------------------------------------


# --- restarts that trust the store ---------------------------------------------------------------------


def test_after_a_clean_stop_the_store_is_used_as_it_is(node: Node) -> None:
    grow_until_released(node)
    before = settled_content(node)
    assert node.stop() == ExitCode.OK
    assert (Path(node.config.store_dir()) / "trust").read_text() == "clean"
    node.start_serving()
    assert last_opened(node)["is_trusted"] is True
    assert settled_content(node) == before


def test_after_the_death_of_all_processes_the_store_is_used_as_it_is(node: Node) -> None:
    """All written pages are still in the kernel's page cache."""
    grow_until_released(node)
    before = settled_content(node)
    node.kill()
    node.start_serving()
    assert last_opened(node)["is_trusted"] is True
    assert settled_content(node) == before


# --- restarts that do not trust the store --------------------------------------------------------------


def test_after_an_os_crash_the_store_is_rebuilt_from_checkpoint_and_log(node: Node) -> None:
    """The log alone is not sufficient, because its earliest entries have been discarded."""
    grow_until_released(node)
    with Client(node.endpoint) as client:
        lease = client.lease_grant(3600)
        client.put(b"leased", b"x", lease=lease.id)
        client.compact(settled_content(node)[0] - 20)
    put_many(node.endpoint, 7)
    before = settled_content(node)
    node.kill()
    pretend_reboot(node)
    node.start_serving()
    opened = last_opened(node)
    assert opened["is_trusted"] is False
    assert opened["checkpoint"]
    assert settled_content(node) == before
    with Client(node.endpoint) as client:
        assert client.put(b"after", b"x").header.revision == before[0] + 1
        assert _attached_keys(client, lease.id) == (b"leased",)


def test_a_store_that_loses_pages_while_the_member_runs_is_rebuilt(node: Node) -> None:
    """Any actor that reads a missing page gets SIGBUS. The member recovers from the checkpoint and the log."""
    crashes.expect("SIGBUS")
    grow_until_released(node)
    before = settled_content(node)
    with (store_home(node.config) / "data.mdb").open("r+b") as file:
        file.truncate(16_384)

    def is_rebuilt() -> bool:
        try:
            return settled_content(node) == before
        except ZetcdError:
            return False

    wait_until(is_rebuilt, "the store is rebuilt")
    assert last_opened(node)["is_trusted"] is False
    assert node.stop() == ExitCode.OK


def _attached_keys(client: Client, lease_id: int) -> tuple[bytes, ...]:
    request = LeaseTimeToLiveRequest(lease_id, keys=True)
    return client.call(request, LeaseTimeToLiveResponse, None).keys


def test_a_damaged_checkpoint_is_passed_over_for_an_older_one(node: Node) -> None:
    """The log still extends back to the older checkpoint, so the only cost is a longer replay."""
    grow_until_released(node)
    write_until_checkpoints(node, fact(node, "snapshot-0", "checkpoints_made") + 1)
    before = settled_content(node)
    node.kill()
    *_, older, newest = checkpoints(node)
    damage_checkpoint(node, newest)
    pretend_reboot(node)
    node.start_serving()
    assert last_opened(node)["checkpoint"] == str(older)
    assert events(node, "a checkpoint is damaged")
    assert settled_content(node) == before
    put_many(node.endpoint, 5)


def test_if_the_only_checkpoint_is_damaged_the_whole_log_is_replayed(node: Node) -> None:
    """The log has not been compacted yet, because there was no second checkpoint to fall back on."""
    # Write enough entries for one checkpoint, but not for two.
    put_many(node.endpoint, 60)
    wait_checkpoints(node)
    before = settled_content(node)
    node.kill()
    (only,) = checkpoints(node)
    damage_checkpoint(node, only)
    pretend_reboot(node)
    node.start_serving()
    assert last_opened(node)["checkpoint"] == ""
    assert settled_content(node) == before


def test_without_log_and_checkpoint_the_member_refuses_and_says_what_to_do(node: Node) -> None:
    """If the store cannot be rebuilt, the member must not replace it with an empty one."""
    grow_until_released(node)
    node.kill()
    for name in checkpoints(node):
        damage_checkpoint(node, name)
    pretend_reboot(node)
    for _ in range(2):
        code, said = node.run_refused()
        assert code == ExitCode.CORRUPTION, said
        assert "can provide one" in said


def test_a_follower_after_an_os_crash_catches_up_with_the_others(cluster: Cluster) -> None:
    follower = cluster.followers()[0]
    grow_until_released(follower, cluster.leader().endpoint)
    follower.kill()
    pretend_reboot(follower)
    put_many(cluster.leader().endpoint, 30)
    follower.start_serving()
    assert last_opened(follower)["checkpoint"]
    assert settled_content(follower) == settled_content(cluster.leader())


def test_a_follower_a_little_behind_catches_up_from_the_window_below_the_mark(
    tmp_path: Path,
) -> None:
    """Even after a restart, the leader's log still contains the entries before its latest checkpoint."""
    extra = frequent().replace("catchup-entries = 10", "catchup-entries = 5000")
    with Cluster(tmp_path, extra=extra) as cluster:
        away = cluster.followers()[0]
        put_many(cluster.leader().endpoint, 30)
        away.kill()
        others = cluster.running
        for node in others:
            write_until_checkpoints(node, 1, cluster.leader().endpoint)
        for node in others:
            node.kill()
        for node in others:
            node.start()
        cluster.wait_serving()
        away.start_serving()
        assert settled_content(away) == settled_content(cluster.leader())
        assert "sends snapshot" not in "".join(node.log() for node in cluster.nodes)


# --- applying ahead of the local log -------------------------------------------------------------------


@pytest.mark.parametrize("is_reboot", [False, True])
def test_apply_ahead_of_the_local_log(tmp_path: Path, *, is_reboot: bool) -> None:
    """A follower whose disk takes almost 30 seconds per batch applies entries that its peers have persisted.

    After the crash, the follower's store or checkpoint contains entries that are missing from its log. The follower
    must get those entries from the leader and log them without applying them again.
    """
    delay = tmp_path / "delay"
    slow = frequent(f'test-fdatasync-delay-file = "{delay}"')
    slow = slow.replace("snapshot-count = 50", "snapshot-count = 300")
    # The other members do not compact their logs, so neither has to send a snapshot.
    with Cluster(tmp_path, extra_of={0: slow}) as cluster:
        ahead, other = cluster.nodes[:2]
        _lead_elsewhere(cluster, ahead)
        put_many(other.endpoint, 280)
        # The log is now large enough to justify a checkpoint, and a few more entries will trigger one.
        wait_until(
            lambda: fact(ahead, "snapshot-0", "log_bytes_since_mark") > 280 * len(VALUE),
            "the follower knows how long its log is",
        )
        delay.write_text("28000")
        put_many(other.endpoint, 40)

        def is_ahead() -> bool:
            return newest_checkpoint(ahead) >= 300

        wait_until(is_ahead, "the slow follower has a checkpoint")
        ahead.kill()
        storage = open_wal(ahead)
        last_index = storage.last_index
        storage.close()
        assert last_index < newest_checkpoint(ahead), "its log is not behind"
        if is_reboot:
            pretend_reboot(ahead)
        put_many(other.endpoint, 10)
        ahead.write_config(ahead.config.initial_cluster, frequent())
        ahead.start_serving()
        assert bool(last_opened(ahead)["checkpoint"]) is is_reboot
        assert int(str(events(ahead, "store ready")[-1]["applied"])) > last_index
        assert settled_content(ahead) == settled_content(other)
        wait_until(
            lambda: fact(ahead, "wal-0", "last_index") >= newest_checkpoint(ahead),
            "the log has what was applied already",
        )


def _lead_elsewhere(cluster: Cluster, node: Node) -> None:
    """Make sure that a node other than ``node`` is the leader."""
    if cluster.leader() is node:
        target = next(other for other in cluster.nodes if other is not node)
        with Client(node.endpoint) as client:
            client.move_leader(target.config.member_id())
    wait_until(lambda: cluster.leader() is not node, "another node leads")


# --- damage at the end and in the middle of the log ----------------------------------------------------


def test_a_torn_last_batch_is_cut_and_the_member_goes_on(node: Node) -> None:
    """A batch that was being written when the power failed was never acknowledged."""
    grow_until_released(node)
    before = settled_content(node)
    node.kill()
    storage = open_wal(node)
    index, term = storage.last_index + 1, storage.hard_state.term
    torn = LogEntry(EntryType.NORMAL, term, index, bytes(range(256)) * 40)
    storage.append([StorageAppend((torn,))])
    storage.close()
    segment = max(Path(node.config.wal_dir).glob("*.wal"))
    written = bytearray(segment.read_bytes())
    end = len(bytes(written).rstrip(b"\0"))
    written[end - 4096 : end] = bytes(4096)
    segment.write_bytes(written)
    pretend_reboot(node)
    node.start_serving()
    assert int(str(events(node, "log recovered")[-1]["torn_bytes_cut"])) > 0
    assert settled_content(node) == before


def test_damage_in_the_middle_of_the_log_is_refused_if_no_store_has_those_entries(
    node: Node,
) -> None:
    """No checkpoint exists yet, and the store does not survive the reboot."""
    put_many(node.endpoint, 10)
    node.kill()
    pretend_reboot(node)
    segment = min(Path(node.config.wal_dir).glob("*.wal"))
    damaged = bytearray(segment.read_bytes())
    damaged[4096] ^= 1
    segment.write_bytes(damaged)
    for _ in range(2):
        code, said = node.run_refused()
        assert code == ExitCode.CORRUPTION, said
        assert segment.name in said
        assert "from which to restore the log" in said
    assert segment.read_bytes() == bytes(damaged), "the evidence was changed"


def test_a_member_that_lost_its_data_directory_gets_everything_back(cluster: Cluster) -> None:
    """The leader refills the member's empty log without any manual intervention."""
    lost = cluster.followers()[0]
    put_many(cluster.leader().endpoint, 20)
    lost.kill()
    lost.data_dir.rename(lost.directory / "lost")
    lost.start()
    cluster.wait_serving()
    put_many(cluster.leader().endpoint, 20)
    assert_same_history(cluster)


# --- repeated failures ------------------------------------------------------------------------------------


def test_kills_at_any_moment_of_checkpoints_lose_nothing(node: Node) -> None:
    """Kill the node at random times under steady load, simulating a machine crash every other time."""
    rng = random.Random(20)
    with Writer([node.endpoint]) as writer:
        for round_number in range(8):
            writer.wait_progress(100)
            # This sleep only randomizes the time of the kill.
            time.sleep(rng.random() * 0.3)
            node.kill()
            if round_number % 2:
                pretend_reboot(node)
            node.start_serving()
        # Log compaction must still work, regardless of the checkpoints and marks that the kills left behind.
        wait_until(lambda: fact(node, "wal-0", "first_index") > 1, "the log releases a segment")
        writer.stop()
    with Client(node.endpoint) as client:
        writer.assert_kept(client)
    assert checkpoints(node), "no checkpoint was ever finished"


def test_the_death_of_the_snapshot_actor_costs_nothing_but_its_checkpoint(node: Node) -> None:
    with Writer([node.endpoint]) as writer:
        for _ in range(3):
            writer.wait_progress(60)
            pid = node.kill_actor("snapshot-0")
            node.wait_actor_back("snapshot-0", pid)
        writer.wait_progress(60)
        writer.stop()
    write_until_checkpoints(node, 1)
    with Client(node.endpoint) as client:
        writer.assert_kept(client)
    names = {path.name for path in Path(node.config.snapshot_dir()).iterdir()}
    assert names == {str(name) for name in checkpoints(node)}
