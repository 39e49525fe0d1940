"""Tests that zetcd keeps serving after the playbook that installed etcd runs again, under a real systemd.

CI runs the first test. The others run the real roles from the checkouts that KUBESPRAY and PIGSTY name.
"""

from __future__ import annotations

import os
import re
import sys
from pathlib import Path

import pytest

from tests.bounded import run_bounded
from tests.integration.cluster import wait_until
from tests.manual.blocks import Block, page_chapters
from tests.manual.playbooks import ANSIBLE, Kubespray, Pigsty
from tests.manual.procedures import deployed, installed
from tests.manual.systemd_machines import why_no_systemd
from tests.manual.terminal import type_block
from zetcd.setup.standby.next_steps import retire_instructions

pytestmark = [pytest.mark.integration, pytest.mark.timeout(2400)]

CHAPTERS = page_chapters("migrate.md")
(WRAPPER,) = CHAPTERS["Keep your playbooks"]
#: What a role does on every run: it replaces the unit, enables it and starts it.
ROLE = """
rm -f /etc/systemd/system/{unit}.service
printf '%s\\n' [Service] 'ExecStart=sleep infinity' [Install] WantedBy=multi-user.target \
  >/etc/systemd/system/{unit}.service
systemctl daemon-reload
systemctl enable --now {unit}
"""


@pytest.fixture(autouse=True, scope="module")
def _systemd():
    if (reason := why_no_systemd()) is not None:
        pytest.skip(reason)


@pytest.fixture(scope="module")
def checkouts():
    names = {Kubespray: "KUBESPRAY", Pigsty: "PIGSTY"}
    if not all(map(os.environ.get, names.values())):
        pytest.skip("needs KUBESPRAY and PIGSTY, which name checkouts of those projects")
    return {project: Path(os.environ[name]) for project, name in names.items()}


@pytest.fixture(scope="module")
def wheels(tmp_path_factory):
    directory = tmp_path_factory.mktemp("ansible")
    code, said = run_bounded([sys.executable, "-m", "pip", "download", *ANSIBLE], directory, 300)
    assert code == 0, said
    return directory


@pytest.fixture(scope="module")
def release():
    with installed(with_previous=False) as directory:
        yield directory


def printed_commands(text):
    return re.findall(r"^  \$ (.*)", text, re.MULTILINE)


def assert_zetcd_survives_another_run(playbooks):
    site = playbooks.site
    site.first.run(f"{playbooks.etcdctl} put key kept")
    playbooks.run()
    type_block(site.machines, Block("every", "systemctl restart etcd"))
    for machine in site.machines.values():
        machine.run("readlink /proc/$(systemctl show -P MainPID etcd)/exe | grep python")
        assert machine.run(f"{playbooks.etcdctl} get key 2>/dev/null").split() == ["key", "kept"]


def test_a_retired_etcd_does_not_start_until_the_printed_steps_are_undone(tmp_path):
    printed = retire_instructions("etcd")
    script = CHAPTERS["Cut over"][-1].script
    assert printed_commands(printed) == script.splitlines()
    with deployed(tmp_path, 1) as site:
        machine, role = site.boot("node1"), ROLE.format(unit="etcd")
        machine.run(role + ROLE.format(unit="zetcd-standby") + script)
        for start in ("systemctl start etcd", role, "systemctl restart multi-user.target"):
            machine.run(start)
            assert machine.type("systemctl is-active etcd")[1].strip() == "inactive"
        machine.run(printed.rpartition(": ")[2])
        machine.run("systemctl start etcd; systemctl is-active etcd")


@pytest.mark.systemd
def test_pigsty_installs_zetcd_and_keeps_it(checkouts, wheels, release):
    with deployed(release, 3) as site:
        pigsty = Pigsty(site, checkouts[Pigsty], wheels)
        append = "sed -i '$s|$| --config-file /etc/etcd/etcd.conf|' /etc/systemd/system/etcd.service.d/zetcd.conf"
        type_block(site.machines, WRAPPER._replace(script=WRAPPER.script + append))
        pigsty.run()
        assert "Status: true" in site.first.run(f"{pigsty.etcdctl} auth status")
        assert_zetcd_survives_another_run(pigsty)


@pytest.mark.systemd
def test_kubespray_installs_zetcd_and_keeps_it_but_cannot_recover_it(checkouts, wheels, release):
    with deployed(release, 3) as site:
        kubespray = Kubespray(site, checkouts[Kubespray], wheels)
        type_block(site.machines, WRAPPER)
        kubespray.run()
        # The role overwrites a wrapper here. It sees another version, so it also takes a backup and restarts.
        site.first.run("cp /usr/local/bin/{zetcd-etcd,etcd}")
        assert_zetcd_survives_another_run(kubespray)
        site.first.run("cmp programs/etcd /usr/local/bin/etcd; ls /var/backups/etcd-*/snapshot.db")
        code, said = kubespray.recover_quorum()
        assert code != 0
        assert not site.first.path("/var/lib/etcd/wal").exists(), said


@pytest.mark.systemd
def test_kubespray_leaves_a_migrated_member_alone(checkouts, wheels, release):
    with deployed(release, 1) as site:
        kubespray = Kubespray(site, checkouts[Kubespray], wheels)
        kubespray.run()
        machine, etcdctl = site.first, kubespray.etcdctl
        said = machine.run(f"{etcdctl} put key old; zetcd standby prepare")
        cutover, *retire = printed_commands(machine.run("\n".join(printed_commands(said))))
        # A busy machine can make a cutover abort.
        wait_until(lambda: machine.type(cutover)[0] == 0, "the cutover succeeds", 180)
        machine.run("\n".join([*retire, f"{etcdctl} put key new"]))
        kubespray.run()
        machine.run("systemctl stop zetcd; systemctl restart etcd; systemctl start zetcd")
        assert machine.run(f"{etcdctl} get key").split() == ["key", "new"]
        kubespray.run("remove-node/remove-etcd-node")
        assert ":2480" in machine.run(f"{etcdctl} member list")
