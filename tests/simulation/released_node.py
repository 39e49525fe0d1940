"""Simulates a node that runs the released version until it is upgraded.

The node uses the actors, cores and disk format of the released version. `released_wire` connects these actors to the
simulator and to members that run the current code.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import fields, is_dataclass, replace
from importlib import import_module
from types import SimpleNamespace

from tests.compatibility.released_modules import released_module
from tests.simulation.gateways import Port
from tests.simulation.invariants.durable_member import LOG_DIRECTORY
from tests.simulation.network import SimulatedLinks, SimulatedSender
from tests.simulation.node import SimulatedNode
from tests.simulation.released_wire import (
    Released,
    ReleasedFetcher,
    ReleasedListener,
    ReleasedMailbox,
    ReleasedSocket,
    counterpart,
    todays_errors,
)
from tests.simulation.store import StoreSource
from zetcd.actors.actor import APPLY, RAFT, SNAPSHOT, SUPERVISOR
from zetcd.actors.run import ActorContext
from zetcd.common.scalars import NodeID
from zetcd.messages.base import Message
from zetcd.messages.node import LeaderInfo, MemberTable
from zetcd.messages.snapshot import SnapshotFetched
from zetcd.runtime.files.checkpoints import TablesDescription
from zetcd.runtime.mailbox import Address


class ReleasedNode(SimulatedNode):
    """A `SimulatedNode` that initially runs the released version."""

    is_released = True

    def upgrade(self) -> None:
        """Install the current code, which takes effect at the next start."""
        assert not self.is_up
        self.world.note("upgraded", self.name)
        # The released version can only open logs that it created.
        self.will_roll_back = self.will_roll_back and self._has_log()
        self.is_released = False

    def roll_back(self) -> None:
        """Roll the node back to the released version."""
        assert not self.is_up
        self.world.note("rolled back", self.name)
        self.is_released = True

    def saw(self, sender: Address, to: Address, message: Message) -> None:
        super().saw(sender, to, message)
        if to == SUPERVISOR and type(message) is LeaderInfo and message.leader:
            self._note_other("leads", message.leader)
        elif type(message) is MemberTable and sender == APPLY:
            self.last_table = message
        elif type(message) is SnapshotFetched and not message.error:
            self._note_other("sends", message.offer.sender)

    def _note_other(self, does: str, node_id: NodeID) -> None:
        """Trace an interaction with another member if that member is running a different version."""
        (other,) = [each for each in self.machines if each.node_id == node_id]
        if other.is_released != self.is_released:
            version = "released" if other.is_released else "today's"
            self.world.note(f"{version} {does}", f"{other.name} {self.name}")

    def _gateway(self, setting: ActorContext, port: Port) -> Released:
        if not self.is_released:
            return super()._gateway(setting, port)
        actors, setting = released_module("actors.gateway_actor"), _setting(setting)
        # The gateway reads its version from the top-level package, which is imported under a different name here.
        actors.zetcd = import_module(actors.__name__.partition(".")[0])
        mailbox, clock = setting.mailbox, setting.clock
        options = actors.gateway_options(setting.config, mailbox.address, mailbox.incarnation)
        return _built(
            lambda: actors.GatewayActor(
                mailbox,
                clock,
                core=actors.NativeGateway(options, clock.now()),
                socket=ReleasedSocket(port),
                stores=SimpleNamespace(open=self.open_store, close=lambda: None),
            )
        )

    def _raft(self, setting: ActorContext) -> Released:
        if not self.is_released:
            self._network.released.discard(self.node_id)
            return super()._raft(setting)
        self._network.released.add(self.node_id)
        self._links = SimulatedLinks(
            self._network, self.node_id, self.known_peers, lambda: self.wake(RAFT)
        )
        actors = released_module("actors.raft_actor")
        return _built(lambda: actors.RaftActor(_setting(setting), self._links, self._rng))

    def _wal(self, setting: ActorContext) -> Released:
        if not self.is_released:
            return super()._wal(setting)
        return _built(lambda: self._released_wal(_setting(setting)))

    def _released_wal(self, setting: Released) -> Released:
        actors, log = released_module("actors.wal_actor"), released_module("runtime.log_storage")
        options = self.log_options()
        options = log.LogOptions(
            **{each.name: getattr(options, each.name) for each in fields(log.LogOptions)}
        )
        storage = log.open_log(self.disk, LOG_DIRECTORY, options)
        if storage.is_pristine and self._is_founder:
            storage.append([actors.founding_append(setting.config)])
        return actors.WalActor(
            setting.mailbox,
            setting.clock,
            storage,
            setting.config.wal,
            node_id=self.node_id,
            sender=SimulatedSender(self._network, self.node_id, self.known_peers),
            release=actors.ReleaseOptions.of(setting.config),
        )

    def _apply(self, setting: ActorContext) -> Released:
        if not self.is_released:
            return super()._apply(setting)
        return _built(lambda: self._released_apply(_setting(setting)))

    def _released_apply(self, setting: Released) -> Released:
        actors = released_module("actors.apply_actor")
        store = released_module("actors.store_opening").open_tables_of(
            setting.config,
            self.disk,
            f"boot-{self._boot}",
            lambda directory: self._store_file.open(self.disk, directory),
        )
        # The invariants call this method by its current name.
        alarms = released_module("apply.alarms").Alarms
        alarms.list_alarms = alarms.listed
        applier = actors.open_applier(setting.config, store)
        self.world.note("store", f"{self.name} opened at {applier.state.consistent_index}")
        return actors.ApplyActor(setting, store, applier, self.disk)

    def _watch(self, setting: ActorContext) -> Released:
        if not self.is_released:
            return super()._watch(setting)
        actors, setting = released_module("actors.watch_actor"), _setting(setting)
        options = actors.watch_options(setting.config)
        return _built(
            lambda: actors.WatchActor(
                setting.mailbox,
                setting.clock,
                options=replace(options, credit_initial=self.credit_initial),
                rng=self._rng,
                open_store=self.open_store,
                close_store=lambda: None,
            )
        )

    def _snapshot(self, setting: ActorContext) -> Released:
        if not self.is_released:
            return super()._snapshot(setting)
        return _built(lambda: self._released_snapshot(_setting(setting)))

    def _released_snapshot(self, setting: Released) -> Released:
        actors, config = released_module("actors.snapshot_actor"), setting.config
        files = actors.CheckpointFiles(
            self.disk, config.snapshot_dir(), config.cluster_id(), self._slice_bytes
        )
        files.prepare()
        port = 20_000 + setting.mailbox.incarnation

        def wake() -> None:
            self.wake(SNAPSHOT)

        network = self._network.snapshots
        self._listener = ReleasedListener(network, self.node_id, self._host, port, wake)

        def open_store() -> Released:
            store = self.open_store()
            if store is None:
                return None
            source = _ReleasedSource(store, self.disk)
            return actors.OpenedStore(store, source, source.close)

        return actors.SnapshotActor(
            setting,
            self._rng,
            files,
            open_store=open_store,
            listener=self._listener,
            fetcher=ReleasedFetcher(network, self.node_id, wake),
            pauses=actors.CheckpointPauses(look=0.2, after_failure=1.0, mark_again=0.5),
        )


class _ReleasedSource(StoreSource):
    """A checkpoint source adapted for the released version."""

    def describe(self, path: str) -> TablesDescription:
        found = super().describe(path)
        kind = released_module("runtime.checkpoint_files").TablesDescription
        return kind(counterpart(found.snapshot), *found[1:])


def _built(build: Callable[[], Released]) -> Released:
    """Build an actor from the released version, translating its exceptions to the current classes."""
    with todays_errors():
        actor = build()
    turn = actor.turn

    def translated() -> None:
        with todays_errors():
            turn()

    actor.run_once = translated
    return actor


def _setting(setting: ActorContext) -> Released:
    """Convert an actor's settings for use by the released version."""
    kind = released_module("config").Config
    config = _section(kind(), setting.config)
    mailbox = ReleasedMailbox(setting.mailbox)
    return released_module("actors.entry").ActorSetting(
        config, setting.clock, mailbox, setting.context
    )


def _section(defaults: Released, today: object) -> Released:
    """Convert a configuration section, keeping only the fields that the released version supports."""
    values = {}
    for each in fields(defaults):
        default, value = getattr(defaults, each.name), getattr(today, each.name)
        values[each.name] = _section(default, value) if is_dataclass(default) else value
    return type(defaults)(**values)
