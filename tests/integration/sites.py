"""Sets up members on the loopback interface with ``zetcd init`` and ``zetcd join``."""

from __future__ import annotations

import shlex
import signal
import subprocess
import sys
from contextlib import suppress

import pytest
from click.testing import CliRunner

from bench.systems.member import MemberProcess
from tests.integration.cluster import wait_until
from tests.ports import free_base_port
from zetcd.client import Client, ClientOptions
from zetcd.client.web import TlsOptions
from zetcd.commands.main import main
from zetcd.errors import ExitCode, ZetcdError
from zetcd.setup.host import Host
from zetcd.setup.units import archiver_script

ZETCD = (sys.executable, "-m", "zetcd")


class Site:
    """A set of members, each in a subdirectory of the working directory that is named after the member."""

    def __init__(self, directory):
        self.directory = directory
        self.ports = {name: free_base_port(4) for name in "abcd"}
        self.processes = {}

    def type(self, name, line, refusal=""):
        command, *rest = line.split()
        place = ["--name", name, "--address", "127.0.0.1", "--port", str(self.ports[name])]
        arguments = [command, "--dir", name, *(place if command in ("init", "join") else []), *rest]
        result = CliRunner().invoke(main, arguments, catch_exceptions=False)
        assert bool(result.exit_code) == bool(refusal), result.output
        assert refusal in result.output
        return result.output

    def start(self, name):
        self.processes[name] = MemberProcess([*ZETCD, "supervise", f"{name}/config.toml"])

        def answers():
            # On a busy machine, a new member can time out before it gets a response. Restart it, as its systemd unit
            # would.
            if self.processes[name].poll() == ExitCode.JOIN:
                self.processes[name] = MemberProcess(self.processes[name].args)
            with suppress(ZetcdError), self.client(name) as client:
                return client.health().writes == "work"

        wait_until(answers, f"{name} answers")

    def stop(self, name):
        self.processes.pop(name).end(signal.SIGTERM)

    def join(self, name, options=""):
        assert "Delete" not in self.type(name, f"join a/join.secret {options}")
        self.start(name)
        return self.type(name, f"join {name}/join.secret {options}")

    def client(self, name, identity="", timeout=30):
        identity = identity or f"{name}/root"
        ca_file = f"{identity.partition('/')[0]}/ca.crt"
        tls = TlsOptions(ca_file=ca_file, cert_file=f"{identity}.crt", key_file=f"{identity}.key")
        options = ClientOptions(tls=tls, timeout=timeout)
        return Client(f"https://127.0.0.1:{self.ports[name]}", options=options)

    def native_shop(self, name):
        endpoint = f"tcp://127.0.0.1:{self.ports[name] + 3}"
        return Client.from_directory(self.directory / "shop", endpoints=endpoint, timeout=30)

    def members(self):
        with self.client("a") as client:
            return client.health().members

    def archive(self, name):
        script = archiver_script(Host.of(self.directory / name)).removesuffix(")") + " --once)"
        subprocess.run(["sh", "-c", script.replace("exec zetcd", shlex.join(ZETCD))], check=True)


@pytest.fixture
def site(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "archive").mkdir()
    site = Site(tmp_path)
    try:
        site.type("a", "init --archive archive")
        (tmp_path / "a/recovery.secret").rename("recovery.secret")
        site.start("a")
        yield site
    finally:
        for name in list(site.processes):
            site.stop(name)
