"""Tests that no default admits a caller whom the TLS sections are meant to keep out."""

from __future__ import annotations

from pathlib import Path

import pytest

from zetcd.commands.etcd.running import configure
from zetcd.commands.standby.etcd_process import read_settings
from zetcd.config import config_from_table, load_config
from zetcd.config.warnings import config_warnings
from zetcd.errors import ConfigError

CLIENT, PEER = "client-transport-security", "peer-transport-security"
OWN = {"cert-file": "a.crt", "key-file": "a.key"}
STRICT = OWN | {"trusted-ca-file": "ca.crt"}
SIDES = [(CLIENT, "listen-client-urls", 2379), (PEER, "listen-peer-urls", 2380)]
GUARDED = {"listen-client-urls": ["https://127.0.0.1:2379"], CLIENT: STRICT}


def refused(table):
    with pytest.raises(ConfigError) as raised:
        config_from_table(table)
    return raised.value.problems


def test_the_deployed_file_keeps_the_native_port_closed(tmp_path):
    text = (Path(__file__).parents[3] / "deploy/config.toml").read_text()
    (tmp_path / "file").write_text(text.replace("NODE", "node1").replace("/var/lib", str(tmp_path)))
    assert load_config(tmp_path / "file").gateway.native_processes == 0


@pytest.mark.parametrize(
    ("more", "processes"),
    [
        ({}, 0),
        ({"gateway": {"etcd-processes": 2}}, 0),
        ({"listen-native-client-urls": ["tcp://127.0.0.1:2382"]}, 1),
        ({"native-key-file": "members.key"}, 1),
        ({"gateway": {"native-processes": 1}}, 1),
        ({"gateway": {"etcd-processes": 0}}, 1),
        ({CLIENT: OWN}, 1),
    ],
)
def test_the_native_port_bypasses_certificates_only_on_request(more, processes):
    assert config_from_table(GUARDED | more).gateway.native_processes == processes


@pytest.mark.parametrize(("section", "key", "port"), SIDES)
def test_a_default_url_is_refused_beside_required_certificates(section, key, port):
    (problem,) = refused({section: STRICT})
    assert problem.key == key
    assert f'{key} = ["https://127.0.0.1:{port}"]' in problem.mend
    for url in (f"https://127.0.0.1:{port}", problem.value.strip('"')):
        assert getattr(config_from_table({section: STRICT, key: [url]}), key.replace("-", "_"))


@pytest.mark.parametrize(("prefix", "side"), [("--", "client"), ("--peer-", "peer")])
def test_etcds_default_url_is_refused_too(prefix, side, tmp_path):
    flags = [f"--data-dir={tmp_path}", *(f"{prefix}{key}={path}" for key, path in STRICT.items())]
    with pytest.raises(ConfigError) as raised:
        configure(read_settings(flags, {}, str), {})
    (problem,) = raised.value.problems
    assert problem.key == f"listen-{side}-urls"
    flags += [f"--{problem.key}={problem.value[1:-1]}", "--advertise-client-urls=http://a:1"]
    assert configure(read_settings(flags, {}, str), {}).cors == ()


@pytest.mark.parametrize(("section", "key", "port"), SIDES)
@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("client-cert-auth", True),
        ("allowed-cn", ["a"]),
        ("allowed-hostname", ["a"]),
        ("client-crl-file", "crl"),
    ],
)
def test_a_check_of_certificates_needs_an_authority(section, key, port, name, value):
    table = {key: [f"https://127.0.0.1:{port}"]}
    (problem,) = refused(table | {section: OWN | {name: value}})
    assert problem.key == f"{section}.{name}"
    assert "trusted-ca-file = " in problem.mend
    config_from_table(table | {section: STRICT | {name: value}})
    config_from_table({key: [f"http://127.0.0.1:{port}"], section: {name: value}})
    self_signed = config_from_table(table | {section: {"auto-tls": True, name: value}})
    assert bool(list(config_warnings(self_signed))) == (name == "client-cert-auth")
