"""Tests that `zetcd readdress` changes a configuration's addresses and nothing else."""

from __future__ import annotations

import pytest
from click.testing import CliRunner

from zetcd.commands.recovery.commands import readdress_command
from zetcd.config import load_config
from zetcd.errors import ExitCode
from zetcd.runtime.peers.own_address import lost_address

CONFIG = """\
# Written by hand.
name = "a"
data-dir = "{directory}/data"
listen-peer-urls = [
  "http://127.0.0.5:7380",  # the peers
]
listen-client-urls = ['http://127.0.0.5:7379', 'http://[::1]:7379']
join = ["http://127.0.0.50:7380"]

[raft]
founding-wait = 1  # kept
"""


@pytest.fixture
def config_file(tmp_path):
    (tmp_path / "config.toml").write_text(CONFIG.format(directory=tmp_path))
    return tmp_path / "config.toml"


def readdress(config_file, *addresses):
    arguments = [*addresses, "--dir", str(config_file.parent)]
    return CliRunner().invoke(readdress_command, arguments, catch_exceptions=False)


def test_only_the_addresses_change(config_file):
    before = config_file.read_text()
    for _ in range(2):
        assert readdress(config_file, "a=127.0.1.1", "b=http://127.0.1.2:8380").exit_code == 0
        config = load_config(config_file)
        assert config.initial_cluster == "a=http://127.0.1.1:7380,b=http://127.0.1.2:8380"
        assert config.listen_peer_urls == ("http://127.0.1.1:7380",)
        assert config.listen_client_urls == ("http://127.0.1.1:7379", "http://[::1]:7379")
        assert config.join == ("http://127.0.1.2:8380",)
        assert '"http://127.0.1.1:7380",  # the peers\n' in config_file.read_text()
        assert config_file.read_text().endswith("\n[raft]\nfounding-wait = 1  # kept\n")
        assert config_file.with_name("config.toml.before-readdress").read_text() == before


@pytest.mark.parametrize(
    "addresses",
    [
        "a",
        "a=",
        "a=ADDRESS",
        "a=0.0.0.0",
        "b=127.0.1.2",
        "a=127.0.1.1 b=127.0.1.1",
        "a=127.0.1.1 a=127.0.1.2",
        'a=x"y',
        "a=192.0.2.1",
        "a=http://127.0.1.1:8380",
        "a=https://127.0.1.1:7380",
    ],
)
def test_wrong_addresses_change_nothing(config_file, addresses):
    before = config_file.read_text()
    assert readdress(config_file, *addresses.split()).exit_code == ExitCode.USAGE
    assert config_file.read_text() == before


def test_an_address_of_another_machine_is_lost():
    assert lost_address(["http://127.0.0.1:2380", "http://name.invalid:2380"]) == ""
    assert lost_address(["http://127.0.0.1:2380", "http://192.0.2.1:2380"]) == "192.0.2.1"


def test_a_new_port_is_accepted_once_it_is_configured(config_file):
    config_file.write_text(config_file.read_text().replace("5:7380", "5:8380"))
    assert readdress(config_file, "a=http://127.0.1.1:8380").exit_code == 0
    assert load_config(config_file).listen_peer_urls == ("http://127.0.1.1:8380",)
