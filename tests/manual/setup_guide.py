"""The machines on which the tests type the commands of docs/setup.md."""

from __future__ import annotations

import json
import shutil
import tempfile
from pathlib import Path

import pytest

from bench.peers.build import build_program
from tests.manual.blocks import DOCS, chapters
from tests.manual.machines import HOME, deliver
from tests.manual.procedures import ADDRESSES, SERVE_S3
from tests.manual.systemd_machines import SystemdMachine, why_no_systemd
from tests.manual.terminal import MEMBERS, ROOT, send_wheel

CHAPTERS = chapters((DOCS / "setup.md").read_text())


class Site(dict):
    """The machines, keyed by name. ``vault`` hosts the network bridge and the bucket."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.days_ahead = 0
        (directory / "installation").mkdir()

    def new_machine(self, name: str) -> SystemdMachine:
        if name in self:
            self.pop(name).power_off()
        disk = Path(tempfile.mkdtemp(dir=self.directory))
        machine = self[name] = SystemdMachine(name, disk, self.directory / "installation")
        hosts = "".join(f"{address} {host}\n" for host, address in ADDRESSES.items())
        machine.path("/etc/hosts").write_text(f"127.0.0.1 localhost\n{hosts}")
        if name == "vault":
            machine.run("ip link add lan address 02:00:00:00:00:09 up type bridge")
            machine.run(f"ip addr add {ADDRESSES[name]}/24 dev lan")
        else:
            machine.plug_into(self["vault"], ADDRESSES[name])
            machine.run(CHAPTERS["Prepare the machines"][0].script.splitlines()[-1])
            set_clock(machine, self.days_ahead)
        return machine

    def type(self, blocks, before: str = "") -> None:
        for block in blocks:
            groups = {"": MEMBERS[:1], "others": MEMBERS[1:], "each": MEMBERS}
            for name in groups.get(block.where, [block.where]):
                print(self[name].run(before + block.script))
                deliver(self, self[name].path("/run"))

    def members(self) -> str:
        return self["node1"].run("zetcdctl member list")

    def assert_healthy(self) -> None:
        verdict = json.loads(self["node1"].run("zetcdctl status --wait 2m -w json 2>/dev/null"))
        assert (verdict["status"], verdict["voters"]) == ("healthy", 3)
        for name in MEMBERS:
            assert self[name].run("zetcdctl get greeting --print-value-only") == "hello\n"
            self[name].run(
                "for u in zetcd{,-archive,-renew.timer}; do systemctl is-active $u; done"
            )


def set_clock(machine: SystemdMachine, days: int) -> None:
    """Shift the clock for all shells and services that are started after this call."""
    if days:
        library = next(Path("/usr/lib").glob("*/faketime/libfaketime.so.1"))
        variables = f"LD_PRELOAD={library} FAKETIME=+{days}d FAKETIME_DISABLE_SHM=1 NO_FAKE_STAT=1"
        machine.run(f"systemctl set-environment {variables}")
        machine.path("/etc/profile.d/clock.sh").write_text(f"export {variables}\n")


@pytest.fixture(scope="module")
def site(packages):
    if (reason := why_no_systemd()) is not None:
        pytest.skip(reason)
    site = Site(Path(tempfile.mkdtemp(prefix="zetcd-setup-")))
    try:
        vault = site.new_machine("vault")
        vault.copy(packages, "/srv/packages")
        vault.copy(ROOT / "tests/s3_server.py", f"{HOME}/s3_server.py")
        vault.run(SERVE_S3)
        send_wheel(site, ROOT, site.directory / "wheel")
        offline = "export PIP_NO_INDEX=1 PIP_FIND_LINKS=/srv/packages\n"
        vault.run(offline + CHAPTERS["Prepare the machines"][0].script)
        for name in MEMBERS:
            site.new_machine(name)
        site["node1"].copy(Path(build_program("etcdctl")), "/usr/local/bin/etcdctl")
        yield site
    finally:
        for machine in site.values():
            print(
                machine.name, machine.type("journalctl -o cat | grep -v '\"info\"' | tail -30")[1]
            )
            machine.power_off()
        shutil.rmtree(site.directory, ignore_errors=True)
