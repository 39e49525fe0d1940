"""Tests that `zetcd readdress` refuses a clone of a running member, and lets a member move."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

from tests.integration.cluster import Cluster

pytestmark = pytest.mark.integration


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("original"), size=1) as cluster:
        yield cluster.nodes[0]


def copy_config(original, directory, name):
    """Configure a stopped member that has the original's recorded addresses."""
    text = original.config_path.read_text().replace(str(original.directory), str(directory))
    (directory / "config.toml").write_text(text.replace(original.name, name))
    return (directory / "config.toml").read_text()


def readdress(directory, *addresses, terminal=None):
    command = [sys.executable, "-m", "zetcd", "readdress", "--dir", directory, *addresses]
    streams = {"stdin": terminal or subprocess.DEVNULL, "stdout": terminal or subprocess.PIPE}
    return subprocess.run(command, **streams, stderr=subprocess.STDOUT, text=True, check=False)


def test_a_clone_of_a_running_member_is_refused(original, tmp_path):
    before = copy_config(original, tmp_path, original.name)
    done = readdress(tmp_path, "node0=127.0.1.1")
    assert (done.returncode, "node0 still answers at 127.0.0.1" in done.stdout) == (1, True)
    assert (tmp_path / "config.toml").read_text() == before


def test_a_member_moves_after_another_has_taken_its_address(original, tmp_path):
    copy_config(original, tmp_path, "other")
    assert readdress(tmp_path, "other=127.0.1.1", "node0=127.0.0.1").returncode == 0


def test_the_first_machine_of_a_move_is_warned_and_asked_only_on_a_terminal(original, tmp_path):
    before = copy_config(original, tmp_path, "other").replace("127.0.0.1", "127.0.0.2")
    before = before.replace("other=", f"node0={original.peer_url},other=")
    config_file, addresses = tmp_path / "config.toml", ("other=127.0.1.2", "node0=127.0.1.1")
    config_file.write_text(before)
    keyboard, terminal = os.openpty()
    with os.fdopen(keyboard), os.fdopen(terminal):
        os.write(keyboard, b"n\n")
        assert readdress(tmp_path, *addresses, terminal=terminal).returncode == 1
    assert config_file.read_text() == before
    done = readdress(tmp_path, *addresses)
    assert (done.returncode, "Warning" in done.stdout) == (0, True), done.stdout
    assert "127.0.1.2" in config_file.read_text()


def test_a_running_member_is_not_its_own_clone(original):
    before = original.config_path.read_text()
    done = readdress(original.directory, "node0=127.0.1.1")
    original.config_path.write_text(before)
    assert (done.returncode, "Warning" in done.stdout) == (0, False), done.stdout
