"""Tests for the apply actor, using real raft and wal actors and LMDB.

They cover responses, events, leases, compaction, waiting for an index, and shutdown.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import lmdb
import pytest

from tests.doubles.clock import ManualClock
from tests.doubles.mailbox import MemoryMailbox, MemoryPost
from tests.unit.actors.apply_harness import Alone
from tests.unit.actors.memory_cluster import GATEWAY, MemoryCluster, MemoryNode
from tests.unit.actors.pressured_clock import PressuredClock
from zetcd.actors import apply_actor
from zetcd.actors.actor import APPLY, RAFT, WAL
from zetcd.actors.apply.members import own_member
from zetcd.actors.apply.store_failures import distrust_store, store_failed
from zetcd.actors.apply_actor import ApplyActor
from zetcd.actors.run import ActorContext
from zetcd.common.version import LOG_VERSION
from zetcd.core.apply.tables import LOG_VERSION_PREFIX
from zetcd.core.mvcc.backend import Table
from zetcd.errors import ExitCode, LeaseNotFound
from zetcd.messages.auth import UserAddRequest
from zetcd.messages.client import ErrorBody
from zetcd.messages.cluster import AlarmAction, AlarmRequest, AlarmType
from zetcd.messages.codec import encode
from zetcd.messages.kv import (
    CompactionRequest,
    CompactionResponse,
    Event,
    EventType,
    KeyValue,
    PutRequest,
    PutResponse,
    ResponseHeader,
)
from zetcd.messages.lease import LeaseGrantRequest
from zetcd.messages.node import (
    ActorGone,
    ApplyReached,
    ApplyResults,
    ApplyWait,
    AuthChanged,
    Defragment,
    Defragmented,
    Drained,
    EventBatch,
    MemberTable,
    Origin,
    ProposalBatch,
    RevisionEvents,
    Shutdown,
    StoreReplaced,
    WatchInterest,
)
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.messages.storage import Applied, ApplyState, StorageApply
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.backend import LmdbBackend


@pytest.fixture
def node(tmp_path: Path) -> Iterator[MemoryNode]:
    """Start a single-member cluster and yield its node."""
    cluster = MemoryCluster(tmp_path, "a", "compaction-batch-limit = 3\n")
    yield cluster.start()
    cluster.close()


def fact(node: MemoryNode, key: str) -> int:
    return int(dict(node.actors[APPLY].facts())[key])


# --- responses ------------------------------------------------------------------------------------


def test_each_request_of_a_batch_is_answered_in_order(node: MemoryNode) -> None:
    batch_id = node.propose(
        PutRequest(b"a", b"1"), PutRequest(b"b", lease=5), PutRequest(b"a", prev_kv=True)
    )
    node.cluster.settle()
    first, second, third = node.answers(batch_id)
    assert isinstance(first, PutResponse)
    assert isinstance(second, ErrorBody)
    assert isinstance(third, PutResponse)
    assert (first.header.revision, second.number, third.header.revision) == (
        2,
        LeaseNotFound.number,
        3,
    )
    assert third.prev_kv == KeyValue(b"a", 2, 2, 1, b"1")
    (results,) = node.gateway.of(ApplyResults)
    assert results.errors == (1,)


def test_a_batch_of_an_earlier_gateway_is_executed_and_not_answered(node: MemoryNode) -> None:
    old = node.gateway.mailbox.incarnation
    node.restart_gateway()
    node.cluster.settle()
    batch_id = node.propose(PutRequest(b"a"), incarnation=old)
    node.cluster.settle()
    assert not node.is_answered(batch_id)
    assert fact(node, "revision") == 2


def test_a_batch_of_an_earlier_start_is_not_answered_though_its_incarnation_lives_again(
    node: MemoryNode,
) -> None:
    """If the incarnation counter is lost, replayed batches appear to come from the current gateway."""
    batch_id = node.propose(PutRequest(b"a"), start_id=7)
    node.cluster.settle()
    assert not node.is_answered(batch_id)
    assert fact(node, "revision") == 2


def test_who_waits_for_an_index_is_told_when_it_is_applied(node: MemoryNode) -> None:
    applied = fact(node, "applied")
    node.tell(APPLY, ApplyWait(applied))
    node.cluster.settle()
    assert node.gateway.of(ApplyReached) == [ApplyReached(applied, node.info.term)]
    node.tell(APPLY, ApplyWait(applied + 2))
    node.put(b"a")
    assert len(node.gateway.of(ApplyReached)) == 1
    node.put(b"b")
    assert node.gateway.of(ApplyReached)[1:] == [ApplyReached(applied + 2, node.info.term)]


def test_a_gateway_learns_of_results_that_could_not_be_sent_to_it(node):
    def unsent():
        node.tell(APPLY, ApplyWait(0))
        node.cluster.settle()
        return node.gateway.of(ApplyReached)[-1].unsent_batch_id

    node.actors[APPLY].mailbox.full.add(GATEWAY)
    batch_id = node.propose(PutRequest(b"a"))
    node.cluster.settle()
    node.actors[APPLY].mailbox.full.clear()
    assert unsent() == batch_id
    node.restart_gateway()
    node.cluster.settle()
    assert unsent() == 0


def test_a_gone_gateway_waits_for_nothing(node: MemoryNode) -> None:
    node.tell(APPLY, ApplyWait(fact(node, "applied") + 1))
    node.cluster.settle()
    node.restart_gateway()
    node.cluster.settle()
    node.put(b"a")
    assert not node.gateway.of(ApplyReached)


# --- events ---------------------------------------------------------------------------------------


def test_watch_hears_of_changes_only_while_it_wants_to(node: MemoryNode) -> None:
    node.put(b"a")
    # After its `Hello`, the watch actor receives an empty batch, which signals that it may open the store.
    (vouched,) = node.watch.of(EventBatch)
    assert vouched.revisions == ()
    node.tell(APPLY, WatchInterest(is_wanted=True), sender=node.watch)
    node.cluster.settle()
    term = node.info.term
    # An empty batch reports the revision after which events resume.
    assert node.watch.of(EventBatch)[1:] == [EventBatch((), 2, 0, term)]
    node.put(b"b", b"v")
    event = Event(EventType.PUT, KeyValue(b"b", 3, 3, 1, b"v"))
    assert node.watch.of(EventBatch)[2:] == [EventBatch((RevisionEvents(3, (event,)),), 3, 0, term)]
    node.tell(APPLY, WatchInterest(is_wanted=False), sender=node.watch)
    node.put(b"c")
    assert len(node.watch.of(EventBatch)) == 3


def test_the_applied_index_is_told_not_with_every_batch_but_soon(node: MemoryNode) -> None:
    for number in range(5):
        node.put(b"%d" % number)
    node.cluster.advance(0.1)
    assert node.status().applied == fact(node, "applied")


def test_a_steady_stream_of_entries_does_not_hold_back_the_applied_index(node: MemoryNode) -> None:
    first = node.status().applied
    for number in range(30):
        node.put(b"%d" % number)
        node.cluster.advance(0.02)
    assert node.status().applied >= first + 15


# --- members --------------------------------------------------------------------------------------


def test_every_member_publishes_its_own_attributes(cluster: MemoryCluster) -> None:
    cluster.start()
    cluster.advance(3.0)
    wanted = tuple(sorted((own_member(n.config) for n in cluster.nodes), key=lambda m: m.id))
    for node in cluster.nodes:
        assert node.gateway.of(MemberTable)[-1].members == wanted
    # No further entries are proposed after that.
    before = cluster.nodes[0].status().last_index
    cluster.advance(5.0)
    assert cluster.nodes[0].status().last_index == before


def forget_versions(node: MemoryNode) -> None:
    """Make a node's store look as if version 0.1.0 had written it."""
    node.kill(APPLY)
    store = LmdbBackend(Path(node.config.store_dir()), map_bytes=node.config.map_bytes())
    with store.write() as transaction:
        meta = transaction.table(Table.META)
        for member in node.gateway.of(MemberTable)[-1].members:
            meta.delete(b"%s%016x" % (LOG_VERSION_PREFIX, member.id))
    store.close()


@pytest.mark.slow
def test_upgraded_members_learn_what_the_others_can_execute(cluster: MemoryCluster) -> None:
    cluster.start()
    cluster.advance(3.0)
    assert [each.gateway.of(MemberTable)[-1].log_version for each in cluster.nodes] == [
        LOG_VERSION
    ] * 3
    for node in cluster.nodes:
        forget_versions(node)
    for node in cluster.nodes:
        node.start(APPLY)
        cluster.advance(3.0)
        assert any(
            table.versions and not table.log_version for table in node.gateway.of(MemberTable)
        )
    assert [each.gateway.of(MemberTable)[-1].log_version for each in cluster.nodes] == [
        LOG_VERSION
    ] * 3
    # No further entries are proposed after that.
    before = cluster.nodes[0].status().last_index
    cluster.advance(5.0)
    assert cluster.nodes[0].status().last_index == before


def test_gateways_hear_of_changed_users(cluster: MemoryCluster) -> None:
    cluster.start()
    node = cluster.nodes[0]
    assert node.gateway.of(AuthChanged) == [AuthChanged(1)]
    node.propose(UserAddRequest("al"), UserAddRequest("bo"))
    cluster.advance(1.0)
    for each in cluster.nodes:
        assert each.gateway.of(AuthChanged)[-1] == AuthChanged(3)
    assert len(node.gateway.of(AuthChanged)) == 2


# --- leases ---------------------------------------------------------------------------------------


def test_a_lease_ends_by_the_leaders_word_on_all_members(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    cluster.advance(3.0)
    follower = cluster.others(leader)[0]
    follower.propose(LeaseGrantRequest(5, 77), PutRequest(b"a", lease=77))
    cluster.settle()
    before = leader.status().last_index
    cluster.advance(4.9)
    assert {fact(node, "leases") for node in cluster.nodes} == {1}
    assert leader.status().last_index == before
    cluster.advance(1.0)
    assert {(fact(n, "leases"), fact(n, "revision")) for n in cluster.nodes} == {(0, 3)}
    # The log grows by just one entry, because only the leader proposes the revocation.
    assert leader.status().last_index == before + 1


@pytest.mark.slow
def test_without_a_leader_no_lease_ends(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    leader.propose(LeaseGrantRequest(5, 77))
    cluster.settle()
    first, second = cluster.others(leader)
    first.kill()
    second.kill()
    cluster.advance(20.0)
    assert fact(leader, "leases") == 1
    # A new leader restarts the TTL, because clients could not renew the lease while there was no leader.
    first.start()
    second.start()
    cluster.wait_for_leader()
    cluster.advance(4.0)
    assert {fact(node, "leases") for node in cluster.nodes} == {1}
    cluster.advance(8.0)
    assert {fact(node, "leases") for node in cluster.nodes} == {0}


def test_a_restarted_apply_of_the_leader_goes_on_ending_leases(cluster: MemoryCluster) -> None:
    leader = cluster.start()
    leader.propose(LeaseGrantRequest(5, 77))
    cluster.settle()
    leader.kill(APPLY)
    leader.start(APPLY)
    cluster.advance(10.0)
    assert {fact(node, "leases") for node in cluster.nodes} == {0}


# --- compaction -----------------------------------------------------------------------------------


def test_a_physical_compaction_is_answered_when_history_is_gone(node: MemoryNode) -> None:
    for _ in range(10):
        node.put(b"a")
    logical = node.propose(CompactionRequest(4))
    physical = node.propose(CompactionRequest(11, physical=True))
    node.cluster.settle()
    assert isinstance(node.answers(logical)[0], CompactionResponse)
    assert not node.is_answered(physical)
    # Writes continue during the compaction.
    assert node.put(b"b").header.revision == 12
    node.cluster.advance(1.0)
    assert node.answers(physical) == [CompactionResponse(node_header(node, 11))]
    assert fact(node, "compact_revision") == 11


@pytest.mark.interpreted
@pytest.mark.parametrize(("is_full", "pause"), [(False, 0.4), (True, 0.01)])
def test_under_cpu_pressure_a_compaction_is_throttled_unless_the_store_is_full(
    tmp_path: Path, is_full: bool, pause: float
) -> None:
    with closing(MemoryCluster(tmp_path, "a", "compaction-batch-limit = 3\n")) as cluster:
        cluster.clock = PressuredClock(cluster.clock.now())
        node = cluster.start()
        for _ in range(30):
            node.put(b"a")
        if is_full:
            node.propose(AlarmRequest(AlarmAction.ACTIVATE, node.id, AlarmType.NOSPACE))
        node.propose(CompactionRequest(31))
        cluster.settle()
        pace = node.actors[APPLY]._background.compaction_pace
        before = cluster.clock.seconds = max(pace.due, cluster.clock.now())
        node.actors[APPLY].run_once()
        assert pace.due - before == pytest.approx(pause)


def test_a_slice_that_has_grown_over_new_keys_removes_little_where_the_history_begins(
    tmp_path: Path,
) -> None:
    with closing(MemoryCluster(tmp_path, "a")) as cluster:
        node = cluster.start()
        for count in (2_000, 500):
            node.propose(*[PutRequest(b"%d" % number) for number in range(count)])
        node.propose(CompactionRequest(2_501))
        cluster.settle()
        actor = node.actors[APPLY]
        removed = [actor._metrics.removed_records]
        while actor._applier.is_compacting:
            cluster.clock.seconds = actor._background.compaction_pace.due
            actor.run_once()
            removed.append(actor._metrics.removed_records)
        assert [each for each in removed if each] == [32, 128, 320, 500]


def node_header(node: MemoryNode, revision: int) -> ResponseHeader:
    return ResponseHeader(revision, node.info.term)


def test_a_compaction_goes_on_after_a_restart(node: MemoryNode) -> None:
    for _ in range(30):
        node.put(b"a")
    node.propose(CompactionRequest(30, physical=True))
    node.cluster.settle()
    node.kill(APPLY)
    node.start(APPLY)
    node.cluster.advance(1.0)
    applier = node.actors[APPLY]
    assert isinstance(applier, ApplyActor)
    assert not applier._applier.is_compacting


# --- shutdown -------------------------------------------------------------------------------------


def test_a_clean_stop_lets_any_boot_believe_the_store(node: MemoryNode) -> None:
    node.put(b"a")
    node.shut_down(APPLY)
    node.cluster.settle()
    assert not node.actors[APPLY].is_running
    assert node.supervisor.of(Drained)
    node.kill(APPLY)
    assert lmdb_trust.open_directory(Path(node.config.store_dir()), "another boot")


def test_after_the_clean_mark_nothing_is_written(node: MemoryNode) -> None:
    for _ in range(30):
        node.put(b"a")
    batch = ProposalBatch(Origin(1, GATEWAY.role, 0, 1), 1, (PutRequest(b"late"),))
    applied = fact(node, "applied")
    node.propose(CompactionRequest(30))
    node.turn()
    node.cluster.settle()
    actor = node.actors[APPLY]
    assert isinstance(actor, ApplyActor)
    assert actor._applier.is_compacting
    before = actor._applier.state.compact_next_main
    node.shut_down(APPLY)
    # This entry arrives after the shutdown request, but in the same turn.
    late = LogEntry(EntryType.NORMAL, node.info.term, applied + 2, encode(batch))
    node.raft.mailbox.send(APPLY, StorageApply((late,), applied + 2))
    node.cluster.clock.advance(1.0)
    actor.run_once()
    assert actor._applier.state.consistent_index == applied + 1
    assert actor._applier.state.compact_next_main == before


def test_what_arrived_before_the_request_to_stop_is_applied(node: MemoryNode) -> None:
    applied = fact(node, "applied")
    batch = ProposalBatch(Origin(1, GATEWAY.role, 0, 1), 1, (PutRequest(b"a"),))
    entry = LogEntry(EntryType.NORMAL, node.info.term, applied + 1, encode(batch))
    node.raft.mailbox.send(APPLY, StorageApply((entry,), applied + 1))
    node.shut_down(APPLY)
    actor = node.actors[APPLY]
    actor.run_once()
    assert not actor.is_running
    assert fact(node, "applied") == applied + 1


# --- the store file -------------------------------------------------------------------------------


def test_a_defragmentation_replaces_the_file_and_everybody_is_told_before_the_answer(
    node: MemoryNode,
) -> None:
    for number in range(20):
        node.put(b"k%d" % number, bytes(5_000))
    store = Path(node.config.store_dir())
    inode = (store / "data.mdb").stat().st_ino
    node.tell(APPLY, Defragment(7))
    # The second request joins the defragmentation that the first one started.
    node.tell(APPLY, Defragment(8))
    node.cluster.settle()
    assert node.gateway.of(StoreReplaced) == [StoreReplaced()]
    assert node.gateway.of(Defragmented) == [Defragmented(7), Defragmented(8)]
    assert (store / "data.mdb").stat().st_ino != inode
    node.put(b"k1", b"after")
    node.cluster.settle()
    assert fact(node, "revision") == 22


SLOW_COMPACTION = 'compaction-batch-limit = 3\ncompaction-sleep-interval = "1h"\n'


def test_a_defragmentation_does_not_wait_for_a_later_compaction(tmp_path: Path) -> None:
    with closing(MemoryCluster(tmp_path, "a", SLOW_COMPACTION)) as cluster:
        node = cluster.start()
        node.propose(*[PutRequest(b"a")] * 300)
        cluster.settle()
        node.tell(APPLY, Defragment(7))
        node.propose(CompactionRequest(301))
        cluster.settle()
        assert node.gateway.of(Defragmented) == [Defragmented(7)]
        assert node.actors[APPLY]._applier.is_compacting


def test_a_defragmentation_first_finishes_a_compaction_however_slow_that_is(tmp_path: Path) -> None:
    with closing(MemoryCluster(tmp_path, "a", SLOW_COMPACTION)) as cluster:
        node = cluster.start()
        for _ in range(30):
            node.put(b"a", bytes(100_000))
        node.propose(CompactionRequest(31))
        cluster.settle()
        node.tell(APPLY, Defragment(7))
        cluster.settle()
        assert node.gateway.of(Defragmented) == [Defragmented(7)]
        assert (Path(node.config.store_dir()) / "data.mdb").stat().st_size < 500_000


# --- the apply actor in isolation -----------------------------------------------------------------


def put_entry(index: int, value: bytes) -> LogEntry:
    batch = ProposalBatch(Origin(1, GATEWAY.role, 0, 1), 1, (PutRequest(b"a", value),))
    return LogEntry(EntryType.NORMAL, 1, index, encode(batch))


@pytest.fixture
def idle(tmp_path: Path) -> Iterator[MemoryNode]:
    """Yield a node that has not been started."""
    cluster = MemoryCluster(tmp_path, "a")
    yield cluster.nodes[0]
    cluster.close()


def test_a_new_raft_is_told_where_the_store_stands(idle: MemoryNode) -> None:
    alone = Alone(idle)
    alone.apply(1, PutRequest(b"a"))
    alone.raft.receive(10)
    raft = MemoryMailbox(alone.post, RAFT, 2)
    raft.greet(APPLY)
    alone.actor.run_once()
    messages = [each.message for each in raft.receive(10)]
    (state,) = [m for m in messages if isinstance(m, ApplyState)]
    assert (state.applied_index, state.applied_term) == (1, 1)
    alone.actor.close()


def test_entries_of_a_gone_raft_are_not_applied(idle: MemoryNode) -> None:
    alone = Alone(idle)
    raft = MemoryMailbox(alone.post, RAFT, 2)
    raft.greet(APPLY)
    alone.apply(1, PutRequest(b"a"))
    assert not [m for m in raft.receive(10) if isinstance(m.message, Applied)]
    assert dict(alone.actor.facts())["applied"] == "0"
    alone.actor.close()


def test_a_turn_applies_a_bounded_number_of_bytes(tmp_path: Path) -> None:
    cluster = MemoryCluster(tmp_path, "a", "[raft]\napply-bytes-max = 65536\n")
    alone = Alone(cluster.nodes[0])
    for index in range(1, 8):
        alone.raft.send(APPLY, StorageApply((put_entry(index, bytes(30_000)),), index))
    # Entries that do not fit into one turn are deferred to the next, which starts without delay.
    for applied in (3, 6, 7):
        alone.actor.run_once()
        assert dict(alone.actor.facts())["applied"] == str(applied)
        assert (alone.actor.wait_seconds(10.0) == 0.0) is (applied < 7)
    alone.actor.close()
    cluster.close()


def test_an_entry_larger_than_a_turn_is_applied_alone(tmp_path: Path) -> None:
    cluster = MemoryCluster(tmp_path, "a", "[raft]\napply-bytes-max = 65536\n")
    alone = Alone(cluster.nodes[0])
    entries = tuple(put_entry(index, bytes(100_000)) for index in (1, 2))
    alone.raft.send(APPLY, StorageApply(entries, 2))
    alone.actor.run_once()
    assert dict(alone.actor.facts())["applied"] == "1"
    alone.actor.close()
    cluster.close()


def test_the_death_of_a_reader_frees_what_it_held(idle: MemoryNode) -> None:
    alone = Alone(idle)
    assert alone.supervisor.send(APPLY, ActorGone(GATEWAY.role, 0, 1))
    alone.actor.run_once()
    assert alone.actor.is_running
    alone.actor.close()


def test_a_full_map_is_larger_after_a_restart(idle: MemoryNode) -> None:
    alone = Alone(idle, map_bytes=1 << 20)
    puts = tuple(PutRequest(b"%d" % number, bytes(100_000)) for number in range(7))
    alone.apply(1, *puts)
    with pytest.raises(lmdb.MapFullError) as caught:
        alone.apply(2, *puts)
    alone.actor.close()
    # The process exits, restarts, and receives the same entry again.
    assert store_failed(idle.config, caught.value) is ExitCode.FAILED
    assert not lmdb_trust.is_distrusted(Path(idle.config.store_dir()))
    alone = Alone(idle, map_bytes=1 << 20)
    alone.apply(2, *puts)
    assert dict(alone.actor.facts())["revision"] == "15"
    alone.actor.close()


def test_apply_begins_anew_when_a_reader_died_of_the_store(idle: MemoryNode) -> None:
    alone = Alone(idle)
    distrust_store(idle.config)
    assert alone.supervisor.send(APPLY, ActorGone(GATEWAY.role, 0, 1))
    alone.actor.run_once()
    assert (alone.actor.is_running, alone.actor.exit_code) == (False, ExitCode.RESTORE)
    alone.actor.close()
    assert not lmdb_trust.open_directory(Path(idle.config.store_dir()), "boot")


def test_a_store_that_cannot_be_synced_gets_no_clean_mark(
    idle: MemoryNode,
) -> None:
    alone = Alone(idle)
    # From now on, every LMDB call fails.
    alone.backend.close()
    assert alone.supervisor.send(APPLY, Shutdown())
    with pytest.raises(lmdb.Error, match="closed"):
        alone.actor.run_once()
    alone.actor.close()
    directory = Path(idle.config.store_dir())
    # The store is not trusted during the current boot either, because the next sync would succeed even though the
    # kernel has discarded unwritten data.
    assert not lmdb_trust.is_trusted(directory, "boot")
    assert lmdb_trust.required_index(directory) == 0
    assert not lmdb_trust.open_directory(directory, "another boot")


def test_a_store_that_lmdb_cannot_open_is_rebuilt(idle: MemoryNode) -> None:
    directory = Path(idle.config.store_dir())
    directory.mkdir(parents=True)
    lmdb_trust.open_directory(directory, lmdb_trust.trust_token(directory))
    (directory / "data.mdb").write_bytes(b"no such thing" * 1000)
    mailbox = MemoryMailbox(MemoryPost(apply_actor.INBOX), APPLY, 2)
    setting = ActorContext(idle.config, ManualClock(), mailbox, idle.cluster.context)
    with pytest.raises(lmdb.InvalidError) as caught:
        apply_actor.build(setting)
    assert store_failed(idle.config, caught.value) is ExitCode.FAILED
    # The supervisor marks the store as untrusted when it finds the failure report.
    distrust_store(idle.config)
    actor, _ = apply_actor.build(setting)
    assert dict(actor.facts())["applied"] == "0"
    actor.close()


def test_wal_and_apply_of_a_stopped_node_can_be_started_again(node: MemoryNode) -> None:
    node.put(b"a")
    node.shut_down(RAFT, APPLY, WAL)
    node.cluster.settle()
    node.kill()
    node.start()
    node.cluster.wait_for_leader()
    assert node.put(b"a").header.revision == 3
