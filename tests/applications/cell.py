"""Runs one event with one length of outage, and collects its faults."""

import threading
import time
import urllib.request
from contextlib import suppress

from tests.applications.application import TTL
from tests.waiting import poll, wait_until
from zetcd.errors import ZetcdError

#: The target: an application works again within two TTLs and a minute after the store serves.
RECOVERY_SECONDS_MAX = 2 * TTL + 60
_LONG_OUTAGE_SECONDS = TTL + 5
#: Only a hung run waits this long for the applications to start, or to change their leaders.
_SETTLING_SECONDS_MAX = 400
#: A short outage ends within the TTL, and a long one outlasts it. An older copy is made before the previous cell's
#: outage, so it knows nothing of that recovery.
KINDS = ("short", "long", "older")
#: Ends all runs at their next wait.
INTERRUPTED = threading.Event()


def _pause(seconds=0.5):
    if INTERRUPTED.wait(seconds):
        raise KeyboardInterrupt


class Cell:
    def __init__(self, event, applications, say, kind):
        self.event, self._store, self._applications = event, event.store, applications
        self._say, self.kind = say, kind
        #: When the cell began, the copy was begun and finished, the store failed, was started, and served again.
        self.began = self.copying = self.copied = self.failed = self.started = self.served = 0.0
        #: The seconds from `served` until each application went back to work.
        self.resumed = {}
        self._old_leases = set()
        self.faults = []
        #: The reasons why the cell did not test what it should.
        self.voids = []

    @property
    def result(self):
        return "FAILED" if self.faults else "void" if self.voids else "passed"

    def run(self):
        self._settle()
        self.began = time.monotonic()
        self._diverge()
        self._recover()
        self._observe()

    def copy(self):
        self.event.prepare()
        self._settle()
        with self._store.client(30) as client:
            self._old_leases = set(client.leases().leases)
        self.copying = time.monotonic()
        self.event.copy()
        self.copied = time.monotonic()
        self._say("the copy is made")

    def _diverge(self):
        """Make the copy, and then change all leaders."""
        for each in self._applications:
            each.note_leader()
        if self.kind != "older":
            self.copy()
        if not self.event.is_move:
            self.event.elect()
        self._settle()
        wait_until(
            lambda: not [each for each in self._applications if not each.hand_over()],
            "the leaders change",
            _SETTLING_SECONDS_MAX,
            pause=_pause,
        )
        self._settle()

    def _recover(self):
        store, event = self._store, self.event
        cut_off = [name for each in self._applications for name in each.cut_off()]
        store.balancer.route(None)
        self.failed = time.monotonic()
        self._say("the store fails")
        with store.client(30) as client:
            revision = client.put(b"last", b"").header.revision
            before = _state(client, revision)
            expiries = {e: time.monotonic() + client.time_to_live(e).ttl for e in before["leases"]}
        event.fail()
        # An abandoned lease can expire before the store has stopped.
        overdue = {each for each, expiry in expiries.items() if expiry <= time.monotonic()}
        event.recover()
        if self.kind == "long":
            _pause(self.failed + _LONG_OUTAGE_SECONDS - time.monotonic())
        self.started = time.monotonic()
        event.start()
        if not event.is_move:
            store.balancer.route(store.node, cut_off)
        wait_until(store.node.is_serving, "the store serves")
        self.served = time.monotonic()
        self._say("the store serves")
        if self.kind == "short" and self.served - self.failed >= TTL:
            self.voids.append("the outage was not shorter than the TTL")
        with store.client(30) as client:
            if event.is_move:
                self._check_move(client, revision, before, overdue)
                store.balancer.route(store.node, cut_off)
            self._check_service(client)

    def _check_move(self, client, revision, before, overdue):
        after = _state(client, revision)
        before["leases"] -= overdue - after["leases"]
        self.faults += [f"the move changed the {x}" for x in before if before[x] != after[x]]
        # The apiserver's longer leases may date from before an earlier recovery.
        for lease in _sessions(client, after["leases"]):
            client.keep_alive_once(lease)

    def _check_service(self, client):
        """Health checks and keys without a lease must not wait for the old leases.

        Nobody revokes those of the holders that are cut off, so they last one TTL from the election.
        """
        for path in ("health", "readyz"):
            wait_until(lambda path=path: _is_ok(f"{self._store.node.client_url}/{path}"), path)
        client.put(b"plain", b"")
        client.get_prefix(b"/mirror/")
        self._store.control("endpoint", "health")
        self._old_leases = _sessions(client, self._old_leases)
        if not self._old_leases:
            self.faults.append(
                "health checks and plain keys were not served until the old leases had expired"
            )

    def _observe(self):
        """Wait until the old leases are gone and all applications work after that, and judge their records."""
        deadline = self.served + RECOVERY_SECONDS_MAX
        with self._store.client() as client:
            if not self.event.is_move:
                expired = poll(
                    lambda: self._old_leases.isdisjoint(client.leases().leases),
                    deadline - time.monotonic(),
                    pause=_pause,
                )
                self.faults += [] if expired else ["the old leases do not expire"]
        idle = self._wait_working(deadline - time.monotonic())
        self.faults += [f"{x.name}: it does not work within {RECOVERY_SECONDS_MAX} s" for x in idle]
        self.resumed = {
            x.name: x.resumed(self.served) - self.served
            for x in self._applications
            if x not in idle
        }
        self._store.balancer.route(self._store.node)
        # A holder that comes back must not resume its old tenure.
        if not idle:
            self._settle()
        with self._store.client(30) as client:
            for each in self._applications:
                self.faults += [f"{each.name}: {fault}" for fault in each.faults(client, self)]

    def _wait_working(self, seconds):
        """Wait until all applications work at once, and return those that do not."""
        since, idle = time.monotonic(), []
        with self._store.client() as client:

            def works(application):
                with suppress(ZetcdError):
                    return application.works(client, since)
                return False

            def all_work():
                idle[:] = [each for each in self._applications if not works(each)]
                return not idle

            poll(all_work, seconds, pause=_pause)
        return idle

    def _settle(self):
        idle = self._wait_working(_SETTLING_SECONDS_MAX)
        assert not idle, f"these do not work: {[each.name for each in idle]}"


class CellWithRestart(Cell):
    """Stops the applications during the outage, because the store's revisions, terms and locks go back in time.

    Only Patroni has data of its own that must survive that, so the others stay stopped.
    """

    def _recover(self):
        store, event = self._store, self.event
        self.failed = time.monotonic()
        event.fail()
        restarts = {each: restart for each in self._applications if (restart := each.stop())}
        self._applications = list(restarts)
        event.recover()
        self.started = time.monotonic()
        event.start()
        wait_until(store.node.is_serving, "the store serves")
        self.served = time.monotonic()
        self._say("the store serves")
        with store.client(30) as client:
            self._old_leases = _sessions(client, client.leases().leases)
            wait_until(lambda: not _sessions(client, self._old_leases), "they expire", pause=_pause)
        for restart in restarts.values():
            restart()


def _state(client, revision):
    """Return what a planned move keeps. The apiserver compacts only what is minutes old."""
    everything = {"key": b"\0", "range_end": b"\0"}
    now = client.get(**everything)
    return {
        "revision": now.header.revision,
        "keys": now.kvs,
        "history": client.get(**everything, revision=revision - 10).kvs,
        "leases": set(client.leases().leases),
    }


def _sessions(client, leases):
    """Return those of the leases that still exist and belong to sessions."""
    return {each for each in leases if client.time_to_live(each).granted_ttl == TTL}


def _is_ok(url):
    with suppress(OSError), urllib.request.urlopen(url, timeout=5):
        return True
    return False
