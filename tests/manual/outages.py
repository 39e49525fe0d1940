"""Outages that look like a loss of data, although every disk survives. `make suite NAME=disasters` draws them."""

from __future__ import annotations

import random
import re
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from tests.manual.machines import HOME, Machine
from tests.manual.procedures import Deployment
from tests.manual.scene import CTL, Administrator, Outcome, Scene, eventually
from zetcd.health.verdict.codes import REPLACED_CLUSTER_ACTIVE

#: Matches a plan that loses data, and advice that leads to one.
_LOSS = re.compile(
    r"force-new-cluster|--restore|--accept-loss|--keep |mv -T|restore a backup|No data of a member"
)
_FULL = re.compile(r"The disk of \S+ is full")
_ALIVE = "The cluster is alive"
_VOLUME = "/var/lib/zetcd"


def _begin(scene: Scene, seed: int) -> list[Machine]:
    """Start the cluster, and return its machines in a random order. The first has applied every write."""
    scene.found()
    machines = random.Random(seed).sample(scene.machines, len(scene.machines))
    for each in reversed(machines):
        scene.write(each)
    print(
        f"  {'zetcd init' if scene.is_init else 'flags'}, seen from {machines[0].name}", flush=True
    )
    return machines


@contextmanager
def _cut_off(site: Deployment, machine: Machine) -> Iterator[None]:
    """Drop a machine's packets at the switch. The machine still reaches the archive, which is a mount."""
    site.vault.run(f"ip link set to{machine.pid} nomaster")
    yield
    site.vault.run(f"ip link set to{machine.pid} master lan")


@contextmanager
def _repeating(write: Callable[[], object]) -> Iterator[None]:
    """Write every few seconds, as an application does."""
    has_ended = threading.Event()

    def repeat() -> None:
        while not has_ended.wait(3):
            write()

    write()
    with ThreadPoolExecutor() as pool:
        writer = pool.submit(repeat)
        try:
            yield
        finally:
            has_ended.set()
        writer.result()


def _cut_power(scene: Scene, machine: Machine) -> None:
    machine.run(f"systemctl kill -s KILL {scene.units} || true; systemctl stop {scene.units}")
    machine.run("rm -rf /run/zetcd /dev/shm/zetcd-store-*")


def _harmless(said: str) -> str:
    assert not _LOSS.search(said), f"the data is intact, but the advice gives it up:\n{said}"
    return said


def partition_heals(site: Deployment, seed: int) -> Outcome:
    """Isolate a member while the majority writes. Even an administrator who insists must get no plan."""
    scene = Scene(site, is_init=True)
    isolated, other, _ = _begin(scene, seed)
    administrator = Administrator(scene, [isolated.name])
    with _cut_off(site, isolated):
        eventually(lambda: _serves(other), "the majority has a leader")
        with _repeating(lambda: scene.write(other)):
            site.wait_for_archive(other)
            eventually(lambda: _ALIVE in _harmless(administrator.consult()), "recover sees life")
            folder = re.search(r"\w{16}-0+\b", administrator.said)[0]
            for copy in (isolated.name, folder):
                assert _ALIVE in _harmless(administrator.ask(f"zetcd recover --keep {copy}"))
    return _end_without_loss(scene, administrator)


def disk_fills(site: Deployment, seed: int) -> Outcome:
    """Fill the only member's disk, and ask for advice while systemd keeps restarting the member."""
    scene = Scene(site, is_init=seed % 4 > 1)
    site.first.run(f"mkdir -p {_VOLUME}; mount -t tmpfs -o size=512m,mode=755 volume {_VOLUME}")
    (machine,) = _begin(scene, seed)
    administrator = Administrator(scene, [machine.name])
    # The neighbor also takes any space that the member frees.
    fill = f"while :; do cat /dev/zero >>{_VOLUME}/neighbor 2>/dev/null || sleep 0.2; done"
    with machine.running(f"echo; {fill}", "root"):
        eventually(lambda: _exhaust_log(machine), "the member exits for lack of space")
        first, answers = _failures(machine), []
        # The directory is locked during a part of each attempt, so the questions span whole attempts.
        eventually(
            lambda: (
                answers.append(_harmless(administrator.consult()))
                or (len(answers) > 5 and _failures(machine) > first + 1)
            ),
            "the member keeps failing",
        )
        if scene.is_init:
            answers.append(administrator.ask("zetcd status"))
        for said in answers:
            assert _FULL.search(said), f"the full disk is not named:\n{said}"
    machine.run(f"rm {_VOLUME}/neighbor")
    return _end_without_loss(scene, administrator)


def _exhaust_log(machine: Machine) -> bool:
    """Use up some of the log's preallocated space, and return whether the member has failed."""
    put = "head -c 1400000 /dev/urandom | zetcdctl put ballast"
    machine.type(f"for _ in $(seq 20); do {put}; done")
    return _failures(machine) > 0


def _failures(machine: Machine) -> int:
    return machine.log().count("zetcd.service: Failed with result")


def _serves(machine: Machine) -> bool:
    return machine.type("zetcdctl get /changed")[0] == 0


def _end_without_loss(scene: Scene, administrator: Administrator) -> Outcome:
    eventually(scene.are_all_voters, "all members vote")
    scene.check_keys(scene.machines)
    assert "The cluster has a quorum" in _harmless(administrator.consult())
    scene.write(administrator.machine)
    return Outcome.NO_LOSS


def majority_returns_late(site: Deployment, seed: int) -> Outcome:
    """Give up two machines and follow the third one's plan. Their power returns, and then their network."""
    scene = Scene(site, is_init=seed % 4 > 1)
    survivor, *late = _begin(scene, seed)
    administrator, before = Administrator(scene, [survivor.name]), scene.count
    with _cut_off(site, survivor):
        for each in late:
            _cut_power(scene, each)
        eventually(lambda: administrator.choose(administrator.consult()), "recover offers a member")
        plan = administrator.ask(administrator.choose(administrator.said))
        assert f"This plan continues from {survivor.name}" in plan
        administrator.follow(plan)
        scene.write(survivor)
        for flag in ("--no-block", ""):
            for each in late:
                each.run(f"systemctl start {flag} {scene.units}")
        scene.check_keys(late, [before])
        if scene.is_init:
            _expect_warnings(scene, survivor, late[0])
    eventually(
        lambda: all(each.type("systemctl is-active zetcd")[0] for each in late),
        "the late members stop",
    )
    scene.write(survivor)
    scene.check_keys([survivor])
    return Outcome.MEMBER


def cluster_returns_late(site: Deployment, seed: int) -> Outcome:
    """Give up the only machine and restore the archive on another. Then the first machine's power returns."""
    scene = Scene(site, is_init=True)
    (late,), before = _begin(scene, seed), scene.count
    site.wait_for_archive()
    _cut_power(scene, late)
    spare = site.boot("node2")
    spare.copy(late.path(f"{HOME}/recovery.secret"), f"{HOME}/recovery.secret")
    advice = Administrator(scene, [spare.name]).ask("zetcd recover")
    spare.run(re.search("run: (.*)RECOVERY-FILE", advice)[1] + "recovery.secret")
    scene.write(spare)
    late.run(f"systemctl start {scene.units}")
    _expect_warnings(scene, spare, late)
    scene.check_keys([late], [before])
    scene.check_keys([spare])
    return Outcome.ARCHIVE


def _expect_warnings(scene: Scene, recovered: Machine, late: Machine) -> None:
    """Check that both clusters warn once an application writes to the earlier one, and not before."""
    site, both = scene.site, (recovered, late)
    assert REPLACED_CLUSTER_ACTIVE not in site.findings(recovered)
    with _repeating(lambda: late.run(f"{CTL} put stray write")):
        eventually(
            lambda: all(REPLACED_CLUSTER_ACTIVE in site.findings(e) for e in both),
            "both verdicts warn",
        )
        for each in both:
            assert each.type("zetcdctl status --check")[0] != 0
            said = Administrator(scene, [each.name]).consult()
            assert "Two clusters may be serving" in said
            assert "needs no recovery" not in said
