"""Tests that no default admits a caller whom the TLS sections are meant to keep out."""

from __future__ import annotations

import pytest

from zetcd.commands.etcd.running import configure
from zetcd.commands.standby.etcd_process import read_settings
from zetcd.config import config_from_table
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
    if (section, name) != (PEER, "client-cert-auth"):
        self_signed = config_from_table(table | {section: {"auto-tls": True, name: value}})
        assert bool(list(config_warnings(self_signed))) == (name == "client-cert-auth")


@pytest.mark.parametrize(("name", "value"), [("client-cert-auth", True), ("trusted-ca-file", "ca")])
def test_self_signed_peers_cannot_be_told_to_check_each_other(name, value):
    table, security = (
        {"listen-peer-urls": ["https://127.0.0.1:2380"]},
        {"auto-tls": True, name: value},
    )
    (problem,) = refused(table | {PEER: security})
    assert problem.key == f"{PEER}.{name}"
    assert f"--peer-{name}" in problem.mend
    # Many real files have auto-tls beside certificates, which take precedence, or beside URLs without TLS.
    config_from_table(table | {PEER: security | STRICT})
    config_from_table({"listen-peer-urls": ["http://127.0.0.1:2380"], PEER: security})
