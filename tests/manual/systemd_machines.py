"""Simulated machines like those in `machines`, but with a real systemd as the init process.

systemd gets its own /dev and cgroup, read-only kernel settings, and no units except the journal, so it cannot change
anything outside the machine.
"""

from __future__ import annotations

import os
from pathlib import Path

from bench.systems.namespaces import in_cgroups
from tests import crashes
from tests.integration.cluster import wait_until
from tests.manual.machines import Machine, why_not

_SYSTEMD = Path("/lib/systemd/systemd")
_BOOT = f"""
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
for each in dev run etc/systemd/system etc/profile.d; do mount -t tmpfs -o mode=755 tmpfs $each; done
mount -t tmpfs tmpfs tmp
cp -a /dev/{{null,zero,random,urandom}} dev/
mkdir -p mnt/outside opt/zetcd
mount --bind "$INSTALLATION" opt/zetcd
pivot_root . mnt/outside
umount -l /mnt/outside
echo "$NAME" >/etc/hostname
mkdir -p "$HOME"
cd /etc/systemd/system
cp /lib/systemd/system/systemd-journald.{{service,socket}} .
for each in sysinit basic timers multi-user; do echo '[Unit]' >$each.target; done
printf '[Unit]\\nWants=systemd-journald.service\\n' >default.target
echo ready
exec setpriv --bounding-set=-sys_time,-sys_module,-sys_boot,-audit_control,-syslog env -i container=test \\
  SYSTEMD_UNIT_PATH=/etc/systemd/system SYSTEMD_GENERATOR_PATH=/none {_SYSTEMD} >/dev/null
"""


def _own_group() -> Path | None:
    """Return this process's cgroup v2 directory."""
    mounts = [line.split() for line in Path("/proc/mounts").read_text().splitlines()]
    own = Path("/proc/self/cgroup").read_text().partition("0::/")[2].strip()
    return next((Path(each[1], own) for each in mounts if each[2] == "cgroup2"), None)


def why_no_systemd() -> str | None:
    """Return why this host cannot run systemd machines, or None if it can."""
    group = _own_group()
    if not _SYSTEMD.exists() or group is None or not os.access(group, os.W_OK):
        return "needs systemd, and a writable control group of version 2"
    return why_not()


class SystemdMachine(Machine):
    """A systemd machine whose /opt/zetcd is the ``installation`` directory, shared with the other machines."""

    def __init__(self, name: str, directory: Path, installation: Path) -> None:
        self._disks = directory, installation
        self._group = _own_group() / f"zetcd-test-{directory.name}"
        self._group.mkdir()
        prefix = [*in_cgroups([self._group]), "env", f"INSTALLATION={installation}"]
        try:
            self._boot(name, directory, _BOOT, prefix)
            probe = "test -d /run/systemd/system && systemctl is-active default.target"
            wait_until(lambda: self.type(probe)[0] == 0, "systemd has started")
        except BaseException:
            self.power_off()
            raise
        self.copy(Path(__file__).with_name("scp.sh"), "/usr/local/sbin/scp")
        self.run("chmod 755 /usr/local/sbin/scp")
        crashes.follow(self.log)

    def reboot(self) -> None:
        """Boot again from the same disks. The machine loses its mounts, its units and its network."""
        self.power_off()
        SystemdMachine.__init__(self, self.name, *self._disks)

    def log(self) -> str:
        return self.type("journalctl --output cat")[1]

    def power_off(self) -> None:
        super().power_off()
        events = self._group / "cgroup.events"
        wait_until(lambda: "populated 0" in events.read_text(), "its processes have ended")
        for directory, _, _ in os.walk(self._group, topdown=False):
            Path(directory).rmdir()
