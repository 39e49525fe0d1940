"""Tests an encrypted native port, including commands, rejected clients and key rotation under load."""

from __future__ import annotations

import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, Node, wait_until
from tests.ports import free_ports
from zetcd.client import Client, ClientOptions
from zetcd.client.curve import CurveOptions
from zetcd.errors import NotConnected, PermissionDenied, UnknownOutcome, ZetcdError
from zetcd.messages.auth import PermissionType

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]


#: The clients whose keys the member accepts.
_KNOWN: Final = ("alice", "root")


class Encrypted:
    """A member with an encrypted native port, and its key files."""

    def __init__(self, directory: Path) -> None:
        self.keys = directory / "keys"
        self.keys.mkdir()
        self.make(self.keys, "node1", "alice", "bob", "root")
        #: The file of client keys that the member accepts, and the file of member keys that clients trust.
        self.clients, self.members = self.keys / "clients", self.keys / "members"
        self.clients.write_text("".join((self.keys / f"{each}.pub").read_text() for each in _KNOWN))
        self.members.write_text((self.keys / "node1.pub").read_text())
        self.node = Node("node1", directory / "node1", free_ports(3))
        self.node.write_config(
            extra=f'native-key-file = "{self.keys}/node1.key"\n'
            f'native-client-keys-file = "{self.clients}"\n'
        )

    def make(self, directory: Path, *names: str) -> None:
        command = [sys.executable, "-m", "zetcd", "keys", "--dir", str(directory), *names]
        subprocess.run(command, check=True, capture_output=True, timeout=PATIENCE_SECONDS)

    def client(self, name: str = "alice") -> Client:
        curve = CurveOptions(
            server_keys_file=str(self.members), key_file=str(self.keys / f"{name}.key")
        )
        return Client(self.node.endpoint, options=ClientOptions(curve=curve, timeout=30.0))

    def is_serving(self) -> bool:
        self.node.assert_running()
        try:
            with self.client() as client:
                client.get(b"health", timeout=2.0)
        except ZetcdError:
            return False
        return True

    def control(self, *arguments: str) -> tuple[int, str]:
        command = [
            sys.executable,
            "-m",
            "zetcd.commands.zetcdctl.main",
            f"--endpoints={self.node.endpoint}",
        ]
        done = subprocess.run(
            [*command, *arguments],
            cwd=self.keys,
            capture_output=True,
            check=False,
            text=True,
            timeout=PATIENCE_SECONDS,
        )
        return done.returncode, done.stdout + done.stderr


@pytest.fixture(scope="module")
def encrypted(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Encrypted]:
    encrypted = Encrypted(tmp_path_factory.mktemp("encrypted"))
    encrypted.node.start()
    try:
        wait_until(encrypted.is_serving, "the member serves")
        yield encrypted
    finally:
        encrypted.node.kill()


def test_zetcdctl_with_keys(encrypted: Encrypted) -> None:
    flags = ("--cacert=members", "--cert=alice.pub", "--key=alice.key")
    assert encrypted.control(*flags, "put", "k", "v") == (0, "OK\n")
    assert encrypted.control(*flags, "get", "k") == (0, "k\nv\n")


@pytest.mark.parametrize(
    ("flags", "told"),
    [
        (
            (),
            "the endpoint requires encryption: specify a file containing the members' public keys (cacert)",
        ),
        (("--cacert=members",), "with a known key"),
        (
            ("--cacert=members", "--key=bob.key"),
            "the member does not recognize the key in bob.key (the key option)",
        ),
        (
            ("--cacert=bob.pub", "--key=alice.key"),
            "the member's key does not match any key in bob.pub (cacert)",
        ),
        (("--cacert=members", "--key=none"), "key none: cannot be read: No such file"),
        (("--cacert=members", "--key=alice.pub"), "key alice.pub: contains only public keys"),
    ],
)
def test_zetcdctl_says_what_is_wrong_with_keys(
    encrypted: Encrypted, flags: tuple[str, ...], told: str
) -> None:
    code, said = encrypted.control("--command-timeout=1h", *flags, "get", "k")
    assert code != 0
    assert told in said


def test_a_key_says_who_a_client_is(encrypted: Encrypted) -> None:
    with encrypted.client("root") as root, encrypted.client() as alice:
        for name in _KNOWN:
            root.user_add(name, no_password=True)
        root.user_grant_role("root", "root")
        root.role_add("reader")
        root.role_grant_permission("reader", PermissionType.READ, b"k")
        root.user_grant_role("alice", "reader")
        root.auth_enable()
        try:
            alice.get(b"k")
            with pytest.raises(PermissionDenied):
                alice.put(b"k", b"v")
            with pytest.raises(PermissionDenied):
                alice.watch(b"other")
        finally:
            root.auth_disable()


class Writer:
    """A client that writes continuously and is not expected to get any errors."""

    def __init__(self, encrypted: Encrypted) -> None:
        self._client = encrypted.client()
        self.count = 0
        self.errors: list[ZetcdError] = []
        self._is_ending = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def _run(self) -> None:
        with self._client as client:
            while not self._is_ending.is_set() and not self.errors:
                try:
                    client.put(b"written", b"%d" % self.count)
                    self.count += 1
                except UnknownOutcome:
                    # The put was in flight when the member closed the session.
                    continue
                except ZetcdError as error:
                    self.errors.append(error)

    def goes_on(self) -> None:
        """Wait until more writes have succeeded."""
        seen = self.count
        wait_until(lambda: self.count > seen + 10 or bool(self.errors), "writes go on")
        assert self.errors == []

    def end(self) -> None:
        self._is_ending.set()
        self._thread.join()


def test_keys_change_while_a_client_writes(encrypted: Encrypted) -> None:
    keys, new = encrypted.keys, encrypted.keys / "new"
    new.mkdir()
    encrypted.make(new, "node1", "alice")
    writer = Writer(encrypted)
    try:
        writer.goes_on()
        # Distribute the new public keys first, and remove the old ones last.
        for name, known in (("node1", encrypted.members), ("alice", encrypted.clients)):
            with known.open("a") as file:
                file.write((new / f"{name}.pub").read_text())
        (new / "alice.key").replace(keys / "alice.key")
        gateway = encrypted.node.actor("gateway-0").pid
        (new / "node1.key").replace(keys / "node1.key")
        encrypted.node.wait_actor_back("gateway-0", gateway)
        writer.goes_on()
        encrypted.members.write_text((new / "node1.pub").read_text())
        encrypted.clients.write_text((new / "alice.pub").read_text())
        wait_until(encrypted.is_serving, "it serves with the new keys alone")
        writer.goes_on()
        # Removing a client's key takes effect immediately, even on an existing connection.
        encrypted.clients.write_text((keys / "bob.pub").read_text())
        wait_until(lambda: bool(writer.errors), "the writer is shut out")
        assert isinstance(writer.errors[0], NotConnected)
    finally:
        writer.end()
    log = encrypted.node.log()
    assert "this member's key has changed" in log
    assert "actor died" not in log
    for file in (*keys.glob("*.key"), *new.glob("*.key")):
        assert file.read_text().splitlines()[1].split()[1] not in log


def test_a_member_does_not_start_with_a_file_that_it_cannot_use(tmp_path: Path) -> None:
    encrypted = Encrypted(tmp_path)
    encrypted.clients.write_text("alice")
    code, said = encrypted.node.run_refused()
    assert code == 3
    assert "native-client-keys-file" in said
    assert "line 1 is not" in said
