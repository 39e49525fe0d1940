"""Moves three machines of ``zetcd init`` to another subnet, and then restores them from disk images.

The administrator types only what zetcd prints. The tests form a single scenario.
Run them with `make suite NAME=test-recovery`.
"""

from __future__ import annotations

import json
import re

import pytest

from tests.manual.machines import deliver
from tests.manual.procedures import bucket
from tests.manual.setup_guide import site  # noqa: F401 - a fixture
from tests.waiting import wait_until
from zetcd.core.archive.hold import HOLD_NAME
from zetcd.runtime.files.archive_hold import read_hold
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.history_file import read_history_file

pytestmark = [pytest.mark.integration, pytest.mark.systemd, pytest.mark.timeout(1800)]

MEMBERS = {"node1": 1, "node2": 2, "node3": 3}
CTL = "zetcdctl --command-timeout 60s"
SHOP = f"{CTL} --cacert shop/ca.crt --cert shop/client.crt --key shop/client.key"
WAL = "/var/lib/zetcd/data/wal"
DISK = "etc/zetcd var/lib/zetcd"


@pytest.fixture(scope="module")
def machines(site):  # noqa: F811
    first = site["node1"]
    first.run(f"{bucket('one')}zetcd init --archive s3://backups/zetcd --address 10.0.0.1")
    for name in ("node2", "node3"):
        first.run(f"scp /etc/zetcd/join.secret {name}:")
        deliver(site, first.path("/run"))
        site[name].run(f"zetcd join join.secret --address 10.0.0.{MEMBERS[name]}")
    first.run(f"zetcd grant shop --prefix /shop/; {CTL} put greeting hello")
    return [site[name] for name in MEMBERS]


def printed(machine, command: str, containing: str) -> list[str]:
    """Repeat ``command`` until it suggests a command with the given text, and return all that it suggests."""

    def suggested() -> list[str]:
        said = machine.type(command)[1]
        if containing not in said:
            return []
        print(said[-3000:])
        return re.findall(r"(?m)^ {4,}((?:zetcd|systemctl) .*)$", said)

    return wait_until(suggested, f"{command} suggests {containing}", 180)


def header(machine) -> dict[str, int]:
    return json.loads(machine.run(f"{CTL} get greeting -w json"))["header"]


def raft_index(machine) -> int:
    return json.loads(machine.run(f"{CTL} endpoint status -w json"))[0]["Status"]["raftIndex"]


def assert_archived(machine) -> None:
    """Wait until the archive has a change that is made now, and check that the recovery file restores it."""
    machine.run(f"{CTL} put archived yes")
    index, hold = raft_index(machine), str(machine.path(f"{WAL}/{HOLD_NAME}"))
    wait_until(lambda: (e := read_hold(hold)) and e.archived >= index, "the archive goes on", 180)
    identity = "--identity /etc/zetcd/recovery.secret"
    environment = f"{bucket('one')}set -a; . /etc/zetcd/root.env; "
    print(machine.run(f"{environment}zetcd backup list $ZETCD_ARCHIVE"))
    print(machine.run(f"{environment}zetcd backup prove $ZETCD_ARCHIVE {identity}"))


def test_an_unusable_archive_directory_is_explained(machines):
    first, move = machines[0], "zetcd rotate archive --to"
    first.run("mkdir -p /mnt/ro /mnt/private/a; chmod 700 /mnt/private")
    first.run("mount -t tmpfs -o ro tmpfs /mnt/ro")
    assert "/mnt/ro is on a read-only file system" in first.type(f"{move} /mnt/ro")[1]
    assert "cannot enter /mnt/private;" in first.type(f"{move} /mnt/private/a")[1]


def test_the_machines_move_to_another_subnet(site, machines):  # noqa: F811
    first = machines[0]
    lease = first.run(f"{CTL} lease grant 9000").split()[1]
    first.run(f"{CTL} put leased yes --lease {lease}")
    before = header(first)
    site["vault"].run("ip addr add 10.1.0.9/24 dev lan")
    for machine in machines:
        machine.run(f"ip addr flush dev lan; ip addr add 10.1.0.{MEMBERS[machine.name]}/24 dev lan")
        machine.run("ip route add default via 10.1.0.9")
    command = printed(first, "zetcd status", "zetcd readdress")[0]
    for name, number in MEMBERS.items():
        command = command.replace(f"{name}=ADDRESS", f"{name}=10.1.0.{number}")
    print(first.run(command))
    assert first.type("zetcdctl --command-timeout 5s get greeting")[0] != 0, "a majority is needed"
    assert "No response yet from node3." in machines[1].run(command)
    assert "No response" not in machines[2].run(command)
    site.assert_healthy()
    assert "10.0.0." not in site.members()
    assert "systemctl stop" not in first.run(command)
    after = header(first)
    assert [after[e] for e in ("cluster_id", "member_id", "revision")] == [
        before[e] for e in ("cluster_id", "member_id", "revision")
    ]
    assert "leased" in first.run(f"{CTL} lease timetolive {lease} --keys")
    first.run(f"{SHOP} --endpoints https://10.1.0.3:2379 put /shop/open yes")
    assert_archived(first)


def take_image(machine) -> None:
    units = "zetcd zetcd-archive"
    machine.run(
        f"systemctl kill -s STOP {units}; tar -C / -cSf image.tar {DISK}; systemctl kill -s CONT {units}"
    )


def test_the_machines_return_from_last_nights_images(site, machines):  # noqa: F811
    first, *_, last = machines
    for machine in machines[:2]:
        take_image(machine)
    last.run(f"{CTL} put later yes")
    index = raft_index(last)

    def knows_what_the_images_lack() -> bool:
        state = read_history_file(OSFileSystem(), str(last.path(WAL)))[1]
        return sum(each >= index for _, each in state.known_logs.acknowledged) == len(MEMBERS)

    wait_until(knows_what_the_images_lack, "two minutes have passed", 400)
    take_image(last)
    first.run(f"{CTL} put today yes")
    revision = header(first)["revision"]
    for machine in machines:
        machine.run("systemctl stop zetcd zetcd-archive")
    for machine in reversed(machines):
        machine.run(f"(cd /; rm -rf {DISK} run/zetcd); tar -C / -xf image.tar")
        machine.run("systemctl start --no-block zetcd zetcd-archive")
        printed(machine, "zetcd status", "voting member" if machine is not last else "Start each")

    plan = printed(first, "zetcd status", "lack writes")[0]
    stop, recover, start = printed(first, f"{plan} --keep {last.name}", "--survivor")
    assert "Error: this member is running" in first.type(recover)[1]
    for machine in machines:
        machine.run(stop)
    for machine in machines:
        print(machine.run(f"echo y | {recover}"))
    for machine in reversed(machines):
        machine.run(start)

    def voters() -> int:
        return first.type("zetcdctl member list")[1].count("false")

    wait_until(lambda: voters() == len(MEMBERS), "the others have rejoined", 180)
    site.assert_healthy()
    assert header(first)["revision"] > revision
    assert first.run(f"{CTL} get later --print-value-only") == "yes\n"
    assert first.run(f"{CTL} get today") == ""
    first.run(f"{SHOP} --endpoints https://10.1.0.2:2379 put /shop/open again")
    assert_archived(first)
    for machine in machines:
        assert "already been run" in machine.run(recover)
