"""Two PostgreSQL servers under Patroni, and a writer that inserts rows wherever it may."""

import contextlib
import json
import shutil
import signal
import subprocess
import sys
import time
import urllib.request
from pathlib import Path

import psutil

from bench.peers.build import ROOT, locked
from bench.systems.member import MemberProcess
from tests.applications import judge
from tests.applications.application import TTL, Led
from tests.integration.etcd_api.patroni import AS_NOBODY, INITDB, settings
from tests.rig.node import has_ended, signal_all
from tests.waiting import PATIENCE_SECONDS, wait_until

#: Debian's Patroni provides the dependencies, but is too old to notice a term that falls.
VERSION = "5.0.0"
_PYTHON = "/usr/bin/python3"
_TIMINGS = {"ttl": TTL, "loop_wait": 2, "retry_timeout": 9}
_NAMES = ("one", "two")


def installed():
    """Return the folder with Patroni's package, which the first call downloads."""
    folder = ROOT / "build" / f"patroni-{VERSION}"
    with locked("patroni"):
        if not folder.exists():
            pip = [sys.executable, "-m", "pip", "install", "--quiet", "--no-deps", "--no-compile"]
            subprocess.run([*pip, "--target", folder, f"patroni=={VERSION}"], check=True)
    return folder


class Patroni(Led):
    def __init__(self, directory, balancer, *, is_failsafe):
        super().__init__("patroni-failsafe" if is_failsafe else "patroni", directory, balancer)
        timings = _TIMINGS | {"failsafe_mode": is_failsafe}
        self._settings = {who: settings(timings, str(self.home / who)) for who in _NAMES}
        self._agents = {}

    def start(self, stack):
        # The user nobody may be unable to read the checkout.
        package = shutil.copytree(installed(), self.home / "package")
        stack.callback(self._end_servers)
        for who, own in self._settings.items():
            home = self.home / who
            home.mkdir()
            for each in (home, *package.rglob("*")):
                shutil.chown(each, "nobody")
            store = {"hosts": [self.balancer.address_for(self.name)], "use_proxies": True}
            own.update(scope=self.name, name=who, etcd3=store)
            own["postgresql"]["basebackup"] = ["no-sync", {"checkpoint": "fast"}]
            own["postgresql"]["parameters"] |= {"fsync": "off", "shared_buffers": "8MB"}
            (home / "patroni.yml").write_text(json.dumps(own))
            self._start_agent(who, stack)
            writer = [_PYTHON, "-I", Path(__file__).with_name("rows.py"), who, self._port(who)]
            stack.enter_context(MemberProcess(writer, self.journal.path))

    def _start_agent(self, who, stack):
        home, package = self.home / who, self.home / "package"
        variables = {"HOME": str(home), "PYTHONPATH": str(package), "PATH": "/usr/bin:/bin"}
        command = [*AS_NOBODY, _PYTHON, "-m", "patroni", "patroni.yml"]
        self._agents[who] = stack.enter_context(
            MemberProcess(command, home / "log", environment=variables, directory=home)
        )

    def stop(self):
        primary = self.latest().who
        for agent in self._agents.values():
            agent.terminate()
        for agent in self._agents.values():
            agent.wait(PATIENCE_SECONDS)

        def start_again():
            since = time.monotonic()
            self._start_agent(primary, self._stack)
            wait_until(lambda: self.latest(since), "the primary takes rows")
            self._start_agent(_other(primary), self._stack)

        return start_again

    def _end_servers(self):
        """Patroni detaches PostgreSQL, whose processes work in their data directory."""
        found = [
            x
            for x in psutil.process_iter(["cwd"])
            if Path(x.info["cwd"] or "/").parent.parent == self.home
        ]
        signal_all(found, signal.SIGQUIT)
        wait_until(lambda: all(map(has_ended, found)), "PostgreSQL ends")

    def _port(self, who):
        return self._settings[who]["postgresql"]["listen"].partition(":")[2]

    def _ask(self, who, path, body=None):
        url = f"http://{self._settings[who]['restapi']['listen']}/{path}"
        with (
            contextlib.suppress(OSError),
            urllib.request.urlopen(
                url, body and json.dumps(body).encode(), PATIENCE_SECONDS
            ) as answer,
        ):
            return answer.read()
        return b""

    def works(self, client, since):
        """The primary takes rows and holds the leader key, and the other server follows it."""
        if (latest := self.latest(since)) is None:
            return False
        folder = f"/service/{self.name}/"
        keys = {
            x.key.decode().removeprefix(folder): x.value.decode()
            for x in client.get_prefix(folder).kvs
        }
        replica = json.loads(keys.get(f"members/{_other(latest.who)}", "{}"))
        return keys.get("leader") == latest.who and replica.get("replication_state") == "streaming"

    def hand_over(self):
        if self.has_new_leader():
            return True
        leader = self.leader_in_copy.who
        self._ask(leader, "switchover", {"leader": leader, "candidate": _other(leader)})
        return False

    def faults(self, _client, cell):
        worked = self.journal.read("worked")
        yield from judge.overlaps(worked)
        former = self.leader_in_copy.who
        misled = [x for x in worked if x.who == former and cell.failed < x.at < cell.started + TTL]
        if misled and not cell.event.is_move:
            yield f"the former primary was promoted at {misled[0].at:.1f}, while the copy's leader key named it"
        server = f"host=127.0.0.1 port={self._port(worked[-1].who)} user=superuser dbname=postgres"
        query = [INITDB.with_name("psql"), "-AtX", server, "-c", "select name from rows"]
        rows = subprocess.run(
            query, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False
        )
        if rows.returncode:
            yield f"its last primary does not answer: {rows.stderr}"
        else:
            yield from judge.lost(worked, set(rows.stdout.split()))


def _other(who):
    return _NAMES[1 - _NAMES.index(who)]
