"""Checks that the rig is isolated from the host."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from tests.kubernetes.rig.programs import PROJECT
from tests.kubernetes.rig.waiting import until

pytestmark = pytest.mark.kubernetes

_BOOT = """
from tests.kubernetes.rig.cluster import Rig
Rig("killed").machine("lan").boot({}, is_kept=False)
print("booted", flush=True)
input()
"""


def test_a_node_can_write_no_setting_of_the_host_and_has_no_route_out(rig):
    node = rig.machine("node1")
    writable = (
        "find",
        "/proc/sys",
        "/sys/kernel",
        "-type",
        "f",
        "-writable",
        "-not",
        "-path",
        "/proc/sys/net/*",
    )
    assert node.run(*writable).stdout == ""
    assert node.run("ip", "route", "show", "default").stdout == ""


@pytest.mark.usefixtures("rig")
def test_machines_end_with_a_killed_test_and_nothing_stays_after_remove(new_rig):
    other = new_rig("killed")
    machine = other.machine("lan")
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", _BOOT], cwd=PROJECT, **pipes) as test:
        assert test.stdout.readline() == b"booted\n"
        assert str(other.directory) not in Path("/proc/mounts").read_text()
        test.kill()
    until(lambda: machine.pid() is None, "the machine to end")
    cgroups = json.loads((machine.disk / "cgroups.json").read_text()).values()
    other.remove()
    assert [each for each in cgroups if Path(each).exists()] == []
    assert [each.name for each in other.directory.iterdir()] == ["lan-boot.log"]
