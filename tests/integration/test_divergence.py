"""Checks that a divergent member is detected within one check interval and repaired if the others agree."""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, closing, suppress
from pathlib import Path

import msgspec
import pytest

from tests.integration.backups import archiving, backup, restored
from tests.integration.checkpointing import (
    events,
    frequent,
    open_wal,
    put_many,
    settled_content,
    wait_checkpoints,
    write_until_checkpoints,
)
from tests.integration.cluster import Cluster, Node, client_of, wait_until
from tests.integration.stores import store_to_open
from tests.integration.tampering import change_entry, change_value, discard_store
from zetcd.client import Client
from zetcd.core.apply.running_digest import RunningDigest, load_digest
from zetcd.core.mvcc.state import load_state
from zetcd.core.repair.policy import DamageReport, Ledger, Repair
from zetcd.errors import Corrupt, ZetcdError
from zetcd.health.verdict import Finding
from zetcd.messages.cluster import AlarmMember, AlarmType
from zetcd.messages.damage import DamageFound, Part
from zetcd.runtime.files.archive_hold import read_summary
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.copy_marks import mark_copy
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.supervision.repair_files import RepairFiles

pytestmark = pytest.mark.integration


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    with Cluster(tmp_path, extra='corrupt-check-time = "1s"') as cluster:
        with client_of(cluster) as client:
            for number in range(50):
                client.put(b"key%d" % number, b"value%d" % number)
        yield cluster


def checks(node: Node, what: str) -> int:
    """Return the number of store comparisons that a node has led with the given result."""
    return int(node.actor("snapshot-0").facts.get(f"checks_{what}", "0"))


def wait_passed(cluster: Cluster) -> None:
    """Wait until the current leader completes another successful comparison of all members."""
    before = {node.name: checks(node, "passed") for node in cluster.nodes}
    wait_until(
        lambda: any(checks(node, "passed") > before[node.name] for node in cluster.nodes),
        "a comparison passes",
    )


def zetcdctl(node: Node, *arguments: str) -> str:
    command = [
        sys.executable,
        "-m",
        "zetcd.commands.zetcdctl.main",
        f"--endpoints={node.endpoint}",
        *arguments,
    ]
    done = subprocess.run(command, capture_output=True, check=True, timeout=60, text=True)
    return done.stdout


def alarms(node: Node) -> tuple[AlarmMember, ...]:
    with Client(node.endpoint, timeout=10.0) as client:
        return client.alarm_list().alarms


def assert_refuses_writes(node: Node) -> None:
    """Assert that writes are rejected with etcd's error message and that reads still succeed."""
    with Client(node.endpoint, timeout=10.0) as client:
        with pytest.raises(Corrupt, match="etcdserver: corrupt cluster"):
            client.put(b"a", b"1")
        assert client.get(b"key1").kvs[0].value == b"value1"


def has_digest(node: Node) -> bool:
    store = LmdbBackend(store_to_open(node.config), map_bytes=0, readonly=True)
    with closing(store), store.read() as transaction:
        return load_digest(transaction, load_state(transaction).consistent_index) is not None


def change_digest(node: Node, number: int) -> None:
    backend = LmdbBackend(store_to_open(node.config), map_bytes=node.config.map_bytes())
    with closing(backend), backend.write() as transaction:
        state = load_state(transaction)
        digest = RunningDigest(transaction, state.consistent_index)
        digest.effects.total = number
        digest.end_entry(state.consistent_index, state.current_revision)
        digest.save(transaction)


def start_with_other_digests(nodes: list[Node]) -> None:
    """Restart members with modified digests, as if each had applied the log differently.

    All members are stopped first, because a comparison in progress could otherwise use a response that a member sent
    before the change.
    """
    for node in nodes:
        assert node.stop() == 0
    for number, node in enumerate(nodes, start=1):
        change_digest(node, number)
    for node in nodes:
        node.start()


def test_without_a_majority_the_alarm_stops_writes(cluster: Cluster) -> None:
    wait_passed(cluster)
    start_with_other_digests(cluster.nodes)
    alarm = AlarmMember(0, AlarmType.CORRUPT)
    text = "alarm:CORRUPT "
    wait_until(lambda: alarm in alarms(cluster.leader()), "the alarm is on")
    for node in cluster.nodes:
        assert alarms(node) == (alarm,)
        assert_refuses_writes(node)
        with Client(node.endpoint, timeout=10.0) as client:
            assert client.status().errors == (text,)
    assert zetcdctl(cluster.leader(), "alarm", "list") == text + "\n"
    # Disarming the alarm starts a new running digest, which shows that the stores are in fact identical.
    assert zetcdctl(cluster.leader(), "alarm", "disarm") == text + "\n"
    with client_of(cluster) as client:
        client.put(b"a", b"2")
        wait_passed(cluster)
        wait_until(lambda: client.health().compared_at, "the verdict says when")
    assert alarms(cluster.leader()) == ()


def test_a_comparison_without_a_member_is_not_passed(cluster: Cluster) -> None:
    away = cluster.followers()[0]
    away.kill()
    leader = cluster.leader()
    failed = checks(leader, "failed")
    wait_until(lambda: checks(leader, "failed") > failed, "a comparison fails", seconds=60)
    facts = leader.actor("snapshot-0").facts
    assert f"{away.config.member_id():016x}: it did not answer" in facts["checks_last"]
    assert alarms(leader) == ()
    away.start_serving()
    wait_passed(cluster)


def compared_by_the_first(directory: Path) -> Cluster:
    """Return a cluster that only checks for divergence while the first member is the leader."""
    checking = {each: f'corrupt-check-time = "{int(each == 0)}s"\n' for each in range(3)}
    return Cluster(directory, extra_of={each: text + frequent() for each, text in checking.items()})


def start_with_a_wrong_value(cluster: Cluster, odd: Node, leader: Node) -> None:
    cluster.move_leader(leader)
    with Client(odd.endpoint, timeout=10.0) as client:
        client.put(b"key", b"right")
    wait_until(lambda: has_digest(odd), "the digest has begun")
    assert odd.stop() == 0
    change_value(odd, b"right")
    change_digest(odd, 1)
    odd.start_serving()


def hand_over(leader: Node, successor: Node) -> None:
    with Client(leader.endpoint, timeout=10.0) as client:
        client.move_leader(successor.config.member_id())


def test_a_leader_that_differs_is_unfit_to_lead_and_refills_without_its_checkpoint(
    tmp_path: Path,
) -> None:
    with compared_by_the_first(tmp_path) as cluster:
        odd, other, _ = cluster.nodes
        start_with_a_wrong_value(cluster, odd, other)
        write_until_checkpoints(odd, 1, other.endpoint)
        assert settled_content(odd) != settled_content(other)
        hand_over(other, odd)
        wait_until(lambda: events(odd, "damage repaired"), "it has repaired its store")
        # The repair is so quick that it may finish before another member becomes the leader.
        assert '"reason": "it repairs its store"' in odd.log()
        put_many(other.endpoint, 1)
        assert settled_content(odd) == settled_content(other)
        assert alarms(other) == ()
        assert list(odd.data_dir.glob("damaged/store-*/*.checkpoint"))


def start_with_a_wrong_entry(odd: Node) -> None:
    change_entry(odd, b"value49")
    discard_store(odd)
    odd.start()


def has_wrong_entry(node: Node) -> bool:
    return any(b"value4!" in each.read_bytes() for each in Path(node.config.wal_dir).glob("*.wal"))


def wait_refilled(odd: Node) -> None:
    wait_until(lambda: events(odd, "snapshot fetched"), "it fetches a snapshot")
    files = RepairFiles(odd.config, OSFileSystem())
    wait_until(lambda: not files.read_ledger().suspect_index(), "it trusts its log again")
    assert not has_wrong_entry(odd)


def test_a_wrong_entry_is_replaced_by_a_snapshot_while_writes_continue(cluster: Cluster) -> None:
    wait_passed(cluster)
    leader, odd = cluster.leader(), cluster.followers()[0]
    assert odd.stop() == 0
    with closing(open_wal(odd)) as log:
        identity = log.log_identity
    start_with_a_wrong_entry(odd)
    wait_until(
        lambda: put_many(leader.endpoint, 1) or events(odd, "snapshot fetched"), "it is refilled"
    )
    wait_refilled(odd)
    assert odd.stop() == 0
    with closing(open_wal(odd)) as log:
        assert log.log_identity == identity
    discard_store(odd)
    odd.start_serving()
    assert settled_content(odd) == settled_content(leader)
    assert alarms(leader) == ()


def findings(node: Node, code: str) -> list[Finding]:
    with suppress(ZetcdError), Client(node.endpoint, timeout=10.0) as client:
        return [each for each in client.health().findings if each.code == code]
    return []


def command_of(node: Node, code: str) -> str:
    """Wait until the first step of a finding has a command, and return that command."""
    return wait_until(
        lambda: "".join(each.steps[0].command for each in findings(node, code)),
        f"{code} has advice",
    )


def writes_to(node: Node, archive: Path) -> bool:
    summary = read_summary(Path(node.config.wal_dir))
    return summary is not None and summary.destination == str(archive)


def archived_value(archive: Path, *options: str) -> str:
    return backup("get", archive, "key49", *options).split()[-1]


@pytest.mark.parametrize("archivers", [1, 3])
def test_the_verdict_leads_from_an_archived_wrong_entry_to_a_right_archive(
    cluster: Cluster, tmp_path: Path, archivers: int
) -> None:
    wait_passed(cluster)
    leader, (odd, third) = cluster.leader(), cluster.followers()
    old, new = tmp_path / "old", tmp_path / "new"
    old.mkdir()
    new.mkdir()
    nodes = [leader, third, odd][-archivers:]
    assert odd.stop() == 0
    change_entry(odd, b"value49")
    discard_store(odd)
    for node in nodes:
        backup("run", node.config_path, "--to", old.as_uri(), "--once")
    with archiving(odd, old):
        odd.start()
        wait_refilled(odd)
    assert odd.stop() == 0
    odd.start_serving()
    command = command_of(leader, "backup-suspect")
    (finding,) = findings(leader, "backup-suspect")
    assert finding.members == (f"{odd.config.member_id():x}",)
    (folder,) = re.findall(r"[0-9a-f]{16}[-0-9a-f]*", finding.text)
    assert archived_value(old, "--cluster", folder) == "value4!"
    assert len(list(old.iterdir())) == min(archivers, 2)
    assert "backup choose" not in zetcdctl(leader, "status")

    assert shlex.split(command) == ["zetcd", "backup", "run", "CONFIG_FILE", "--to", "URL"]
    with ExitStack() as running, Client(odd.endpoint, timeout=10.0) as client:
        for node in nodes:
            running.enter_context(archiving(node, new))
        wait_until(lambda: all(writes_to(each, new) for each in nodes), "the archivers have moved")
        wait_until(
            lambda: not any(each.code.startswith("backup-") for each in client.health().findings),
            "the findings are gone",
        )
    with restored(new, tmp_path / "restored") as client:
        assert client.get(b"key49").kvs[0].value == b"value49"


def suspect_the_log(node: Node) -> None:
    """Leave a stopped member as its second divergence would."""
    discard_store(node)
    found = DamageReport(DamageFound(Part.STORE, "it differs", suspect_from=2))
    ledger = Ledger([Repair(Part.STORE, 0, counts=True, found=found)] * 2)
    RepairFiles(node.config, OSFileSystem()).write_ledger(msgspec.json.encode(ledger))


def test_the_verdict_ends_the_wait_of_a_suspect_member_and_a_copy(cluster: Cluster) -> None:
    wait_passed(cluster)
    leader, (odd, copy) = cluster.leader(), cluster.followers()
    assert odd.stop() == 0
    change_entry(odd, b"value49")
    suspect_the_log(odd)
    mark_copy(CheckpointFiles(OSFileSystem(), copy.config.snapshot_dir(), 0), 1 << 40)
    # A comparison that began before the mark can still confirm the leader, but does not cover this write.
    put_many(leader.endpoint, 1)
    odd.start()
    command = command_of(leader, "member-repairing")
    assert not events(odd, "snapshot fetched")
    typed = command.replace("DATA_DIR", shlex.quote(str(copy.data_dir)))
    subprocess.run(["sh", "-c", typed], check=True)
    wait_refilled(odd)
    assert settled_content(odd) == settled_content(leader)
    assert alarms(leader) == ()


WAITING = "waiting for a snapshot that a majority has confirmed"


def make_the_leader_wait(cluster: Cluster) -> None:
    """Let the first member find twice that it differs. Its successors compare nothing, so no snapshot is confirmed."""
    odd, other, _ = cluster.nodes
    cluster.move_leader(other)
    with Client(odd.endpoint, timeout=10.0) as client:
        client.put(b"key", b"value49")
    wait_until(lambda: has_digest(odd), "the digest has begun")
    assert odd.stop() == 0
    start_with_a_wrong_entry(odd)

    def is_waiting() -> bool:
        for each in cluster.nodes[1:]:
            if each.actor("raft-0").facts.get("role") == "leader":
                with suppress(ZetcdError):
                    hand_over(each, odd)
        return bool(events(odd, WAITING))

    wait_until(is_waiting, "a replay has not helped")
    wait_until(lambda: cluster.leader() is not odd, "it has handed over")


def test_a_leader_with_a_wrong_entry_waits_for_a_confirmed_snapshot_across_a_crash(
    tmp_path: Path,
) -> None:
    with compared_by_the_first(tmp_path) as cluster:
        odd, other, third = cluster.nodes
        make_the_leader_wait(cluster)
        odd.kill()
        odd.start()
        assert third.stop() == 0
        wait_until(lambda: other.actor("raft-0").facts.get("role") == "leader", "it still votes")
        wait_checkpoints(other)
        put_many(other.endpoint, 5)
        assert odd.actor("raft-0").facts["wants_snapshot"] == "true"
        assert has_wrong_entry(odd)
        assert not events(odd, "snapshot fetched")
        settings = third.config_path.read_text()
        third.config_path.write_text(settings.replace('check-time = "0s"', 'check-time = "1s"'))
        third.start_serving()
        cluster.move_leader(third)
        wait_refilled(odd)
        assert settled_content(odd) == settled_content(other)
        assert alarms(other) == ()


def test_the_only_voter_replays_a_suspect_log(tmp_path: Path) -> None:
    with Cluster(tmp_path, size=1) as cluster:
        (node,) = cluster.nodes
        put_many(node.endpoint, 5)
        before = settled_content(node)
        assert node.stop() == 0
        suspect_the_log(node)
        node.start_serving()
        assert settled_content(node) == before
        assert events(node, WAITING)


def test_a_member_that_differs_after_all_repairs_raises_the_alarm_and_keeps_its_log(
    cluster: Cluster,
) -> None:
    wait_passed(cluster)
    leader, odd = cluster.leader(), cluster.followers()[0]
    assert odd.stop() == 0
    # A member that cannot record its repairs only ever replays its log.
    (odd.data_dir / "damaged" / "repairs.json").mkdir(parents=True)
    start_with_a_wrong_entry(odd)
    alarm = AlarmMember(odd.config.member_id(), AlarmType.CORRUPT)
    wait_until(lambda: alarms(leader) == (alarm,), "the alarm names it")
    assert_refuses_writes(leader)
    assert events(odd, "damage found")
    (segment,) = Path(odd.config.wal_dir).glob("*.wal")
    assert b"value4!" in segment.read_bytes()
    wait_until(lambda: "Members that differ" in zetcdctl(leader, "status"), "the way out is named")
    odd.kill()
    shutil.rmtree(odd.data_dir)
    odd.start_serving()
    zetcdctl(leader, "alarm", "disarm")
    put_many(leader.endpoint, 1)
    wait_passed(cluster)
    assert settled_content(odd) == settled_content(leader)


def test_a_leader_that_differs_and_a_copy_of_it_do_not_outvote_the_intact_member(
    tmp_path: Path,
) -> None:
    with compared_by_the_first(tmp_path) as cluster:
        odd, intact, copy = cluster.nodes
        start_with_a_wrong_value(cluster, odd, intact)
        copy.kill()
        write_until_checkpoints(odd, 4, intact.endpoint)
        cluster.move_leader(odd)
        copy.start_serving()
        wait_until(lambda: alarms(odd) or events(intact, "damage found"), "they are compared")
        assert events(copy, "snapshot fetched")
        assert alarms(odd) == (AlarmMember(0, AlarmType.CORRUPT),)
        assert not events(intact, "damage found")
        assert list(copy.data_dir.rglob("copied-*"))
        # Follow the recovery procedure in the manual.
        cluster.move_leader(intact)
        for each in (odd, copy):
            each.kill()
            shutil.rmtree(each.data_dir)
            each.start_serving()
            wait_until(
                lambda each=each: each.actor("raft-0").facts.get("log") == "counts", "it votes"
            )
        zetcdctl(intact, "alarm", "disarm")
        cluster.move_leader(odd)
        wait_until(lambda: checks(odd, "passed"), "a comparison passes")
        with Client(copy.endpoint, timeout=10.0) as client:
            assert client.get(b"key").kvs[0].value == b"right"
        wait_until(lambda: not list(copy.data_dir.rglob("copied-*")), "the copy counts again")
