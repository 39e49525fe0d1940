"""The cluster and the administrator of `make suite NAME=disasters`.

The administrator types only what ``zetcd recover`` prints. The test numbers and counts the writes, so the expected keys
do not depend on anything that zetcd reports.
"""

from __future__ import annotations

import json
import re
import time
from collections.abc import Callable, Collection, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from enum import StrEnum

from tests.manual.machines import HOME, Machine
from tests.manual.procedures import Deployment
from tests.waiting import wait_until

DATA = "/var/lib/zetcd/data"
CTL = "zetcdctl --command-timeout 120s"
PATIENCE_SECONDS = 300
_UNIT = """\
[Service]
Type=notify
TimeoutStartSec=infinity
Restart=on-failure
RestartSec=5
RestartPreventExitStatus=2 3 4 7 10
KillMode=mixed
ExecStart=/usr/local/bin/zetcd etcd {flags}
"""
#: Matches a step of a plan: where, what, and the indented commands.
_STEP = re.compile(r"(?m)^On ([^,]+), (.*)\n((?:    .*\n)*)")


class Outcome(StrEnum):
    """The ways in which a seed can end well."""

    MEMBER = "followed a member's plan"
    ARCHIVE = "restored the archive"
    NO_LOSS = "rightly got no plan that loses data"
    NO_PLAN = "continued from the copies without a plan"
    REFUSED = "refused a torn copy"


def pause() -> None:
    """Wait between two polls, each of which starts a process."""
    time.sleep(2)


def eventually(condition: Callable[[], object], what: str) -> None:
    wait_until(condition, what, PATIENCE_SECONDS, pause=pause)


def keys_after(count: int) -> dict[str, str]:
    """Return the keys after ``count`` writes. Each write adds, changes and deletes a key."""
    added = {f"/added/{each}": f"write-{each}" for each in range(1, count + 1)}
    return added | {"/changed": str(count), f"/deleted/{count}": "next"}


class Scene:
    """A cluster on its way through a disaster."""

    def __init__(self, site: Deployment, *, is_init: bool) -> None:
        self.site, self.is_init, self.subnet, self.count = site, is_init, "10.0.0", 0
        self.machines = [site.boot(name) for name in site.names]
        self.units = "zetcd zetcd-archive" if is_init else "zetcd"

    def address(self, name: str) -> str:
        return f"{self.subnet}.{name[-1]}"

    def everywhere(self, script: str) -> None:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda each: each.run(script), self.machines))

    def set_flags(self, more: str = "") -> None:
        urls = {name: f"http://{self.address(name)}:2380" for name in self.site.names}
        for each in self.machines:
            flags = (
                f"--name {each.name} --data-dir {DATA} --listen-peer-urls {urls[each.name]} "
                f"--initial-advertise-peer-urls {urls[each.name]} "
                f"--initial-cluster {','.join(map('='.join, urls.items()))} {more}"
            )
            each.path("/etc/systemd/system/zetcd.service").write_text(_UNIT.format(flags=flags))
        self.everywhere("systemctl daemon-reload")

    def found(self) -> None:
        site = self.site
        if not self.is_init:
            self.set_flags()
            self.everywhere(
                "echo export ETCDCTL_ENDPOINTS=http://127.0.0.1:2379 >/etc/profile.d/zetcd.sh"
            )
            self.everywhere("systemctl start zetcd")
            return
        site.url = site.new_folder("disk")
        site.first.run(f"zetcd init --archive {site.url} --address {self.address('node1')}")
        for each in self.machines:
            each.copy(site.first.path("/etc/zetcd/recovery.secret"), f"{HOME}/recovery.secret")
        for each in self.machines[1:]:
            each.copy(site.first.path("/etc/zetcd/join.secret"), f"{HOME}/join.secret")
            each.run(f"zetcd join join.secret --address {self.address(each.name)}")

    def write(self, machine: Machine) -> None:
        """Make the next write. Repeating it changes no value, so it is retried after an election."""
        n = self.count = self.count + 1
        requests = f"put /added/{n} write-{n}\nput /changed {n}\nput /deleted/{n} next\ndel /deleted/{n - 1}"
        script = f"printf '\n{requests}\n\n\n' | {CTL} txn"
        machine.run(f"{script} || {script} || {script}")

    def check_keys(self, machines: Iterable[Machine], counts: Collection[int] = ()) -> None:
        """Check that the machines have exactly the recorded writes: all of them, or one of ``counts``."""
        counts = counts or [self.count]
        (found,) = {each.run(f"{CTL} get --prefix /") for each in machines}
        keys = dict(zip(found.split()[::2], found.split()[1::2], strict=True))
        assert keys in map(keys_after, counts), f"expected {counts} writes, but the keys are {keys}"

    def are_all_voters(self) -> bool:
        _, said = self.site.first.type("zetcdctl status -w json 2>/dev/null")
        verdict = json.loads(said or "{}")
        states = [(each["state"], each["is_learner"]) for each in verdict.get("members", ())]
        return states == [("ok", False)] * len(self.machines) and verdict["writes"] == "work"


class Administrator:
    """Asks for a plan on the first machine of ``order`` and follows it. Other machines than these are out of reach."""

    def __init__(self, scene: Scene, order: Sequence[str], *, wants_archive: bool = False) -> None:
        self.scene, self.machine = scene, scene.site.machines[order[0]]
        self.order, self.wants_archive = order, wants_archive
        #: The copy that the executed plan has named.
        self.named = ""
        self.has_readdressed = False
        self.said = ""

    def ask(self, command: str) -> str:
        said = self.machine.type(command)[1]
        if said != self.said:
            print(f"{self.machine.name}$ {command}\n{said}", flush=True)
        assert "Traceback" not in said
        self.said = said
        return said

    def consult(self) -> str:
        said = self.ask("zetcd recover")
        return self.ask(f"zetcd recover {DATA}") if "specify a member's" in said else said

    def take_step(self) -> bool:
        """Follow the current advice, and return whether the cluster is back."""
        said = self.consult()
        if "zetcd readdress" in said and not self.has_readdressed:
            self.has_readdressed = True
            self.follow(
                re.sub(r"(node\d)=ADDRESS", lambda m: f"{m[1]}={self.scene.address(m[1])}", said)
            )
            return False
        if "permanently lost" in said or "No data of a member" in said:
            return False
        if choice := self.choose(said):
            said = self.ask(choice)
        plan = re.search(r"This plan continues from (node\d|the archive)", said)
        if plan and "unless it runs" not in said:
            self.named = plan[1]
            self.follow(said)
            eventually(self.scene.are_all_voters, "all members vote")
            return True
        return "The cluster has a quorum" in said and self.scene.are_all_voters()

    def choose(self, said: str) -> str:
        """Return the offered command that keeps the wanted copy, or nothing to go on with this plan."""
        members = re.findall(r"(?m)zetcd recover .*--keep node\d$", said)
        # The name of the cluster's first folder ends with zeros.
        archives = re.findall(r"(?m)zetcd recover .*--keep \w{16}-0+$", said)
        if self.wants_archive and (archives or "plan continues from the archive" in said):
            return "".join(archives[:1])
        return "" if "plan continues from node" in said else max(members, default="")

    def follow(self, plan: str) -> None:
        machines = self.scene.site.machines
        for where, text, commands in _STEP.findall(plan):
            names = {
                "every machine": sorted(self.order, key=lambda e: f"with {e}" not in text),
                "this machine": [self.machine.name],
                "every other machine": sorted(machines.keys() - {self.machine.name}),
            }.get(where, where.split(" and "))
            for name in (each for each in names if each in self.order):
                if "join.secret" in text:
                    machines[name].copy(
                        self.machine.path("/etc/zetcd/join.secret"), f"{HOME}/join.secret"
                    )
                # zetcd cannot know how members with flags are stopped and started.
                script = (
                    commands or f"systemctl {re.search('(stop|start) the member', text)[1]} zetcd\n"
                )
                print(f"{name}$ {script}{machines[name].run(f'{{ {script}}} <<<y')}", flush=True)
