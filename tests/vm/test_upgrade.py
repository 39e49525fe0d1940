"""Upgrades and rolls back members that the previous release set up, after a kill and after a clean stop."""

import pytest

from tests.vm.disks import IMAGES
from tests.vm.members import Installation, Service

pytestmark = [pytest.mark.vm, pytest.mark.timeout(3600)]

MEMORY_BASES = {"current": "/dev/shm", "earlier": "/run/zetcd"}


def test_an_installation_keeps_its_data_and_leaves_no_store_behind(machine):
    member = Installation(machine)
    member.init("earlier")
    for end in (member.kill, member.stop):
        for release in ("current", "earlier"):
            member.write()
            end()
            member.start(release)
            member.assert_has_all_writes()
            assert member.reused_store()
            assert member.memory_bases() == [MEMORY_BASES[release]]
    machine.run("zetcdctl status --wait 2m; systemctl stop zetcd zetcd-archive")
    assert not member.memory_bases()


def test_a_compose_volume_keeps_its_data(machine):
    member = Service(machine)
    member.start("earlier")
    member.assert_has_all_writes()
    for end in (member.kill, member.stop):
        for release in ("current", "earlier"):
            member.write()
            end()
            member.start(release)
            member.assert_has_all_writes()
            assert machine.run("docker ps --format '{{.Image}}'") == IMAGES[release]
            # A killed container loses its /dev/shm.
            assert member.reused_store() == (end == member.stop)
