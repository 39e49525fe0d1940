"""Runs every command in docs/users-and-roles.md, and checks the documented output."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from bench.peers.build import BuildUnavailable, build_program
from tests.certificates import Authority
from tests.environment import build_variables
from tests.integration.cluster import PATIENCE_SECONDS, Cluster, Node, wait_until

# Building etcdctl for the first time takes minutes.
pytestmark = [pytest.mark.integration, pytest.mark.timeout(2400)]

ROOT: Final = Path(__file__).parents[2]
_PARTS: Final = (ROOT / "docs" / "users-and-roles.md").read_text().split("\n## ")
_BY_TITLE: Final = {each.partition("\n")[0]: each for each in _PARTS}
# This chapter has no commands, only a setting and a sample of the log.
del _BY_TITLE["Audit log"]
#: "Limits" continues "Two teams", so it runs before the other chapters change those users.
CHAPTERS: Final = [_BY_TITLE.pop("Two teams"), _BY_TITLE.pop("Limits"), *_BY_TITLE.values()]
#: Matches the text to run: either a code block with a language tag, or an inline command in a sentence or table.
TYPED: Final = re.compile(
    r"^```(?P<language>\w+)\n(?P<block>.*?)^```$|`(?P<command>zetcdctl [^`]+)`",
    re.MULTILINE | re.DOTALL,
)
#: This command is skipped, because the rest of the page requires authentication.
LEFT_OUT: Final = "zetcdctl --user root auth disable"
#: The password to enter at every prompt. A new password is entered twice.
PASSWORD: Final = "change-me"


class Reader:
    """Simulates a reader who follows the page using a dedicated member."""

    def __init__(self, node: Node, directory: Path) -> None:
        """Run commands in ``directory``, which contains the files that the page assumes."""
        self.node = node
        self.directory = directory
        self.places = {
            "/etc/zetcd": str(directory),
            "https://db1:2379": f"https://127.0.0.1:{node.client_port}",
            "tcp://127.0.0.1:2382": node.endpoint,
            "tcp://db1:2382": node.endpoint,
        }
        self.environment = {
            **os.environ,
            "PATH": f"{directory}:{os.environ['PATH']}",
            **build_variables(),
        }
        self.config = node.config_path.read_text().replace('"http:', '"https:')
        self.tls = """
[client-transport-security]
cert-file = "/etc/zetcd/server.crt"
key-file = "/etc/zetcd/server.key"
"""

    def here(self, text: str) -> str:
        """Replace the page's example paths and addresses with those that the test uses."""
        for name, place in self.places.items():
            text = text.replace(name, place)
        return text

    def restart(self, settings: str = "") -> None:
        """Restart the member with ``settings``, preserving its TLS settings."""
        if self.node.is_running:
            assert self.node.stop() == 0
        if settings.startswith("["):
            self.tls, settings = settings, ""
        self.node.config_path.write_text(self.here(settings + self.config + self.tls))
        self.node.start()
        wait_until(self.is_serving, "the member serves")

    def is_serving(self) -> bool:
        """Return whether the member is ready, without logging in."""
        self.node.assert_running()
        status = self.node.status()
        return status is not None and status.state == "ready"

    def type(self, *commands: str, user: str = "") -> Iterator[tuple[int, str]]:
        """Run the commands in a single shell, and yield the exit code and combined output of each."""
        script = "".join(f"{{ {each}\n}} 2>&1; printf '\\x1e%s\\x1e' $?\n" for each in commands)
        done = subprocess.run(
            ["bash", "-c", self.here(script)],
            cwd=self.directory,
            env=self.environment | ({"ETCDCTL_USER": user} if user else {}),
            input=f"{PASSWORD}\n{PASSWORD}\n",
            capture_output=True,
            text=True,
            check=True,
            timeout=PATIENCE_SECONDS,
        )
        said = done.stdout.split("\x1e")
        return zip(map(int, said[1::2]), said[::2], strict=False)

    def follow(self, language: str, block: str) -> None:
        """Execute one code block from the page."""
        if language == "toml":
            self.restart(block)
        elif language == "python":
            (self.directory / "program.py").write_text(self.here(block))
            [(code, said)] = self.type(f"{sys.executable} program.py")
            assert code == 0, said
        else:
            assert language == "console"
            lines = re.findall(r"^\$ (.*)\n((?:(?!\$ ).*\n)*)", block, re.MULTILINE)
            found = self.type(*(command for command, _ in lines))
            for (command, expected), (code, said) in zip(lines, found, strict=True):
                # Only compare the end of the output, because it may start with password prompts.
                assert said.endswith(expected), f"{command}: {said}"
                assert (code != 0) == expected.startswith("Error: "), f"{command}: {said}"


def provide(directory: Path, endpoint: str) -> None:
    """Create the files and programs that the page refers to. ``endpoint`` is zetcdctl's default endpoint."""
    authority = Authority(directory / "authority")
    shutil.copy(authority.file, directory / "ca.crt")
    for name in ("server", "robot", "root"):
        issued = authority.issue(name, addresses=("127.0.0.1",))
        shutil.copy(issued.certificate, directory / f"{name}.crt")
        shutil.copy(issued.key, directory / f"{name}.key")
    key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
    form = serialization.PrivateFormat.PKCS8
    private = key.private_bytes(serialization.Encoding.PEM, form, serialization.NoEncryption())
    (directory / "issuer.key").write_bytes(private)
    public = serialization.PublicFormat.SubjectPublicKeyInfo
    (directory / "issuer.pem").write_bytes(
        key.public_key().public_bytes(serialization.Encoding.PEM, public)
    )
    for name, module in (("zetcd", "zetcd"), ("zetcdctl", "zetcd.commands.zetcdctl.main")):
        program = directory / name
        # Only set the variable in these wrappers, because etcdctl rejects it if the corresponding flag is also given.
        program.write_text(
            f'#!/bin/sh\nETCDCTL_ENDPOINTS={endpoint} exec {sys.executable} -m {module} "$@"\n'
        )
        program.chmod(0o755)


@pytest.fixture
def reader(tmp_path: Path) -> Iterator[Reader]:
    """Yield a simulated reader with a fresh member."""
    for program in ("curl", "jq"):
        if shutil.which(program) is None:
            pytest.skip(f"{program} is not installed")
    try:
        etcdctl = build_program("etcdctl")
    except BuildUnavailable as error:
        pytest.skip(str(error))
    cluster = Cluster(tmp_path / "cluster", size=1)
    provide(tmp_path, cluster.nodes[0].endpoint)
    (tmp_path / "etcdctl").symlink_to(etcdctl)
    reader = Reader(cluster.nodes[0], tmp_path)
    try:
        reader.restart()
        yield reader
    finally:
        cluster.kill_all()


def test_the_page_is_right(reader: Reader) -> None:
    typed = 0
    for chapter in CHAPTERS:
        for found in TYPED.finditer(chapter):
            if found["language"]:
                reader.follow(found["language"], found["block"])
            elif found["command"] != LEFT_OUT:
                [(code, said)] = reader.type(found["command"], user=f"root:{PASSWORD}")
                assert code == 0, f"{found['command']}: {said}"
            typed += 1
        if "auth-token = " in chapter:
            reader.restart()
    assert typed > 20
