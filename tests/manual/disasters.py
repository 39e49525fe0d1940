"""Combines accidents: a cluster is copied, goes on, and then returns from the copies.

The test records which writes each copy has.
"""

from __future__ import annotations

import json
import random
import re
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from tests.manual.procedures import Deployment
from tests.manual.scene import (
    CTL,
    DATA,
    PATIENCE_SECONDS,
    Administrator,
    Outcome,
    Scene,
    eventually,
    pause,
)
from zetcd.core.checkpoint.checkpoint_format import parse_name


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
        """Return a seed's disaster. The kinds of cluster and of copy repeat every twelve seeds."""
        rng, names = random.Random(seed), ["node1", "node2", "node3"][: 3 if seed % 2 else 1]
        rng.shuffle(names)
        coins = (rng.random() < 0.5 for _ in range(4))
        return cls(tuple(names), seed % 4 > 1, ("cold", "live", "image")[seed % 3], *coins)


class CopiedScene(Scene):
    """A cluster that returns from old copies."""

    def __init__(self, site: Deployment, disaster: Disaster) -> None:
        super().__init__(site, is_init=disaster.is_init)
        self.disaster = disaster
        self.disk = f"{DATA} /etc/zetcd" if disaster.is_init else DATA
        #: How many writes each copy has. A write during a live copy may or may not be in it.
        self.copies: dict[str, set[int]] = {}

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
            status = json.loads(self.site.first.run(f"{CTL} endpoint status -w json"))
            index = status[0]["Status"]["raftAppliedIndex"]
            eventually(lambda: self._have_checkpoints(index), "a later checkpoint")
        if self.disaster.is_init:
            self.site.wait_for_archive()
        self.everywhere(f"systemctl stop {self.units}")

    def _have_checkpoints(self, index: int) -> bool:
        # Deleting a long key that does not exist makes the log grow, but not the store.
        self.site.first.type(f"{CTL} del {'x' * 100_000}")
        folders = (each.path(f"{DATA}/member/snap") for each in self.machines)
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


def _refusal(scene: CopiedScene) -> str:
    """Return why a member refuses its live copy, if one does, after checking that it has deleted no segment."""
    for each in scene.machines if scene.disaster.copy == "live" else ():
        if each.type("systemctl is-failed zetcd")[0] == 0:
            assert each.run("systemctl show -P ExecMainStatus zetcd").strip() in ("4", "7")
            for name in re.findall(r"[\w-]+\.(?:wal|checkpoint)\b", each.run("tar -tf copy.tar")):
                assert any(each.path(DATA).rglob(name)), name
            return each.run(f"journalctl -u zetcd -o cat | grep -i error | grep {DATA} | tail -1")
    return ""


def survive(site: Deployment, disaster: Disaster) -> Outcome:
    """Play a disaster, and check its end."""
    scene = CopiedScene(site, disaster)
    for step in (scene.found, scene.take_copies, scene.go_on, scene.come_back):
        step()
    administrator = Administrator(scene, disaster.order, wants_archive=disaster.wants_archive)
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not administrator.take_step():
        if len(scene.machines) > 1 and (refusal := _refusal(scene)):
            print(refusal, flush=True)
            return Outcome.REFUSED
        assert time.monotonic() < deadline, "the advice leads nowhere"
        pause()
    named = administrator.named
    counts = (
        scene.copies | {"the archive": {scene.count}, "": set().union(*scene.copies.values())}
    )[named]
    scene.check_keys(scene.machines, counts)
    scene.write(site.first)
    return {"the archive": Outcome.ARCHIVE, "": Outcome.NO_PLAN}.get(named, Outcome.MEMBER)
