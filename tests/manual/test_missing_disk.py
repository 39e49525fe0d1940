"""Runs deploy/zetcd.service under systemd, whose sandbox hides the record from writes and adds mounts of its own."""

import pytest

from tests.integration.cluster import wait_until
from tests.manual.blocks import page_chapters
from tests.manual.machines import HOME
from tests.manual.terminal import ROOT, send_wheel

pytestmark = [pytest.mark.integration, pytest.mark.systemd, pytest.mark.timeout(1200)]

#: /opt/zetcd is the machine's only file system on a real disk.
_MOUNT = "mount --bind /opt/zetcd/disk /var/lib/zetcd"
_READ = "zetcdctl get greeting --print-value-only"
_FORGET = "rm /etc/zetcd/config.toml.served"


def test_the_unit_waits_for_its_disk_and_does_without_it_only_on_purpose(site, tmp_path):
    machine = site["node1"]
    send_wheel({"node1": machine}, ROOT, tmp_path)
    machine.copy(ROOT / "deploy", f"{HOME}/deploy")
    machine.run(page_chapters("own-authority.md")["Install"][0].script)
    machine.run("""echo 'data-dir = "/var/lib/zetcd/data"' >/etc/zetcd/config.toml
systemctl daemon-reload && systemctl start zetcd && zetcdctl put greeting old""")

    def reboot():
        machine.run("systemctl stop zetcd")
        machine.reboot()
        machine.run("cp deploy/zetcd.service /etc/systemd/system/ && systemctl daemon-reload")

    def assert_refused():
        assert machine.type("systemctl start zetcd")[0] != 0
        wait_until(lambda: _FORGET in machine.log(), "the refusal is in the journal")

    def await_greeting(text):
        wait_until(lambda: machine.type(_READ) == (0, text), "systemd's next attempt serves")
        machine.run("systemctl start zetcd")

    reboot()
    assert machine.run(f"systemctl start zetcd && {_READ}") == "old\n"
    machine.run(f"systemctl stop zetcd && cp -a /var/lib/zetcd /opt/zetcd/disk && {_MOUNT}")
    machine.run("systemctl start zetcd && zetcdctl put greeting new")

    reboot()
    assert machine.run(f"{_MOUNT} && systemctl start zetcd && {_READ}") == "new\n"

    reboot()
    assert_refused()
    machine.run(_MOUNT)
    await_greeting("new\n")

    reboot()
    machine.run("rm -r /var/lib/zetcd/data")
    assert_refused()
    machine.run(_FORGET)
    await_greeting("")
