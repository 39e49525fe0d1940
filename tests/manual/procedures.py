"""The procedures of docs/setup.md, typed on machines with a real systemd, and the restore that ends each sequence."""

from __future__ import annotations

import json
import re
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.integration.cluster import wait_until
from tests.manual import installation
from tests.manual.blocks import DOCS, chapters
from tests.manual.installation import CURRENT, ROOT
from tests.manual.machines import HOME, Machine
from tests.manual.systemd_machines import SystemdMachine

CHAPTERS = chapters((DOCS / "setup.md").read_text())
ADDRESSES = {"vault": "10.0.0.9", "node1": "10.0.0.1", "node2": "10.0.0.2", "node3": "10.0.0.3"}
SERVE_S3 = """
cat >serve.py <<END
from s3_server import S3Server
class Server(S3Server):
    def server_bind(self):
        self.socket.bind(("10.0.0.9", 9000))
Server().serve_forever()
END
setsid python3.15 serve.py >/dev/null 2>&1 &
"""
PROFILE = "set -a; . /etc/zetcd/root.env; . /etc/zetcd/archive.env; set +a\n"


def bucket(key: str) -> str:
    variables = "AWS_ENDPOINT_URL=http://10.0.0.9:9000 AWS_REGION=test"
    return f"export {variables} AWS_ACCESS_KEY_ID={key} AWS_SECRET_ACCESS_KEY=secret-{key}\n"


class Deployment:
    """A cluster, its archive and its applications. The vault keeps what outlives the cluster's machines."""

    def __init__(self, directory: Path, installed: Path, size: int) -> None:
        self.directory, self.installed = directory, installed
        self.names = [f"node{number + 1}" for number in range(size)]
        self.machines: dict[str, SystemdMachine] = {}
        #: The network disk, as the machines see it before they mount it at /mnt/disk.
        self.disk = f"/opt/zetcd/{directory.name}"
        (installed / directory.name).mkdir()
        self.url, self.is_moved, self.count = "", False, 0
        #: The acknowledged writes of each application.
        self.written: dict[str, dict[str, str]] = {}
        self.vault = Machine("vault", directory / "vault")

    @property
    def first(self) -> SystemdMachine:
        return self.machines[self.names[0]]

    def fresh(self, prefix: str) -> str:
        self.count += 1
        return f"{prefix}{self.count}"

    def boot(self, name: str, release: str = CURRENT) -> SystemdMachine:
        """Destroy the machine of that name, if there is one, and boot a new one."""
        if name in self.machines:
            self.machines.pop(name).power_off()
        disk = Path(tempfile.mkdtemp(dir=self.directory))
        machine = self.machines[name] = SystemdMachine(name, disk, self.installed)
        hosts = "".join(f"{address} {host}\n" for host, address in ADDRESSES.items())
        machine.path("/etc/hosts").write_text(f"127.0.0.1 localhost\n{hosts}")
        machine.plug_into(self.vault, ADDRESSES[name])
        # As on a real machine, later mounts must reach the services.
        machine.run(f"mount --make-rshared /; mkdir /mnt/disk; mount --bind {self.disk} /mnt/disk")
        installation.select(machine, release)
        return machine

    def new_folder(self, kind: str) -> str:
        name = self.fresh("archive")
        if kind == "bucket":
            return f"s3://backups/{name}"
        self.first.run(f"mkdir /mnt/disk/{name}")
        return f"/mnt/disk/{name}"

    def as_root(self, machine: Machine, script: str) -> str:
        """Run a command in a shell that has new credentials for the bucket."""
        return machine.run(bucket(self.fresh("key")) + script)

    def as_application(self, name: str, command: str) -> str:
        """Run zetcdctl with the credentials in the vault."""
        self.first.copy(self.vault.path(f"{HOME}/{name}"), f"/srv/{name}")
        endpoints = ",".join(f"https://{each}:2379" for each in self.machines)
        flags = f"--endpoints {endpoints} --cacert ca.crt --cert client.crt --key client.key"
        return self.first.run(f"cd /srv/{name}; zetcdctl {flags} --command-timeout 60s {command}")

    def write(self) -> None:
        name, value = list(self.written)[self.count % len(self.written)], self.fresh("value")
        self.as_application(name, f"put /{name}/{value} {value}")
        self.written[name][f"/{name}/{value}"] = value

    def findings(self, machine: Machine | None = None) -> set[str]:
        _, said = (machine or self.first).type("zetcdctl status -w json 2>/dev/null")
        return {each["code"] for each in json.loads(said)["findings"]}

    def settle(self) -> None:
        """Wait until all members vote and have caught up. Warnings about a busy machine do not matter."""

        def is_settled() -> bool:
            _, said = self.first.type("zetcdctl status -w json 2>/dev/null")
            states = [each["state"] for each in json.loads(said or "{}").get("members", ())]
            return states == ["ok"] * len(self.machines)

        wait_until(is_settled, "all members are well", 300)

    # --- beginnings ------------------------------------------------------------------------------------

    def init(self, kind: str, release: str = CURRENT) -> None:
        if not self.machines:
            self.boot(self.names[0], release)
        self.url = self.new_folder(kind)
        self.as_root(self.first, f"zetcd init --archive {self.url}")
        self.vault.copy(self.first.path("/etc/zetcd/recovery.secret"), f"{HOME}/recovery.secret")
        self.first.run("rm /etc/zetcd/recovery.secret")
        for name in self.names[1:]:
            self.join(name, release)
        self.grant()

    def join(self, name: str, release: str = CURRENT, flags: str = "") -> str:
        source = next(each for other, each in self.machines.items() if other != name)
        machine = self.boot(name, release)
        machine.copy(source.path("/etc/zetcd/join.secret"), f"{HOME}/join.secret")
        return machine.run(f"zetcd join join.secret {flags} && rm join.secret")

    def trial(self, kind: str, release: str) -> None:
        """Try zetcd, and clear up as the refusal of a second init advises, which leaves the units behind."""
        machine = self.boot(self.names[0], release)
        self.as_root(machine, f"zetcd init --archive {self.new_folder(kind)}")
        machine.run("systemctl stop zetcd zetcd-archive zetcd-renew.timer")
        machine.run("mv /etc/zetcd /etc/zetcd.trial; mv /var/lib/zetcd/data /var/lib/zetcd/trial")
        installation.select(machine, CURRENT)

    def removed_trial(self, kind: str) -> None:
        """Try zetcd, and remove it as the manual says."""
        machine = self.boot(self.names[0])
        self.as_root(machine, f"zetcd init --archive {self.new_folder(kind)}")
        machine.run(CHAPTERS["Remove an installation"][0].script)
        assert (
            machine.run(
                "find /etc /var/lib /run -maxdepth 4 -name 'zetcd*' -not -path '/run/systemd/*'"
            )
            == ""
        )

    # --- procedures ------------------------------------------------------------------------------------

    def grant(self, name: str = "") -> None:
        name = name or self.fresh("shop")
        self.first.run(f"rm -rf {name}; zetcd grant {name} --prefix /{name}/")
        self.vault.copy(self.first.path(f"{HOME}/{name}"), f"{HOME}/{name}")
        self.written.setdefault(name, {})

    def restart(self, name: str) -> None:
        self.machines[name].run(
            "systemctl stop zetcd zetcd-archive; systemctl start multi-user.target"
        )
        self.settle()

    def crash(self, name: str) -> None:
        self.machines[name].run("systemctl kill -s KILL zetcd zetcd-archive")
        self.machines[name].run("systemctl restart zetcd zetcd-archive")
        self.settle()

    def replace(self, name: str) -> None:
        self.machines.pop(name).power_off()
        other = next(iter(self.machines.values()))
        wait_until(lambda: "missing" in other.type("zetcdctl status")[1], f"{name} is missed", 120)
        self.join(name, flags=f"--replace {name}")

    def rotate_keys(self) -> None:
        for step in ("begin", "switch", "finish"):
            for machine in self.machines.values():
                is_adopted = (
                    step == "begin" and machine is not self.machines[next(iter(self.machines))]
                )
                if is_adopted:
                    leading = next(iter(self.machines.values()))
                    machine.copy(leading.path("/etc/zetcd/join.secret"), f"{HOME}/join.secret")
                machine.run(f"zetcd rotate {step} {'join.secret' if is_adopted else ''}")
                self.settle()
            for name in self.written if step == "begin" else ():
                self.grant(name)

    def rotate_credentials(self) -> None:
        for machine in self.machines.values():
            self.as_root(machine, "zetcd rotate archive-credentials")

    def move_archive(self, kind: str, *, copies: bool = False) -> None:
        old, self.url, self.is_moved = self.url, self.new_folder(kind), True
        if copies and old.startswith("/") and kind == "disk":
            self.first.run(f"cp -a {old}/. {self.url}")
        for machine in self.machines.values():
            self.as_root(machine, f"zetcd rotate archive --to {self.url}")

    def install(self, release: str) -> None:
        """Upgrade or roll back, one machine at a time. No unit or configuration may change."""
        for machine in self.machines.values():
            files = "cat /etc/systemd/system/zetcd*.{service,timer} /etc/zetcd/config.toml"
            before = machine.run(files)
            machine.run("systemctl stop zetcd zetcd-archive")
            installation.select(machine, release)
            machine.run("systemctl start zetcd zetcd-archive")
            self.settle()
            assert machine.run(files) == before

    def lose_mount(self, name: str) -> None:
        """Restart a machine's services without the archive's disk, and mount it later."""
        machine = self.machines[name]
        if not self.url.startswith("/") or "RequiresMountsFor" in machine.run(
            "systemctl cat zetcd-archive"
        ):
            return
        machine.run("systemctl stop zetcd zetcd-archive; umount /mnt/disk")
        machine.run(f"install -d -o zetcd {self.url}; systemctl start zetcd zetcd-archive")
        self.settle()
        self.write()
        log = "journalctl -u zetcd-archive -n 3 -o cat"
        wait_until(lambda: "to be mounted" in machine.run(log), "the archiver waits", 120)
        machine.run(f"rmdir {self.url}; mount --bind {self.disk} /mnt/disk")

    # --- the end ---------------------------------------------------------------------------------------

    def wait_for_archive(self, machine: Machine | None = None) -> None:
        (machine or self.first).run(
            f"{PROFILE}zetcd backup mark {self.url} {self.fresh('mark')} --wait 4m"
        )

    def lose_everything(self, *, rejoins: bool = False) -> None:
        """Destroy all machines, restore, and find every write with the credentials that its application had."""
        self.wait_for_archive()
        assert not [each for each in self.findings() if re.match("backup-(unrest|missing)", each)]
        while self.machines:
            self.machines.popitem()[1].power_off()
        machine = self.boot(self.names[0])
        machine.copy(self.vault.path(f"{HOME}/recovery.secret"), f"{HOME}/recovery.secret")
        restore = "zetcd init --restore recovery.secret"
        if self.is_moved:
            code, said = machine.type(bucket("restore") + restore)
            assert (code, "has been moved to" in said) == (7, True), said
            restore += f" --archive {self.url}"
        self.as_root(machine, f"{restore} && rm recovery.secret")
        for name, written in self.written.items():
            found = self.as_application(name, f"get --prefix /{name}/").split()
            assert dict(zip(found[::2], found[1::2], strict=True)) == written
        for name in self.names[1:] if rejoins else ():
            self.join(name)


@contextmanager
def installed(*, with_previous: bool = True) -> Iterator[Path]:
    """Yield an installation that any number of deployments can share."""
    with tempfile.TemporaryDirectory(prefix="zetcd-installation-") as name:
        Path(name).chmod(0o755)
        installation.build(Path(name), with_previous=with_previous)
        yield Path(name)


@contextmanager
def deployed(installation_directory: Path, size: int) -> Iterator[Deployment]:
    """Yield a deployment without any machines. If the block fails, print the machines' logs."""
    directory = Path(tempfile.mkdtemp(prefix="zetcd-sequence-"))
    site = Deployment(directory, installation_directory, size)
    try:
        site.vault.run("ip link add lan address 02:00:00:00:00:09 up type bridge")
        site.vault.run(f"ip addr add {ADDRESSES['vault']}/24 dev lan")
        site.vault.copy(ROOT / "tests/s3_server.py", f"{HOME}/s3_server.py")
        site.vault.run(SERVE_S3)
        yield site
    except Exception:
        for name, machine in site.machines.items():
            print(name, machine.type("journalctl -o cat | grep -v '\"info\"' | tail -25")[1])
        raise
    finally:
        for machine in (*site.machines.values(), site.vault):
            machine.power_off()
        for each in (directory, installation_directory / directory.name):
            shutil.rmtree(each, ignore_errors=True)
