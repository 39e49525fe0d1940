"""The manual's example machines, running systemd, and the cluster that ``zetcd init`` creates on them."""

from __future__ import annotations

import subprocess
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.manual.blocks import Block, page_chapters
from tests.manual.machines import HOME, Machine
from tests.manual.procedures import SERVE_S3
from tests.manual.systemd_machines import SystemdMachine
from tests.manual.terminal import MEMBERS, ROOT, type_block

_NODES = (*MEMBERS, "node4")
_ADDRESSES = {"vault": "10.0.0.9"} | {name: f"10.0.0.{name[-1]}" for name in _NODES}
(_INSTALL,) = page_chapters("setup.md")["Prepare the machines"]
#: Exports the credentials for the bucket, which is served by ``vault``.
BUCKET = """
export AWS_ENDPOINT_URL=http://10.0.0.9:9000 AWS_REGION=test AWS_ACCESS_KEY_ID=one AWS_SECRET_ACCESS_KEY=secret
"""
#: Preserves a shell's variables and working directory from one block to the next.
_IN_OPEN_SHELL = """
if [ -e /run/shell ]; then . /run/shell; fi
{script}
# `set -e` overlooks a failure on the left of &&.
code=$?
{{ export -p; echo "cd '$PWD'"; }} >/run/shell
exit $code
"""


class Site(dict[str, Machine]):
    """The machines, keyed by name. ``vault`` hosts the network bridge and the bucket, and is not a member."""

    def __init__(self, directory: Path, packages: Path) -> None:
        self.directory, self._packages = directory, packages
        self._installations: dict[str, Path] = {}

    def boot(self, name: str) -> None:
        """Boot an empty machine, destroying any existing machine with the same name."""
        if name in self:
            self.pop(name).power_off()
        disk = Path(tempfile.mkdtemp(dir=self.directory))
        installation = self._installations[name] = disk / "installation"
        installation.mkdir()
        machine = self[name] = SystemdMachine(name, disk, installation)
        hosts = "".join(f"{address} {host}\n" for host, address in _ADDRESSES.items())
        machine.path("/etc/hosts").write_text(f"127.0.0.1 localhost\n{hosts}")
        machine.copy(self._packages, "/srv/packages")
        pip = "[global]\nno-index = true\nfind-links = /srv/packages\n"
        machine.path("/etc/pip.conf").write_text(pip)
        if name != "vault":
            machine.plug_into(self["vault"], _ADDRESSES[name])
            return
        machine.run("ip link add lan address 02:00:00:00:00:09 up type bridge")
        machine.run(f"ip addr add {_ADDRESSES[name]}/24 dev lan")
        machine.copy(ROOT / "tests/s3_server.py", f"{HOME}/s3_server.py")
        machine.run(SERVE_S3)

    def install(self, block: Block = _INSTALL) -> None:
        """Install the wheel on the first machine as the manual describes, and copy the result to the others."""
        self["node1"].run(block.script)
        for name in self.keys() - {"node1"}:
            self._copy_installation("node1", name)

    def replace(self, name: str) -> None:
        """Destroy a machine, and boot a new one that has zetcd installed."""
        self.boot(name)
        self._copy_installation("vault", name)

    def _copy_installation(self, source: str, name: str) -> None:
        directories = self._installations[source], self._installations[name]
        subprocess.run(["cp", "--archive", "--link", "-T", *directories], check=True)
        self[name].run("ln -sf /opt/zetcd/bin/zetcd{,ctl,utl} /usr/local/bin/")

    def type(self, blocks: Iterable[Block]) -> None:
        """Run the blocks in each machine's open shell."""
        for block in blocks:
            type_block(self, block._replace(script=_IN_OPEN_SHELL.format(script=block.script)))

    def close_shells(self) -> None:
        """Discard the variables that earlier blocks have exported."""
        for machine in self.values():
            machine.path("/run/shell").unlink(missing_ok=True)

    def set_up(self, install: Block = _INSTALL) -> None:
        """Install the wheel that is on ``node1``, and create the three-member cluster."""
        self.install(install)
        self.type([Block("", BUCKET), *page_chapters("setup.md")["Start the cluster"]])
        self.close_shells()


@contextmanager
def booted_site(packages: Path) -> Iterator[Site]:
    """Yield a site with empty machines. ``packages`` is the directory that pip installs dependencies from."""
    with tempfile.TemporaryDirectory(prefix="zetcd-manual-", ignore_cleanup_errors=True) as folder:
        site = Site(Path(folder), packages)
        try:
            for name in _ADDRESSES:
                site.boot(name)
            yield site
        finally:
            for machine in site.values():
                machine.power_off()
