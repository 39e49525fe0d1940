"""Programs that create keys without a lease, and keep a cache of them with a watch: in Go, and through Kubernetes."""

import itertools
import json
import time
from http.client import HTTPException

from bench.peers.build import build_program
from bench.systems.apiserver import Refusal
from bench.systems.member import MemberProcess
from tests.applications import judge
from tests.applications.application import Application
from tests.integration.etcd_api.apiserver import apiserver_in
from tests.rig.background import Background
from tests.waiting import PATIENCE_SECONDS
from zetcd.client import Client

_NAMESPACE = "/api/v1/namespaces/default"


class Watching(Application):
    prefix = ""

    def _first_seen(self, since):
        """Return when the watcher first learned of a write that began after ``since``, or None."""
        wrote = [each.revision for each in self.journal.read("wrote") if each.began >= since]
        watched = self.journal.read("listed", "saw", since=since)
        return next((each.at for each in watched if wrote and each.revision >= wrote[0]), None)

    def works(self, _client, since):
        return self._first_seen(since) is not None

    def resumed(self, served):
        return self._first_seen(served)

    def faults(self, client, cell):
        wrote, watched = self.journal.read("wrote"), self.journal.read("listed", "saw")
        keys = client.get_prefix(self.prefix, keys_only=True).kvs
        stored = {each.key.decode().removeprefix(self.prefix): each.mod_revision for each in keys}
        yield from judge.falling_revisions(wrote)
        yield from judge.falling_revisions(watched)
        yield from judge.falling_terms(wrote)
        yield from judge.stale_cache(watched, stored)
        tail = [each for each in wrote if cell.copied <= each.began and each.at < cell.failed]
        yield from judge.lost(
            [
                x
                for x in wrote
                if (cell.began < x.began and x.at < cell.copying) or x.began > cell.failed
            ],
            stored,
        )
        if cell.event.is_move:
            yield from judge.lost(tail, stored)
        elif not any(judge.lost(tail, stored)):
            cell.voids.append(f"the copy has every write of {self.name}")


class Mirror(Watching):
    """The Go program. Its writes also record the cluster id and the term."""

    prefix = "/mirror/"

    def start(self, stack):
        command = [
            build_program("application"),
            "mirror",
            self.balancer.address_for(self.name),
            self.prefix,
        ]
        stack.enter_context(MemberProcess(command, self.journal.path))

    def faults(self, client, cell):
        yield from super().faults(client, cell)
        if cell.event.is_move and self.journal.read("listed", since=cell.failed):
            yield "its watch did not resume after a planned move"
        wrote = self.journal.read("wrote")
        terms = {
            next((x.cluster, x.term) for x in reversed(wrote) if x.at < moment)
            for moment in (cell.copying, cell.failed)
        }
        if len(terms) == 1 and not cell.event.is_move:
            cell.voids.append("the copy has the last term")
        clusters = {each.cluster for each in self.journal.read("wrote", since=cell.began)}
        if cell.event.keeps_id not in (None, len(clusters) == 1):
            yield f"it saw {len(clusters)} cluster ids"


class Kubernetes(Watching):
    """A kube-apiserver, a writer of ConfigMaps and Events, and a client that lists and watches as an informer does."""

    prefix = "/registry/configmaps/default/"

    def start(self, stack):
        url = f"http://{self.balancer.address_for(self.name)}"
        # Every copy of a cluster that is older than one compaction has this key. An apiserver panics if it vanishes.
        with Client(url, timeout=PATIENCE_SECONDS) as client:
            client.put(b"compact_rev_key", b"0")
        # It should compact several times in a run.
        flags = f"--etcd-servers={url} --etcd-compaction-interval=2m"
        clients = _Clients(self.journal)
        # The clients' calls end only with the apiserver.
        stack.push(clients)
        clients.connected = stack.enter_context(apiserver_in(self.home, flags))
        clients.start()


class _Clients(Background):
    connected = None

    def __init__(self, journal):
        super().__init__(threads=2)
        self._journal, self._numbers = journal, itertools.count()

    def work(self, number):
        while self.continues(1):
            try:
                with self.connected() as connection:
                    (self._write, self._watch)[number](connection)
            except (OSError, HTTPException, Refusal) as error:
                self._journal.add("failed", error=repr(error))

    def _write(self, connection):
        """An Event has a lease, which the apiserver shares among the Events of a minute."""
        while self.continues(1):
            name, began = f"n{next(self._numbers)}", time.monotonic()
            body = {"metadata": {"name": name}}
            event = body | {"involvedObject": {"namespace": "default"}}
            connection.request(f"{_NAMESPACE}/events?timeout=5s", json.dumps(event).encode())
            made = connection.request(
                f"{_NAMESPACE}/configmaps?timeout=5s", json.dumps(body).encode()
            )
            self._journal.add("wrote", name=name, began=began, revision=_revision(json.loads(made)))

    def _watch(self, connection):
        listed = json.loads(connection.request(f"{_NAMESPACE}/configmaps?timeout=5s"))
        names = [each["metadata"]["name"] for each in listed["items"]]
        self._journal.add("listed", names=names, revision=_revision(listed))
        for line in connection.watch(
            f"{_NAMESPACE}/configmaps?watch=1&resourceVersion={_revision(listed)}"
        ):
            event = json.loads(line)
            if event.get("type") != "ADDED":
                raise Refusal(line)
            added = event["object"]
            self._journal.add("saw", names=[added["metadata"]["name"]], revision=_revision(added))


def _revision(found):
    return int(found["metadata"]["resourceVersion"])
