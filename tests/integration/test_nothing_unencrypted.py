"""Checks that an encrypted member never stores a value, a password hash or the token key in plaintext."""

from __future__ import annotations

import base64
import contextlib
import os
import shutil
import subprocess
import sys
import threading
from functools import partial
from pathlib import Path

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, Node, wait_until
from tests.integration.stores import store_home
from tests.ports import free_ports
from zetcd.client import Client
from zetcd.common.keys.encryption import KEY_FILE_VARIABLE, key_name, read_keys
from zetcd.core.apply.auth_tables import AuthTables
from zetcd.errors import CannotEncrypt, ExitCode, ZetcdError
from zetcd.messages.kv import PutRequest
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.memory_directory import default_bases, memory_directories

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

VALUE, PASSWORD, HASH = b"recognisable-value", "recognisable-password", b"$2a$04$"


class Stage:
    """A set of members under one directory, whose files are continuously scanned for secrets."""

    def __init__(self, directory):
        self.members = directory / "members"
        self.key_file = directory / "disk.keys"
        self.key_file.write_bytes(base64.b64encode(b"o" * 32) + b"\n")
        self.secrets = [VALUE, PASSWORD.encode(), HASH]
        self.found = set()
        self.nodes = []
        self._has_ended = threading.Event()
        self._searcher = threading.Thread(target=self._search_until_the_end)
        self._searcher.start()

    def _search_until_the_end(self):
        while not self._has_ended.wait(0.1):
            self.search()

    def search(self):
        in_memory = [
            each
            for each, disk in memory_directories(default_bases())
            if disk.is_relative_to(self.members)
        ]
        for folder, _, names in (
            each for top in (self.members, *in_memory) for each in os.walk(top)
        ):
            for path in (Path(folder, name) for name in names):
                with contextlib.suppress(OSError):
                    content = path.read_bytes()
                    self.found.update((str(path), each) for each in self.secrets if each in content)

    def check(self, stage):
        self.search()
        assert not self.found, stage

    def node(self, name, *others, settings=None):
        node = Node(name, self.members / name, free_ports(3))
        if settings is None:
            settings = f'encryption-key-file = "{self.key_file}"'
        self.configure(node, others, settings)
        self.nodes.append(node)
        return node

    def configure(self, node, others, settings):
        cluster = ",".join(f"{each.name}={each.peer_url}" for each in (*others, node))
        rest = f'[wal]\nsegment-bytes = {3 << 20}\n[audit]\nfile = "{node.directory}/audit"'
        node.write_config(cluster, f'bcrypt-cost = 4\nlog-level = "debug"\n{settings}\n{rest}')

    def run(self, module, *arguments):
        command = [sys.executable, "-m", module, *map(str, arguments)]
        environment = {**os.environ, KEY_FILE_VARIABLE: str(self.key_file)}
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr

    def note_token_key(self, node):
        """Add a stopped member's token signing key to the secrets to scan for."""
        keys = read_keys(str(self.key_file))
        store = store_home(node.config)
        backend = LmdbBackend(store, map_bytes=0, readonly=True, has_writer=False, keys=keys)
        with contextlib.closing(backend), backend.read() as transaction:
            token_key = AuthTables(transaction).state().token_key
        assert token_key
        self.secrets = [*self.secrets, token_key]

    def end(self):
        self._has_ended.set()
        self._searcher.join()
        for node in self.nodes:
            if node.is_running:
                node.kill()


@pytest.fixture
def stage(tmp_path):
    stage = Stage(tmp_path)
    yield stage
    stage.end()


def root(node):
    return Client(node.endpoint, user="root", password=PASSWORD, timeout=PATIENCE_SECONDS)


def start(node):
    """Start a member, and wait until it serves the existing values and accepts a write."""

    def serves():
        node.assert_running()
        try:
            with root(node) as client:
                client.put(b"later", VALUE)
                return client.get(b"key0").kvs[0].value == VALUE
        except ZetcdError:
            return False

    node.start()
    wait_until(serves, f"{node.name} serves")


def join(stage, first, name):
    node = stage.node(name)
    settings = f'encryption-key-file = "{stage.key_file}"\ninitial-cluster-state = "existing"'
    stage.configure(node, [first], settings)
    with root(first) as client:
        client.member_add([node.peer_url])
    start(node)
    return node


def founding_flags(node):
    return (
        f"--name={node.name}",
        f"--data-dir={node.data_dir}",
        f"--initial-cluster={node.name}={node.peer_url}",
        f"--initial-advertise-peer-urls={node.peer_url}",
    )


def uses_key(node, name):
    facts = dict(node.actor("apply-0").facts)
    return (facts.get("encryption_key"), facts.get("encryption_percent")) == (name, "100")


def first_start(stage):
    node = stage.node("first")
    node.start_serving()
    with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
        client.call_many([PutRequest(b"key%d" % each, VALUE) for each in range(500)])
        client.user_add("root", PASSWORD)
        client.user_grant_role("root", "root")
        client.auth_enable()
    return node


def test_no_file_holds_a_secret_at_any_stage(stage, tmp_path):
    first = first_start(stage)
    first.kill()
    stage.note_token_key(first)
    stage.check("first start, kill -9")

    shutil.rmtree(first.config.store_dir())
    start(first)
    stage.check("rebuild")

    second = join(stage, first, "second")
    stage.check("join by the log")

    stage.key_file.write_bytes(base64.b64encode(b"n" * 32) + b"\n" + stage.key_file.read_bytes())
    keys = read_keys(str(stage.key_file))
    for node in (first, second):
        node.kill()
        start(node)
    for node in (first, second):
        wait_until(
            partial(uses_key, node, key_name(keys.preferred_key(keys.ids))), "the new key is used"
        )
    stage.check("key rotation")

    archive, snapshot = stage.members / "archive", tmp_path / "snapshot.db"
    archive.mkdir()
    stage.run("zetcd", "backup", "run", first.config_path, "--to", archive, "--once")
    second.kill()
    assert first.stop() == 0
    restored = stage.node("restored")
    stage.run("zetcd", "backup", "restore", "--from", archive, *founding_flags(restored))
    start(restored)
    assert restored.stop() == 0
    stage.note_token_key(restored)
    stage.check("archive, restore")

    stage.run("zetcd.commands.zetcdutl.program", "export", snapshot, f"--data-dir={first.data_dir}")
    # Files in etcd's format are not encrypted. Finding the secrets here also proves that the scan can detect them.
    assert VALUE in snapshot.read_bytes()
    assert HASH in snapshot.read_bytes()
    imported = stage.node("imported")
    stage.run("zetcd.commands.zetcdutl.program", "import", snapshot, *founding_flags(imported))
    start(imported)
    join(stage, imported, "third").kill()
    imported.kill()
    stage.note_token_key(imported)
    stage.check("import, join by a checkpoint")


def test_a_member_that_requires_encryption_refuses_what_it_cannot_encrypt(stage):
    required = "encryption-required = true\n"
    strict = stage.node("strict", settings=required)
    code, said = strict.run_refused()
    assert code == ExitCode.CONFIG
    assert "set encryption-key-file" in said

    forgotten = stage.node("forgotten", strict, settings="")
    with_keys = f'{required}encryption-key-file = "{stage.key_file}"'
    stage.configure(strict, [forgotten], with_keys)
    strict.start()
    forgotten.start_serving()
    wait_until(lambda: "writes are refused" in strict.log(), "the missing key is logged")
    with (
        Client(f"http://127.0.0.1:{strict.client_port}", timeout=5) as client,
        pytest.raises(CannotEncrypt, match="forgotten"),
    ):
        client.put(b"key0", VALUE)

    assert forgotten.stop() == 0
    stage.configure(forgotten, [strict], with_keys)
    forgotten.start_serving()
    with Client(strict.endpoint, timeout=PATIENCE_SECONDS) as client:
        client.put(b"key0", VALUE)
    stage.check("both have the key")
