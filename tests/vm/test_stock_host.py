"""Runs `zetcd init` and the shipped Compose file side by side. The tests share both members, and run in order."""

import re
from typing import NamedTuple

import pytest

from tests.kubernetes.rig.waiting import until
from tests.manual.blocks import DOCS, page_chapters
from tests.vm.members import Installation, Service, compose_commands
from zetcd.commands.manual import sections

pytestmark = [pytest.mark.vm, pytest.mark.timeout(3600)]

MANUAL = sections((DOCS / "operations.md").read_text())["The budget"]
#: The reported budget is rounded down by up to a sixteenth.
ROUNDING = 15 / 16


class Setup(NamedTuple):
    member: Installation
    #: The memory that was available before the member started.
    available_mib: int
    output: str


@pytest.fixture(scope="module")
def installed(machine):
    machine.run("systemctl start docker")
    available = int(machine.run("free -m | grep Mem:").split()[-1])
    member = Installation(machine)
    return Setup(member, available, member.init("current"))


@pytest.fixture(scope="module")
def members(machine, installed):
    for script in compose_commands("With Docker Compose"):
        machine.run(script)
    return installed.member, Service(machine)


def test_the_machine_has_a_small_run_cgroup_v2_and_no_network_device(machine):
    run, shared = map(int, machine.run("stat -fc %b /run /dev/shm").split())
    assert run < shared / 4
    assert machine.run("stat -fc %T /sys/fs/cgroup") == "cgroup2fs"
    assert not machine.run("find /sys/class/net -type l -not -lname '*/virtual/*'")


def test_init_prints_the_budget_that_the_manual_promises(installed):
    fixed = int(re.search(r"needs (\d+) MiB", MANUAL)[1])
    printed = float(re.search(r"up to ([\d.]+) MiB", installed.output)[1])
    assert printed >= ROUNDING * (installed.available_mib - fixed) / 3
    assert installed.member.budget_mib() == pytest.approx(printed, rel=0.1)


def test_each_memory_limit_gives_the_budget_in_the_manuals_table(machine, installed):
    rows = re.findall(r"(?m)^\| (\d+) ([MG])iB \| (?:about )?(\d+) MiB", MANUAL)
    assert rows
    budget = installed.member.budget_mib
    for limit, unit, size in rows:
        machine.run(f"systemctl set-property --runtime zetcd MemoryMax={limit}{unit}")
        expected = pytest.approx(int(size), rel=0.1, abs=2)
        until(lambda expected=expected: budget() == expected, f"a budget of {size} MiB")
    machine.run("systemctl set-property --runtime zetcd MemoryMax=infinity")


def test_the_store_survives_a_logout_of_the_members_user(machine, installed):
    machine.run("su --shell /bin/sh --command 'test -d /run/user/$(id -u)' zetcd")
    machine.wait_for("! loginctl show-user --property State zetcd")
    assert installed.member.memory_bases() == ["/dev/shm"]
    assert "was removed" not in machine.run(installed.member.log)


def test_members_recover_when_an_actor_is_killed_for_memory(machine, members):
    for each in members:
        each.write()
    actors = machine.run("pgrep -f '^zetcd.* apply'").split()
    assert len(actors) == len(members)
    for pid in actors:
        machine.run(f"echo 1000 >/proc/{pid}/oom_score_adj; echo f >/proc/sysrq-trigger")
        machine.wait_for(f"test ! -e /proc/{pid}")
        machine.run(f"dmesg | grep 'Out of memory: Killed process {pid} '")
    for each in members:
        each.assert_has_all_writes()
        assert each.reused_store()


def test_members_load_their_saved_stores_after_a_reboot(machine, members):
    for each in members:
        each.write()
    machine.reboot()
    for each in members:
        each.assert_has_all_writes()
        assert each.reused_store()


def test_members_rebuild_their_stores_after_a_power_cut(machine, members):
    for each in members:
        each.write()
    machine.cut_power()
    machine.boot()
    for each in members:
        each.assert_has_all_writes()
        assert not each.reused_store()
        assert each.metric("zetcd_store_in_memory")
    machine.run("zetcdctl status --wait 2m")


def test_removing_a_killed_installation_frees_its_memory(machine, installed):
    installed.member.kill()
    assert installed.member.memory_bases()
    machine.run(page_chapters("setup.md")["Remove an installation"][0].script)
    assert not installed.member.memory_bases()
