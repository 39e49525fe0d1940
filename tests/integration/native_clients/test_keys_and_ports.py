"""Checks that each client explains why it cannot open a session, and picks up rotated keys at runtime."""

from __future__ import annotations

import asyncio
import shutil

import pytest

from protocol.conformance.driver import Driver
from protocol.conformance.matrix import clients_here
from tests.integration.cluster import Cluster, wait_until
from zetcd.client import Client, ClientOptions
from zetcd.client.curve import CurveOptions
from zetcd.common.keys.curve import write_keys
from zetcd.errors import ZetcdError

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(900),
    pytest.mark.parametrize("language", clients_here()),
]
#: This exceeds the time that a test waits for a response, so none of the errors below can be a timeout.
TIMEOUT_MS = 600_000


def converse(command, *steps):
    """Start a driver, run each step (a command or a function), and return the responses to the commands."""

    async def run():
        driver, answers = await Driver.start(command), []
        try:
            for step in steps:
                if callable(step):
                    await asyncio.to_thread(step)
                else:
                    answers.append(await asyncio.wait_for(driver.tell(**step), 120))
        finally:
            await driver.stop()
        return answers

    return asyncio.run(run())


def error_of_a_put(command, endpoint, **files):
    opening = {"do": "open", "endpoints": [endpoint], "timeout_ms": TIMEOUT_MS, **files}
    error = converse(command, opening, {"do": "put", "key": "a", "value": "1"})[1]["error"]
    assert error["outcome"] == "none"
    return error["text"]


def serves(node, server_keys_file, key_file):
    curve = CurveOptions(server_keys_file=str(server_keys_file), key_file=str(key_file))
    try:
        with Client(node.endpoint, options=ClientOptions(curve=curve)) as client:
            client.get(b"health")
    except ZetcdError:
        node.assert_running()
        return False
    return True


@pytest.fixture(scope="module")
def keys(tmp_path_factory):
    folder = tmp_path_factory.mktemp("keys")
    for name in ("members", "alice", "stranger"):
        write_keys(folder, name)
    shutil.copy(folder / "alice.pub", folder / "clients.pub")
    return folder


@pytest.fixture(scope="module")
def encrypted(keys):
    """Yield a member that uses members.key and accepts the clients listed in clients.pub."""
    extra = (
        f'native-key-file = "{keys}/members.key"\nnative-client-keys-file = "{keys}/clients.pub"\n'
    )
    cluster = Cluster(keys, size=1, extra=extra)
    node = cluster.nodes[0]
    try:
        node.start()
        wait_until(lambda: serves(node, keys / "members.pub", keys / "alice.key"), "it serves")
        yield node
    finally:
        cluster.__exit__(None, None, None)


def test_the_other_ports_of_a_member_are_recognised(command, cluster):
    node = cluster.nodes[0]
    assert "may be the etcd API" in error_of_a_put(command, f"tcp://127.0.0.1:{node.client_port}")
    assert "for the other members" in error_of_a_put(command, node.peer_url)


def test_keys_that_do_not_fit_are_named(command, cluster, encrypted, keys):
    def error(endpoint, servers, own):
        files = {"server_keys_file": f"{keys}/{servers}.pub", "key_file": f"{keys}/{own}.key"}
        return error_of_a_put(command, endpoint, **files)

    assert "has no keys" in error_of_a_put(command, encrypted.endpoint)
    assert "does not encrypt" in error(cluster.endpoints[0], "members", "alice")
    assert "server keys" in error(encrypted.endpoint, "stranger", "alice")
    assert "does not know the key" in error(encrypted.endpoint, "members", "stranger")


def test_a_running_client_follows_a_change_of_both_keys(command, encrypted, keys, tmp_path):
    servers, own, new = tmp_path / "members.pub", tmp_path / "own.key", tmp_path / "new"
    shutil.copy(keys / "members.pub", servers)
    new.mkdir()
    for folder, name in ((new, "members"), (new, "own"), (tmp_path, "own")):
        write_keys(folder, name)
    alice = (keys / "alice.pub").read_text()
    (keys / "clients.pub").write_text(alice + (tmp_path / "own.pub").read_text())
    wait_until(lambda: serves(encrypted, servers, own), "the member knows the client")

    def change_keys():
        """Rotate the keys as described in docs/own-authority.md."""
        listed = (keys / "clients.pub").read_text()
        (keys / "clients.pub").write_text(listed + (new / "own.pub").read_text())
        wait_until(lambda: serves(encrypted, servers, new / "own.key"), "it knows the new client")
        for name in ("own.key", "own.pub"):
            shutil.copy(new / name, tmp_path)
        servers.write_text(servers.read_text() + (new / "members.pub").read_text())
        (keys / "clients.pub").write_text(alice + (new / "own.pub").read_text())
        for name in ("members.key", "members.pub"):
            shutil.copy(new / name, keys)
        wait_until(lambda: serves(encrypted, keys / "members.pub", own), "it has its new key")

    files = {"server_keys_file": str(servers), "key_file": str(own)}
    answers = converse(
        command,
        {"do": "open", "endpoints": [encrypted.endpoint], "timeout_ms": TIMEOUT_MS, **files},
        {"do": "watch", "key": "rotated"},
        change_keys,
        {"do": "get", "key": "rotated"},
        {"do": "put", "key": "rotated", "value": "1"},
        {"do": "events", "count": 1},
    )
    assert all("ok" in each for each in answers), answers
    assert answers[-1]["ok"]["events"][0]["revision"] == answers[-2]["ok"]["revision"]
