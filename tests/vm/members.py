"""Controls the two kinds of member on the virtual machine, and remembers the writes that each has acknowledged."""

import re

from tests.manual.blocks import DOCS
from tests.vm.disks import IMAGES
from tests.vm.machine import ADDRESS


class Member:
    """Subclasses provide the commands ``etcdctl`` and ``log``, and the ``url`` of the metrics."""

    def __init__(self, machine):
        self.machine = machine
        self._written = []

    def write(self):
        key = f"key/{len(self._written):03}"
        self.machine.run(f"{self.etcdctl} put {key} value-of-{key}")
        self._written += [key, f"value-of-{key}"]

    def assert_has_all_writes(self):
        """Wait until the member serves, and check its keys. Its warnings are read to detect crashes."""
        self.machine.wait_for(f"curl -sfm 10 {self.url}/health")
        self.machine.attempt(f"""{self.log} | grep -v '"level": *"info"'""")
        assert self.machine.run(f"{self.etcdctl} get --prefix key/").split() == self._written

    def metric(self, name):
        return float(self.machine.run(f"curl -s {self.url}/metrics | grep '^{name} '").split()[1])

    def budget_mib(self):
        return self.metric("zetcd_store_memory_budget_bytes") / 2**20

    def reused_store(self):
        """Return whether the apply actor last opened an existing store instead of rebuilding it."""
        return "true" in self.machine.run(f"{self.log} | grep -o 'is.trusted[^,]*' | tail -1")


class Installation(Member):
    """The member of `zetcd init`. It leaves the usual port to Compose."""

    etcdctl = "set -a; . /etc/zetcd/root.env; etcdctl"
    log = "journalctl --boot --unit zetcd --output cat"
    url = f"http://{ADDRESS}:3381"

    def init(self, release):
        self._install(release)
        return self.machine.run(
            f"zetcd init --archive /srv/archive --address {ADDRESS} --port 3379"
        )

    def start(self, release):
        self._install(release)
        self.machine.run("systemctl start zetcd; systemctl restart zetcd-archive")

    def stop(self):
        self.machine.run("systemctl stop zetcd")

    def kill(self):
        self.machine.run("systemctl kill --signal KILL zetcd; systemctl stop zetcd")

    def memory_bases(self):
        """Return the parent of each memory directory outside containers."""
        return self.machine.run(
            "find /run /dev/shm -maxdepth 2 -name 'zetcd-store-*' -printf '%h '"
        ).split()

    def _install(self, release):
        # A mount on top of the old one would propagate to /software and hide that release.
        self.machine.run(f"umount --lazy /opt/zetcd; mount --bind /software/{release} /opt/zetcd")


class Service(Member):
    """The member of a Compose file."""

    etcdctl = "etcdctl"
    #: `docker logs` stops at the zeros that a power cut leaves in this file.
    log = r"cat /var/lib/docker/containers/*/*-json.log | tr -d '\0\\'"
    url = "http://127.0.0.1:2379"

    def __init__(self, machine, file="deploy/compose/one-member.yaml"):
        super().__init__(machine)
        self._compose = f"docker compose -f {file}"

    def use(self, release):
        """Change the image of every Compose file."""
        self.machine.run(f"echo ZETCD_IMAGE={IMAGES[release]} | tee .env >deploy/compose/.env")

    def start(self, release):
        self.use(release)
        self.machine.run(f"{self._compose} up --detach")

    def stop(self):
        self.machine.run(f"{self._compose} stop")

    def kill(self):
        self.machine.run(f"{self._compose} kill")


def compose_commands(heading):
    """Return the blocks of commands under a heading of compose.md."""
    section = (DOCS / "compose.md").read_text().split(f"# {heading}\n")[1].partition("\n## ")[0]
    blocks = re.findall(r"(?ms)^ *```(\w*)\n(.*?)^ *```$", section)
    return [script for language, script in blocks if language != "yaml"]
