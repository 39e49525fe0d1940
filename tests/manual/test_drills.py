"""Types the manual's two rehearsals beside a running cluster, which must not notice them.

The tests share one production cluster. Run them with `make suite NAME=test-recovery`.
"""

from __future__ import annotations

import tempfile
from contextlib import ExitStack
from pathlib import Path

import pytest

from tests.manual import installation
from tests.manual.blocks import page_chapters
from tests.manual.machines import HOME, deliver
from tests.manual.procedures import ADDRESSES, PROFILE, deployed, installed
from tests.manual.systemd_machines import SystemdMachine, why_no_systemd
from tests.waiting import wait_until

pytestmark = [pytest.mark.integration, pytest.mark.systemd, pytest.mark.timeout(1800)]

CHAPTERS = page_chapters("backups.md")
CTL = "zetcdctl --command-timeout 60s"
DISK = "etc/passwd etc/group etc/hosts etc/systemd/system etc/zetcd var/lib/zetcd"
IMAGE = f"{HOME}/image.tar"
BOOT = (
    f"tar -C / -xf {IMAGE}; systemctl daemon-reload; systemctl start --no-block multi-user.target"
)
#: The findings that a busy test machine causes, with or without a drill.
BUSY = {"disk-slow", "writes-slow", "member-slow", "round-trip-long", "elections", "store-on-disk"}
BUSY |= {"calls-slow", "calls-slow-cores", "calls-slow-disk", "calls-slow-network"}


@pytest.fixture(scope="module")
def production():
    """Yield three running members, each with an image of its disk."""
    if (reason := why_no_systemd()) is not None:
        pytest.skip(reason)
    with installed(with_previous=False) as directory, deployed(directory, 3) as site:
        site.init("disk")
        site.first.run(f"{CTL} put greeting hello")
        site.first.copy(site.vault.path(f"{HOME}/recovery.secret"), f"{HOME}/recovery.secret")
        site.wait_for_archive()
        signal = "systemctl kill zetcd zetcd-archive -s"
        for machine in site.machines.values():
            machine.run(f"{signal} STOP; tar -C / -cSf {IMAGE} {DISK}; {signal} CONT")
        yield site


def archive_folders(site) -> str:
    return site.first.run(f"ls {site.url} {site.url}/setup")


def assert_no_finding(site) -> None:
    """Check production while the drill still runs. Unlike the verdict, ``recover`` reads the archive at once."""
    site.first.run(f"{CTL} put production continues")
    site.wait_for_archive()
    site.settle()
    assert "needs no recovery" in site.first.run("zetcd recover")
    for machine in site.machines.values():
        assert site.findings(machine) <= BUSY


@pytest.fixture(autouse=True)
def _production_is_untouched(production):
    first, members = production.first, f"{CTL} member list"
    before = first.run(members), archive_folders(production)
    yield
    production.settle()
    production.wait_for_archive()
    assert (first.run(members), archive_folders(production)) == before
    assert first.run(f"{CTL} get drill; {CTL} get greeting") == "greeting\nhello\n"
    archive = f"{production.url} --identity recovery.secret"
    changes = first.run(f"{PROFILE}zetcd backup log {archive}")
    assert ("greeting" in changes, "drill" in changes) == (True, False)
    first.run(f"{PROFILE}zetcd backup prove {archive}")


@pytest.fixture
def spare(production):
    """Yield a function that adds a machine to a bridge. The machine's services have not started yet."""
    with ExitStack() as stack:

        def add(name, address, bridge="lan"):
            disk = Path(tempfile.mkdtemp(dir=production.directory))
            machine = SystemdMachine(name, disk, production.installed)
            stack.callback(machine.power_off)
            machine.plug_into(production.vault, address, bridge)
            installation.select(machine, installation.CURRENT)
            return machine

        yield add


def test_a_drill_restores_a_copy_of_the_archive(production, spare):
    send, restore = CHAPTERS["Rehearse with the archive"]
    vault, drill = production.first, spare("drill", "10.0.0.4")
    vault.run(PROFILE + send.script)
    deliver({"drill": drill}, vault.path("/run"))
    assert drill.run(restore.script).endswith("greeting\nhello\nOK\n")
    drill.run(f"{CTL} del greeting; {PROFILE}zetcd backup mark $ZETCD_ARCHIVE drill --wait 2m")
    assert_no_finding(production)


def test_a_drill_boots_clones_that_are_cut_off(production, spare):
    network, cut_off, check = CHAPTERS["Rehearse with disk images"]
    hypervisor, clones = production.vault, []
    hypervisor.run(network.script)
    for name, original in production.machines.items():
        hypervisor.copy(original.path(IMAGE), IMAGE)
        hypervisor.run(f"mkdir /mnt/clone; tar -C /mnt/clone -xf {IMAGE}\n{cut_off.script}")
        hypervisor.run(f"tar -C /mnt/clone -cSf {IMAGE} {DISK}; rm -r /mnt/clone")
        clone = spare(name, ADDRESSES[name], "drill")
        clone.copy(hypervisor.path(IMAGE), IMAGE)
        # The administrator has forgotten to detach the archive's disk.
        clone.run(f"mkdir /mnt/disk; mount --bind {production.disk} /mnt/disk; {BOOT}")
        clones.append(clone)
    for clone in clones:
        clone.run("systemctl start zetcd zetcd-archive; ! systemctl is-active zetcd-archive")
    assert clones[0].run(check.script) == "greeting\nhello\nOK\n"
    clones[0].run(f"{CTL} del greeting")
    assert clones[0].type(f"timeout 10 bash -c ': </dev/tcp/{ADDRESSES['vault']}/9000'")[0] != 0
    assert_no_finding(production)


def test_readdress_refuses_clones_on_the_production_network(production, spare):
    def boot(name, address):
        clone = spare(name, address)
        clone.copy(production.machines[name].path(IMAGE), IMAGE)
        clone.run(BOOT)
        wait_until(lambda: "No response from" in clone.type("zetcd status")[1], "it runs", 180)
        return clone

    def assert_refused(name):
        code, said = clone.type("zetcd readdress node1=10.0.0.4 node2=10.0.0.5 node3=10.0.0.6")
        assert (code, f"{name} still answers" in said) == (1, True), said
        clone.run(f"tar -C / -df {IMAGE} etc/zetcd/config.toml etc/zetcd/peer.crt")

    clone = boot("node3", "10.0.0.6")
    assert_refused("node3")
    # Without its own original, a clone is given away by the clone of another member.
    boot("node2", "10.0.0.5")
    clone.run(f"ip route add prohibit {ADDRESSES['node3']}")
    assert_refused("node2")
