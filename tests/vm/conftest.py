"""Gives each test file a new virtual machine."""

import shutil

import pytest

from tests import crashes
from tests.kubernetes.rig.cluster import obstacle
from tests.vm.disks import build_disks
from tests.vm.machine import VirtualMachine

_PROGRAMS = ("mmdebstrap", "qemu-img", "qemu-system-x86_64")


@pytest.fixture(scope="session")
def disks():
    if reason := obstacle():
        pytest.fail(reason, pytrace=False)
    if missing := [each for each in _PROGRAMS if not shutil.which(each)]:
        pytest.fail(f"the suite needs {', '.join(missing)}; run .ci/install long", pytrace=False)
    return build_disks()


@pytest.fixture(scope="module")
def machine(disks, tmp_path_factory):
    with VirtualMachine(disks, tmp_path_factory.mktemp("vm")) as machine:
        crashes.follow(machine.output)
        yield machine
        crashes.unfollow(machine.output)
