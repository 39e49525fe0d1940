"""Tests that check which modules a member has imported by the time it forks its actors."""

from __future__ import annotations

import gc
import json
import subprocess
import sys

import pytest

from tests.ports import free_ports
from zetcd.commands.lean_start import collector_paused

_NEEDLESS = {"cryptography", "rich", "pygments", "tomlkit", "wsproto", "yaml", "zetcd.offline"}

#: A script that runs the real command and prints the imported modules just before the spawner is forked.
_REPORTING = """
import gc, json, os, sys
def report():
    if "zetcd.actors.raft_actor" in sys.modules:
        print(json.dumps([gc.isenabled(), sorted(sys.modules)]), flush=True)
        os._exit(0)
os.register_at_fork(before=report)
from zetcd.commands.main import main
main()
"""


def imported(tmp_path, *arguments):
    command = [sys.executable, "-c", _REPORTING, *arguments]
    is_collecting, modules = json.loads(subprocess.check_output(command, cwd=tmp_path))
    assert is_collecting
    return set(modules)


def urls(client_scheme="http"):
    client, peer, native = (f"127.0.0.1:{port}" for port in free_ports(3))
    return {
        "listen-client-urls": f"{client_scheme}://{client}",
        "advertise-client-urls": f"{client_scheme}://{client}",
        "listen-peer-urls": f"http://{peer}",
        "initial-advertise-peer-urls": f"http://{peer}",
        "listen-native-client-urls": f"tcp://{native}",
    }


def supervised(tmp_path, settings, more=""):
    lines = [f"{key} = {json.dumps([url])}\n" for key, url in settings.items()]
    (tmp_path / "config.toml").write_text("".join(lines) + more)
    return imported(tmp_path, "supervise", "config.toml")


@pytest.mark.slow
def test_a_plain_member_loads_no_needless_modules(tmp_path):
    assert not _NEEDLESS & supervised(tmp_path, urls())


@pytest.mark.slow
def test_nor_does_one_with_the_flags_of_etcd(tmp_path):
    settings = urls()
    settings["initial-cluster"] = f"default={settings['listen-peer-urls']}"
    flags = [f"--{key}={value}" for key, value in settings.items() if "native" not in key]
    assert not _NEEDLESS & imported(tmp_path, "etcd", *flags)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("scheme", "more"),
    [
        ("http", 'encryption-key-file = "keys"'),
        ("https", "[client-transport-security]\nauto-tls = true"),
    ],
)
def test_a_member_that_needs_cryptography_has_it_before_the_fork(tmp_path, scheme, more):
    (tmp_path / "keys").write_text("clear\n")
    modules = supervised(tmp_path, urls(scheme), more)
    assert {"cryptography.x509", "cryptography.hazmat.primitives.ciphers.aead"} <= modules


def test_the_collector_runs_again_after_a_failed_import():
    states = []

    def load():
        with collector_paused():
            with collector_paused():
                states.append(gc.isenabled())
            states.append(gc.isenabled())
            raise ImportError

    with pytest.raises(ImportError):
        load()
    gc.unfreeze()
    assert [*states, gc.isenabled()] == [False, False, True]
