"""The ways back from an outage, with the manual's commands. A cell calls an event's methods in their order here."""

import signal

from tests.rig.systems import TREE, etcd
from tests.waiting import PATIENCE_SECONDS, wait_until


class Event:
    #: Whether the copy is made after the applications were cut off, so that it has every write.
    is_move = False
    #: Whether the cluster id stays, or None if the cell does not depend on that.
    keeps_id = None
    begins_on_etcd = ends_on_etcd = False
    #: Whether the copy can wait through another event.
    has_lasting_copy = False

    def __init__(self, store):
        self.store = store

    def prepare(self):
        """Set up what the copy needs."""

    def copy(self):
        """Make the copy, which all later writes miss."""

    def elect(self):
        """Have the store elect a leader, so that clients see a term that the copy lacks."""
        node = self.store.node
        node.wait_actor_back("raft-0", node.kill_actor("raft-0"))

    def fail(self):
        self.store.node.kill()

    def recover(self):
        """Do the offline work."""

    def start(self):
        self.store.node.start()


class SnapshotWithOldToken(Event):
    keeps_id = has_lasting_copy = True
    flags = ()

    def copy(self):
        self.file = self.store.directory / self.store.new_name("snapshot")
        self.store.control("snapshot", "save", self.file)

    def recover(self):
        self.store.move_data_aside()
        own = self.store.founder_flags(self.store.node)
        self.store.run("zetcdutl", "snapshot", "restore", self.file, *own, *self.flags)


class SnapshotWithNewToken(SnapshotWithOldToken):
    keeps_id = False

    def recover(self):
        self.store.token = self.store.new_name("restored")
        self.store.configure(self.store.node)
        super().recover()


class PlannedMove(SnapshotWithOldToken):
    is_move, has_lasting_copy = True, False
    flags = ("--bump-revision", 0)

    def copy(self):
        """The snapshot waits until the writers are cut off."""

    def fail(self):
        super().copy()
        self.store.node.stop()


class Import(Event):
    is_move = keeps_id = begins_on_etcd = True

    def fail(self):
        self.store.node.stop()

    def recover(self):
        store = self.store
        store.etcd_directory, store.node.system = store.move_data_aside(), store.system
        store.configure(store.node)
        store.run("zetcdutl", "import", store.etcd_directory, *store.founder_flags(store.node))


class WayBack(Event):
    ends_on_etcd = True

    def fail(self):
        self.store.node.stop()

    def start(self):
        self.store.node.system = etcd("--log-level=warn")
        self.store.configure(self.store.node)
        super().start()


class Export(WayBack):
    """etcd restores zetcd's data. Its terms start again, so it needs a new cluster id."""

    is_move, keeps_id = True, False

    def recover(self):
        store = self.store
        file, store.token = store.directory / store.new_name("export"), store.new_name("back")
        store.run("zetcdutl", "export", file, "--data-dir", store.move_data_aside())
        store.run("etcdutl", "snapshot", "restore", file, *store.founder_flags(store.node))


class Rollback(WayBack):
    """etcd starts on the directory that was imported, with the same cluster id and its old term."""

    def recover(self):
        self.store.move_data_aside()
        self.store.etcd_directory.rename(self.store.node.data_dir)


class ArchivePoint(Event):
    point = ("--to-mark", "copy")

    def prepare(self):
        store = self.store
        self.archive = store.directory / store.new_name("archive")
        self.archive.mkdir()
        self.archiver = store.beside(
            "archiver", "backup", "run", store.node.config_path, "--to", self.archive, "--every", 1
        )

    def copy(self):
        url = self.store.node.client_url
        self.store.run(
            "zetcd", "backup", "mark", self.archive, "copy", "--wait=100s", "--endpoints", url
        )

    def fail(self):
        self.archiver.end(signal.SIGKILL)
        super().fail()

    def recover(self):
        self.store.move_data_aside()
        own = ["--take-over"] * (self.store.system is TREE) + self.store.founder_flags(
            self.store.node
        )
        self.store.run("zetcd", "backup", "restore", "--from", self.archive, *self.point, *own)


class ArchiveLatest(ArchivePoint):
    """The archiver stops before the store fails, as when the archive is unreachable."""

    point = ()

    def copy(self):
        super().copy()
        assert self.archiver.end(signal.SIGTERM, PATIENCE_SECONDS) == 0


class ForcedCluster(Event):
    """One of three members falls behind, and is then the only one left."""

    def prepare(self):
        self.others = [self.store.add_member() for _ in range(2)]

    def copy(self):
        self.survivor, self.store.node = self.store.node, self.others[0]
        self.store.balancer.route(self.store.node)
        self.survivor.stop()

    def elect(self):
        """The survivor was the leader."""

    def fail(self):
        for node in self.others:
            node.kill()

    def recover(self):
        self.store.node = self.survivor
        self.store.run(
            "zetcdutl", "force-new-cluster", "--data-dir", self.survivor.data_dir, "--min-index", 0
        )


class ForcedPromotion(Event):
    """Replication stops some time before the primary is lost."""

    has_lasting_copy = True

    def prepare(self):
        store = self.store
        self.standby, seed = store.new_node(), store.directory / store.new_name("seed")
        store.configure(self.standby, 'initial-cluster-state = "existing"')
        store.control("snapshot", "save", seed)
        store.run(
            "zetcdutl", "snapshot", "restore", seed, "--standby", *store.founder_flags(self.standby)
        )
        self.standby.start()
        self._replicate()

    def _replicate(self):
        source = self.store.node.client_url
        self.replicator = self.store.beside(
            "replicator", "standby", "run", self.standby.config_path, "--from", source
        )

    def _revision(self):
        found = self.standby.attempt(lambda client: client.get(b"any", serializable=True))
        return found.header.revision if found else 0

    def copy(self):
        with self.store.client(PATIENCE_SECONDS) as client:
            revision = client.get(b"any").header.revision
        wait_until(lambda: self._revision() >= revision, "the standby follows")
        self.replicator.end(signal.SIGKILL)

    def recover(self):
        self._replicate()

    def start(self):
        self.store.run("zetcd", "standby", "promote", self.standby.config_path, "--lose-writes")
        self.store.node = self.standby


EVENTS = {
    "old-token": SnapshotWithOldToken,
    "new-token": SnapshotWithNewToken,
    "archive-latest": ArchiveLatest,
    "archive-point": ArchivePoint,
    "forced-cluster": ForcedCluster,
    "promotion": ForcedPromotion,
    "import": Import,
    "move": PlannedMove,
    "export": Export,
    "rollback": Rollback,
}
