"""Runs deploy/zetcd.service under systemd, where the member cannot write beside its configuration file."""

import pytest

from tests.integration.cluster import wait_until
from tests.manual.blocks import page_chapters
from tests.manual.machines import HOME
from tests.manual.terminal import ROOT, send_wheel

pytestmark = [pytest.mark.integration, pytest.mark.systemd, pytest.mark.timeout(1200)]

#: /opt/zetcd is the machine's only file system on a real disk.
_MOUNT = "mkdir -p /opt/zetcd/disk /var/lib/zetcd && mount --bind /opt/zetcd/disk /var/lib/zetcd"
_READ = "zetcdctl get greeting --print-value-only"


def test_the_unit_waits_for_its_disk_and_starts_empty_only_on_purpose(site, tmp_path):
    machine = site["node1"]
    send_wheel({"node1": machine}, ROOT, tmp_path)
    machine.copy(ROOT / "deploy", f"{HOME}/deploy")
    machine.run(page_chapters("own-authority.md")["Install"][0].script)
    machine.run(f"""{_MOUNT}
echo 'data-dir = "/var/lib/zetcd/data"' >/etc/zetcd/config.toml
systemctl daemon-reload && systemctl start zetcd && zetcdctl put greeting hello""")

    def start_without_the_disk():
        machine.run("systemctl stop zetcd && umount /var/lib/zetcd")
        assert machine.type("systemctl start zetcd")[0] != 0
        assert "rm /etc/zetcd/config.toml.served" in machine.log()

    start_without_the_disk()
    machine.run(_MOUNT)
    wait_until(lambda: machine.type(_READ) == (0, "hello\n"), "systemd's next attempt serves")

    start_without_the_disk()
    machine.run("rm /etc/zetcd/config.toml.served")
    wait_until(lambda: machine.type(_READ) == (0, ""), "an empty cluster serves")
