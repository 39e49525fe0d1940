"""Simulates a node that runs the previous release until it is upgraded.

The node uses the actors, cores and disk format of that release, and builds the actors as that release's `node.py` did.
`released_wire` connects them to the simulator and to members that run the current code.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import fields, is_dataclass, replace

from tests.simulation.gateways import Port
from tests.simulation.invariants.durable_member import LOG_DIRECTORY
from tests.simulation.network import SimulatedLinks, SimulatedSender
from tests.simulation.node import SimulatedNode
from tests.simulation.processes import GATEWAY
from tests.simulation.released_modules import PACKAGE, released_module
from tests.simulation.released_wire import (
    Released,
    ReleasedFetcher,
    ReleasedListener,
    ReleasedMailbox,
    converted,
    todays_errors,
)
from tests.simulation.store import LoadedStore, StoreSource
from zetcd.actors.actor import RAFT, SNAPSHOT, SUPERVISOR
from zetcd.actors.run import ActorContext
from zetcd.common.scalars import NodeID
from zetcd.messages.base import Message
from zetcd.messages.node import LeaderInfo
from zetcd.messages.snapshot import SnapshotFetched
from zetcd.runtime.files.checkpoints import TablesDescription
from zetcd.runtime.mailbox import Address


class ReleasedNode(SimulatedNode):
    """A `SimulatedNode` that initially runs the previous release."""

    is_released = True

    def upgrade(self) -> None:
        """Install the current code, which takes effect at the next start."""
        assert not self.is_up
        self.world.note("upgraded", self.name)
        self.is_released = False

    def roll_back(self) -> None:
        """Roll the node back to the previous release."""
        assert not self.is_up
        self.world.note("rolled back", self.name)
        self.is_released = True

    def saw(self, sender: Address, to: Address, message: Message) -> None:
        message = converted(message, "zetcd")
        super().saw(sender, to, message)
        if to == SUPERVISOR and type(message) is LeaderInfo and message.leader:
            self._note_other("leads", message.leader)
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
        gateways = released_module("simulated_gateways")
        is_native = setting.mailbox.address == GATEWAY
        actor = _built(
            gateways.native_gateway if is_native else gateways.etcd_gateway, setting, port
        )
        node_side = released_module("actors.gateway.node_side")
        actor.run_once = gateways.without_lmdb(actor.run_once, node_side, self._open_for_released)
        return actor

    def _open_for_released(self, *_where: object, **_how: object) -> Released:
        store = self.open_store()
        if store is None:
            raise released_module("errors").NotCapable("there is no store yet")
        return store

    def _raft(self, setting: ActorContext) -> Released:
        if not self.is_released:
            return super()._raft(setting)
        self._links = SimulatedLinks(
            self._network, self.node_id, self.known_peers, lambda: self.wake(RAFT)
        )
        build = released_module("actors.raft_actor").RaftActor
        return _built(build, setting, self._links, self._rng, 1 + int(self.world.now * 1000))

    def _wal(self, setting: ActorContext) -> Released:
        return _built(self._released_wal, setting) if self.is_released else super()._wal(setting)

    def _released_wal(self, setting: Released) -> Released:
        actors = released_module("actors.wal_actor")
        log, options = released_module("runtime.files.log_storage"), self.log_options()
        options = log.LogOptions(
            **{
                e.name: getattr(options, e.name)
                for e in fields(log.LogOptions)
                if hasattr(options, e.name)
            }
        )
        storage = log.open_log(self.disk, LOG_DIRECTORY, options)
        if storage.is_pristine and self._is_founder:
            storage.append([actors.bootstrap_append(setting.config)])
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
        return (
            _built(self._released_apply, setting) if self.is_released else super()._apply(setting)
        )

    def _released_apply(self, setting: Released) -> Released:
        actors = released_module("actors.apply_actor")
        opening = released_module("actors.apply.store_opening")
        damaged_files = opening.DamagedFiles()
        store = opening.open_tables_of(
            setting.config,
            self.disk,
            f"boot-{self._boot}",
            lambda directory: self._store_file.open(self.disk, directory),
            damaged_files,
            make_store=lambda path, _keys: LoadedStore(self.disk, path),
        )
        applier = actors.open_applier(setting.config, store)
        self._store_opened(applier)
        actor = actors.ApplyActor(setting, store, applier, self.disk)
        actor.damaged_files = damaged_files
        return actor

    def _watch(self, setting: ActorContext) -> Released:
        return (
            _built(self._released_watch, setting) if self.is_released else super()._watch(setting)
        )

    def _released_watch(self, setting: Released) -> Released:
        actors = released_module("actors.watch_actor")
        return actors.WatchActor(
            setting.mailbox,
            setting.clock,
            options=replace(
                actors.watch_options(setting.config), credit_initial=self.credit_initial
            ),
            rng=self._rng,
            open_store=self.open_store,
            close_store=lambda: None,
        )

    def _snapshot(self, setting: ActorContext) -> Released:
        if not self.is_released:
            return super()._snapshot(setting)
        return _built(self._released_snapshot, setting)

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
            pauses=actors.CheckpointPauses(poll=0.2, after_failure=1.0, mark_retry=0.5),
        )


class _ReleasedSource(StoreSource):
    """A checkpoint source adapted for the previous release."""

    def describe(self, path: str) -> TablesDescription:
        return converted(super().describe(path), PACKAGE)


def _built(build: Callable[..., Released], setting: ActorContext, *arguments: object) -> Released:
    """Build an actor of the previous release, translating its exceptions to the current classes."""
    with todays_errors():
        actor = build(_setting(setting), *arguments)
    actor.run_once = todays_errors()(actor.run_once)
    return actor


def _setting(setting: ActorContext) -> Released:
    """Convert an actor's settings for use by the previous release."""
    kind = released_module("config").Config
    config = _section(kind(), setting.config)
    mailbox = ReleasedMailbox(setting.mailbox)
    return released_module("actors.run").ActorContext(
        config, setting.clock, mailbox, setting.context
    )


def _section(defaults: Released, today: object) -> Released:
    """Convert a configuration section, keeping only the fields that the previous release supports."""
    values = {}
    for each in fields(defaults):
        default = getattr(defaults, each.name)
        value = getattr(today, each.name, default)
        values[each.name] = _section(default, value) if is_dataclass(default) else value
    return type(defaults)(**values)
