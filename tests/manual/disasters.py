"""Combines accidents: a cluster is copied, goes on, and then returns from the copies.

The administrator types only what ``zetcd recover`` prints. The writes are numbered, and the test records which of them
each copy has, so the expected keys do not depend on anything that zetcd reports.
"""

from __future__ import annotations

import json
import random
import re
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from tests.manual.machines import HOME, Machine
from tests.manual.procedures import Deployment
from tests.waiting import wait_until
from zetcd.core.checkpoint.checkpoint_format import parse_name

_DATA = "/var/lib/zetcd/data"
_CTL = "zetcdctl --command-timeout 120s"
_PATIENCE_SECONDS = 300
_UNIT = """\
[Service]
Type=notify
TimeoutStartSec=infinity
Restart=on-failure
RestartPreventExitStatus=2 3 4 7 10
KillMode=mixed
ExecStart=/usr/local/bin/zetcd etcd {flags}
"""
#: Matches a step of a plan: where, what, and the indented commands.
_STEP = re.compile(r"(?m)^On ([^,]+), (.*)\n((?:    .*\n)*)")


class Disaster(NamedTuple):
    """The accidents of one seed."""

    #: The order in which the machines return. They are copied in the order of their names.
    order: tuple[str, ...]
    is_init: bool
    copy: str
    has_later_checkpoint: bool
    is_over_old: bool
    has_new_addresses: bool
    #: Whether the administrator takes the archive if it is offered, instead of going back to the copies.
    wants_archive: bool

    @classmethod
    def of(cls, seed: int) -> Disaster:
        """Return a seed's disaster. Any twelve consecutive seeds have each kind of cluster with each kind of copy."""
        rng, names = random.Random(seed), ["node1", "node2", "node3"][: 3 if seed % 2 else 1]
        rng.shuffle(names)
        coins = (rng.random() < 0.5 for _ in range(4))
        return cls(tuple(names), seed % 4 > 1, ("cold", "live", "image")[seed % 3], *coins)


def _pause() -> None:
    """Wait between two polls, each of which starts a process."""
    time.sleep(2)


def keys_after(count: int) -> dict[str, str]:
    """Return the keys after ``count`` writes. Each write adds, changes and deletes a key."""
    added = {f"/added/{each}": f"write-{each}" for each in range(1, count + 1)}
    return added | {"/changed": str(count), f"/deleted/{count}": "next"}


class Scene:
    """A cluster on its way through a disaster."""

    def __init__(self, site: Deployment, disaster: Disaster) -> None:
        self.site, self.disaster, self.subnet, self.count = site, disaster, "10.0.0", 0
        self.machines = [site.boot(name) for name in site.names]
        self.units = "zetcd zetcd-archive" if disaster.is_init else "zetcd"
        self.disk = f"{_DATA} /etc/zetcd" if disaster.is_init else _DATA
        #: How many writes each copy has. A write during a live copy may or may not be in it.
        self.copies: dict[str, set[int]] = {}

    def address(self, name: str) -> str:
        return f"{self.subnet}.{name[-1]}"

    def everywhere(self, script: str) -> None:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda each: each.run(script), self.machines))

    def set_flags(self, more: str = "") -> None:
        urls = {name: f"http://{self.address(name)}:2380" for name in self.site.names}
        for each in self.machines:
            flags = (
                f"--name {each.name} --data-dir {_DATA} --listen-peer-urls {urls[each.name]} "
                f"--initial-advertise-peer-urls {urls[each.name]} "
                f"--initial-cluster {','.join(map('='.join, urls.items()))} {more}"
            )
            each.path("/etc/systemd/system/zetcd.service").write_text(_UNIT.format(flags=flags))
        self.everywhere("systemctl daemon-reload")

    def found(self) -> None:
        site = self.site
        if not self.disaster.is_init:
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
        script = f"printf '\n{requests}\n\n\n' | {_CTL} txn"
        machine.run(f"{script} || {script} || {script}")

    def take_copies(self) -> None:
        # tar fails if a file changes or disappears while it is read.
        pack = f"tar -cSf copy.tar {self.disk} || test {self.disaster.copy} = live"
        if self.disaster.copy == "cold":
            self.write(self.site.first)
            self.everywhere(f"systemctl stop {self.units}; {pack}")
            self.copies = {name: {self.count} for name in self.site.names}
            return
        for each in self.machines:
            self.write(each)
            self.copies[each.name] = {self.count}
            if self.disaster.copy == "image":
                each.run(
                    f"systemctl kill -s STOP {self.units}; {pack}; systemctl kill -s CONT {self.units}"
                )
            else:
                with ThreadPoolExecutor() as pool:
                    written = pool.submit(self.write, each)
                    each.run(pack)
                    while not written.done():
                        each.run(pack)
                    written.result()
                self.copies[each.name].add(self.count)

    def go_on(self) -> None:
        """Make a write that no copy has, and then stop."""
        if self.disaster.has_later_checkpoint:
            if self.disaster.is_init:
                edits = "-e '1a snapshot-count = 1' -e '$a [snapshot]' -e '$a log-bytes-min = 0'"
                self.everywhere(f"sed -i {edits} /etc/zetcd/config.toml")
            else:
                self.set_flags("--snapshot-count 1 --zetcd-set snapshot.log-bytes-min=0")
            self.everywhere("systemctl stop zetcd")
        self.everywhere(f"systemctl start {self.units}")
        self.write(self.site.first)
        if self.disaster.has_later_checkpoint:
            status = json.loads(self.site.first.run(f"{_CTL} endpoint status -w json"))
            index = status[0]["Status"]["raftAppliedIndex"]
            wait_until(
                lambda: self._have_checkpoints(index),
                "a later checkpoint",
                _PATIENCE_SECONDS,
                pause=_pause,
            )
        if self.disaster.is_init:
            self.site.wait_for_archive()
        self.everywhere(f"systemctl stop {self.units}")

    def _have_checkpoints(self, index: int) -> bool:
        # Deleting a long key that does not exist makes the log grow, but not the store.
        self.site.first.type(f"{_CTL} del {'x' * 100_000}")
        folders = (each.path(f"{_DATA}/member/snap") for each in self.machines)
        return all(
            any(parse_name(e.name).index >= index for e in each.glob("*.checkpoint"))
            for each in folders
        )

    def come_back(self) -> None:
        lost = "" if self.disaster.is_over_old else self.disk
        self.everywhere(f"rm -rf /run/zetcd /dev/shm/zetcd-store-* {lost}; tar -C / -xf copy.tar")
        if self.disaster.has_new_addresses:
            self.subnet = "10.1.0"
            for each in self.machines:
                each.run(f"ip addr flush dev lan; ip addr add {self.address(each.name)}/24 dev lan")
                each.run("sed -i s/^10.0.0/10.1.0/ /etc/hosts")
        if not self.disaster.is_init:
            self.set_flags()
        *early, last = (self.site.machines[name] for name in self.disaster.order)
        for each in early:
            each.run(f"systemctl start --no-block {self.units}")
        if early and not (self.disaster.is_over_old or self.disaster.has_new_addresses):
            # Give the first two time to elect a leader. Whether they do is part of the accident.
            early[0].type("timeout 20 systemctl start zetcd")
        last.run(f"systemctl start --no-block {self.units}")

    def are_all_voters(self) -> bool:
        _, said = self.site.first.type("zetcdctl status -w json 2>/dev/null")
        verdict = json.loads(said or "{}")
        states = [(each["state"], each["is_learner"]) for each in verdict.get("members", ())]
        return states == [("ok", False)] * len(self.machines) and verdict["writes"] == "work"


class Administrator:
    """Asks for a plan on one machine and follows it, until all members vote."""

    def __init__(self, scene: Scene) -> None:
        self.scene, self.machine = scene, scene.site.machines[scene.disaster.order[0]]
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

    def take_step(self) -> bool:
        """Follow the current advice, and return whether the cluster is back."""
        said = self.ask("zetcd recover")
        if "specify a member's" in said:
            said = self.ask(f"zetcd recover {_DATA}")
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
            wait_until(
                self.scene.are_all_voters, "all members vote", _PATIENCE_SECONDS, pause=_pause
            )
            return True
        return "The cluster has a quorum" in said and self.scene.are_all_voters()

    def choose(self, said: str) -> str:
        """Return the offered command that keeps the wanted copy, or nothing to go on with this plan."""
        members = re.findall(r"(?m)zetcd recover .*--keep node\d$", said)
        # The name of the cluster's first folder ends with zeros.
        archives = re.findall(r"(?m)zetcd recover .*--keep \w{16}-0+$", said)
        if self.scene.disaster.wants_archive and (
            archives or "plan continues from the archive" in said
        ):
            return "".join(archives[:1])
        return "" if "plan continues from node" in said else max(members, default="")

    def follow(self, plan: str) -> None:
        machines = self.scene.site.machines
        for where, text, commands in _STEP.findall(plan):
            names = {
                "every machine": sorted(
                    self.scene.disaster.order, key=lambda e: f"with {e}" not in text
                ),
                "this machine": [self.machine.name],
                "every other machine": sorted(machines.keys() - {self.machine.name}),
            }.get(where, where.split(" and "))
            for name in names:
                if "join.secret" in text:
                    machines[name].copy(
                        self.machine.path("/etc/zetcd/join.secret"), f"{HOME}/join.secret"
                    )
                # zetcd cannot know how members with flags are stopped and started.
                script = (
                    commands or f"systemctl {re.search('(stop|start) the member', text)[1]} zetcd\n"
                )
                print(f"{name}$ {script}{machines[name].run(f'{{ {script}}} <<<y')}", flush=True)


def _refusal(scene: Scene) -> str:
    """Return why a member refuses its live copy, if one does, after checking that it has deleted no segment."""
    for each in scene.machines if scene.disaster.copy == "live" else ():
        if each.type("systemctl is-failed zetcd")[0] == 0:
            assert each.run("systemctl show -P ExecMainStatus zetcd").strip() in ("4", "7")
            for name in re.findall(r"[\w-]+\.(?:wal|checkpoint)\b", each.run("tar -tf copy.tar")):
                assert any(each.path(_DATA).rglob(name)), name
            return each.run(f"journalctl -u zetcd -o cat | grep -i error | grep {_DATA} | tail -1")
    return ""


def survive(site: Deployment, disaster: Disaster) -> str:
    """Play a disaster, check its end, and describe it."""
    scene = Scene(site, disaster)
    for step in (scene.found, scene.take_copies, scene.go_on, scene.come_back):
        step()
    administrator, deadline = Administrator(scene), time.monotonic() + _PATIENCE_SECONDS
    while not administrator.take_step():
        if len(scene.machines) > 1 and (refusal := _refusal(scene)):
            return f"refused ({refusal})"
        assert time.monotonic() < deadline, "the advice leads nowhere"
        _pause()
    named = administrator.named
    counts = (
        scene.copies | {"the archive": {scene.count}, "": set().union(*scene.copies.values())}
    )[named]
    (found,) = {each.run(f"{_CTL} get --prefix /") for each in scene.machines}
    keys = dict(zip(found.split()[::2], found.split()[1::2], strict=True))
    assert keys in map(keys_after, counts), (
        f"{named or 'a copy'} has {counts} writes, but the keys are {keys}"
    )
    scene.write(site.first)
    return f"continued from {named or 'the copies, without a plan'}"
