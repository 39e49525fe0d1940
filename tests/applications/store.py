"""The cluster under the applications, and the commands with which an administrator works on it."""

import contextlib
import itertools
import os
import subprocess
import sys

from bench.peers.build import build_program
from bench.systems.member import MemberProcess
from tests.applications.balancer import Balancer
from tests.ports import free_ports
from tests.rig.node import Node
from tests.waiting import PATIENCE_SECONDS, wait_until
from zetcd.client import Client

_MODULES = {
    "zetcd": "zetcd",
    "zetcdctl": "zetcd.commands.zetcdctl.main",
    "zetcdutl": "zetcd.commands.zetcdutl.main",
}


class Store(contextlib.ExitStack):
    """A cluster of one member, `node`, which the events replace."""

    def __init__(self, directory, system):
        super().__init__()
        self.directory, self.system = directory, system
        self.environment = os.environ | dict(system.environment)
        self.balancer = self.enter_context(contextlib.closing(Balancer()))
        self._numbers = itertools.count()
        self.node, self.token = None, "production"
        #: The directory that an import has left behind.
        self.etcd_directory = None

    def found(self, system):
        """Start the first member. Each start is an election, so its term is above that of a new cluster."""
        self.node = self.new_node()
        self.node.system = system
        self.configure(self.node)
        self.node.start_serving()
        self.node.stop()
        self.node.start_serving()
        self.balancer.route(self.node)

    def new_name(self, stem):
        return f"{stem}{next(self._numbers)}"

    def new_node(self):
        name = self.new_name("node")
        node = Node(name, self.directory / name, free_ports(3))
        node.system, node.peer_scheme = self.system, "http"
        self.callback(node.close)
        return node

    def configure(self, node, extra=""):
        node.write_config(
            f"{node.name}={node.peer_url}", f'initial-cluster-token = "{self.token}"\n{extra}'
        )

    def founder_flags(self, node):
        """Return the flags that repeat a member's configuration in a restore."""
        return [
            *("--data-dir", node.data_dir, "--name", node.name),
            *("--initial-cluster", f"{node.name}={node.peer_url}"),
            *("--initial-advertise-peer-urls", node.peer_url),
            *("--initial-cluster-token", self.token),
        ]

    def move_data_aside(self):
        return self.node.data_dir.rename(self.node.directory / self.new_name("data."))

    def client(self, seconds=5.0):
        return Client(self.node.client_url, timeout=seconds)

    def program(self, name):
        return [sys.executable, "-m", _MODULES[name]] if name in _MODULES else [build_program(name)]

    def attempt(self, name, *arguments):
        """Run a command, note it in the file ``commands``, and return whether it succeeded."""
        with (self.directory / "commands").open("a", buffering=1) as log:
            print("$", name, *arguments, file=log)
            command = [*self.program(name), *map(str, arguments)]
            options = {
                "stdin": subprocess.DEVNULL,
                "stdout": log,
                "stderr": log,
                "timeout": 2 * PATIENCE_SECONDS,
            }
            return not subprocess.call(command, env=self.environment, **options)

    def run(self, name, *arguments):
        assert self.attempt(name, *arguments), (self.directory / "commands").read_text()[-2000:]

    def control(self, *arguments):
        self.run(
            "zetcdctl", "--endpoints", self.node.client_url, "--command-timeout=30s", *arguments
        )

    def beside(self, name, *arguments):
        """Start a ``zetcd`` command that keeps running."""
        command = [*self.program("zetcd"), *arguments]
        return self.enter_context(
            MemberProcess(command, self.directory / f"{name}.log", environment=self.environment)
        )

    def add_member(self):
        node = self.new_node()
        node.write_config(extra=f'join = ["{self.node.peer_url}"]')
        with self.client(PATIENCE_SECONDS) as client:
            added = client.member_add([node.peer_url], is_learner=True).member.id
        node.start()
        wait_until(
            lambda: self.node.attempt(lambda client: client.member_promote(added)),
            f"{node.name} votes",
        )
        wait_until(node.is_serving, f"{node.name} serves")
        return node
