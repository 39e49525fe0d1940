"""Tests peer URLs with host names while DNS is unresponsive, slow or wrong, and after it recovers."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.integration.cluster import Cluster, Node, client_of, wait_until
from tests.integration.name_server import (
    NameServer,
    has_namespaces,
    in_network_of_its_own,
    run_apart,
)

pytestmark = pytest.mark.integration


@pytest.mark.skipif(not has_namespaces(), reason="it takes a network of its own (unshare, ip)")
def test_members_with_names_outlive_their_name_server(tmp_path: Path) -> None:
    done = run_apart(__name__, str(tmp_path))
    assert done.returncode == 0, done.stdout + done.stderr


class NamedCluster(Cluster):
    """A three-member cluster whose peer URLs use host names, each resolving to a different address."""

    def __init__(self, directory: Path, server: NameServer) -> None:
        super().__init__(directory)
        self.server = server
        for number, node in enumerate(self.nodes):
            self.place(node, f"127.0.0.{10 + number}")
            server.addresses[f"{node.name}.test"] = f"127.0.0.{10 + number}"

    def place(self, node: Node, address: str) -> None:
        """Configure a member to listen on the given address the next time it starts."""
        urls = {each: f"tcp://{each.name}.test:{each.peer_port}" for each in self.nodes}
        node.write_config(
            ",".join(f"{each.name}={url}" for each, url in urls.items()),
            f'initial-advertise-peer-urls = ["{urls[node]}"]\n',
        )
        text = node.config_path.read_text()
        node.config_path.write_text(
            text.replace(
                f'listen-peer-urls = ["{node.peer_url}"',
                f'listen-peer-urls = ["tcp://{address}:{node.peer_port}"',
            )
        )

    @contextmanager
    def undisturbed(self) -> Iterator[None]:
        """Assert that no election or actor restart occurs on the running members during the block."""
        before = self.leader_and_term(), [node.actors() for node in self.running]
        yield
        assert before == (self.leader_and_term(), [node.actors() for node in self.running])

    def write_for(self, seconds: float) -> None:
        """Write continuously and print the highest latency. No write should have to wait for a DNS lookup."""
        slowest, until = 0.0, time.monotonic() + seconds
        with client_of(self) as client:
            client.put(b"first", b"")
            while (now := time.monotonic()) < until:
                client.put(b"key", b"value")
                slowest = max(slowest, time.monotonic() - now)
        print(f"slowest write {slowest * 1000:.0f} ms")


def scenario(directory: Path) -> Callable[[NameServer], None]:
    def run(server: NameServer) -> None:
        with NamedCluster(directory, server) as cluster:
            leader = cluster.leader()
            away, other = cluster.followers()
            server.is_silent = True
            away.kill()
            with cluster.undisturbed():
                # A DNS lookup for the stopped member takes ten seconds.
                cluster.write_for(12)
            # The resolved addresses survive a restart of the actor that uses them.
            other.wait_actor_back("raft-0", other.kill_actor("raft-0"))

            server.is_silent, server.delay_seconds = False, 0.7
            with cluster.undisturbed():
                cluster.write_for(3)

            # From now on, the member's name resolves only to an IPv6 address.
            cluster.place(away, "[::1]")
            away.start()
            server.delay_seconds = 0.0
            server.addresses[f"{away.name}.test"] = "::1"
            began = time.monotonic()
            wait_until(away.is_serving, "a member is found at its new address")
            print(f"found after {time.monotonic() - began:.1f} s, with its start")

            right = dict(server.addresses)
            with cluster.undisturbed():
                server.addresses.update(dict.fromkeys(right, "127.0.0.99"))
                cluster.write_for(12)
                server.addresses.update(right)
            assert leader.is_running

    return run


if __name__ == "__main__":
    in_network_of_its_own(Path(sys.argv[1]), scenario(Path(sys.argv[1])))
