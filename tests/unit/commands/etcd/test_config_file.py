"""Tests for reading etcd's YAML configuration files."""

from __future__ import annotations

import pytest

from tests.wording import mentions
from zetcd.commands.etcd.config_file import load_yaml, read_config_file
from zetcd.commands.etcd.settings import LauncherError, Settings

SAMPLE = """
name: 'default'
data-dir: /var/lib/etcd
snapshot-count: 10000
heartbeat-interval: 100
quota-backend-bytes: 0
listen-peer-urls: http://localhost:2380
listen-client-urls: http://localhost:2379,http://127.0.0.1:12379
grpc-keepalive-timeout: 20000000000
cors:
strict-reconfig-check: false
log-outputs: [stderr]
client-transport-security:
  cert-file: c.pem
  client-cert-auth: true
  auto-tls: false
  allowed-cn: [a, b]
peer-transport-security:
  cert-file: p.pem
  allowed-cn: [c]
socket-options: {reuse-port: true}
experimental-snapshot-catch-up-entries: 17
force-new-cluster: false
"""


def read(text: str) -> Settings:
    return read_config_file("etcd.yml", text)


def test_a_file_sets_flags() -> None:
    settings = read(SAMPLE)
    values = settings.values()
    assert values["listen-client-urls"] == ("http://127.0.0.1:12379", "http://localhost:2379")
    assert values["grpc-keepalive-timeout"] == pytest.approx(20)
    assert values["cert-file"] == "c.pem"
    assert values["client-cert-auth"] is True
    assert values["peer-cert-file"] == "p.pem"
    assert values["peer-cert-allowed-cn"] == ("c",)
    assert settings.given["client-cert-allowed-cn"] == ("a", "b")
    assert values["socket-reuse-port"] is True
    assert values["snapshot-catchup-entries"] == 17
    assert "cors" not in values
    assert settings.warnings == []


def test_what_etcd_takes_beyond_plain_yaml() -> None:
    text = "Name:\t2026-01-01  # a date\nSnapshot-Count: 1e4\nelection-timeout: 1000.0\nCORS:\t[a,\tb]\n"
    settings = read(text + "Peer-Transport-Security: {Cert-File: p.pem}\n---\nname: other\n")
    assert settings.values() == {
        "name": "2026-01-01",
        "snapshot-count": 10_000,
        "election-timeout": 1000,
        "cors": ("a", "b"),
        "peer-cert-file": "p.pem",
    }
    (warning,) = settings.warnings
    assert mentions(warning, "first YAML document", "etcd.yml")


def test_what_etcd_looks_for_on_the_command_line_only_is_ignored() -> None:
    """etcd's own sample file contains proxy settings for an API that has been removed."""
    settings = read("discovery-fallback: 'proxy'\nproxy: 'off'\nproxy-read-timeout: 0\n")
    assert settings.values() == {}
    assert [each.split('"')[1] for each in settings.warnings] == [
        "discovery-fallback", "proxy", "proxy-read-timeout",
    ]  # fmt: skip


def test_a_bare_off_is_the_choice_off() -> None:
    assert read("zetcd-console: off").given == {"zetcd-console": "off"}


def test_an_empty_file_sets_nothing() -> None:
    assert read("").values() == {}


def test_unknown_keys_are_warned_of() -> None:
    settings = read("nam: a\nclient-transport-security: {cert: x}\n")
    assert settings.values() == {}
    first, second = settings.warnings
    assert mentions(first, '"nam"', "etcd.yml")
    assert mentions(second, '"client-transport-security.cert"', "etcd.yml")


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("name: [", "error converting YAML to JSON: yaml: line 1: .*"),
        ("name: a\n\tdata-dir: b", "yaml: line 2: "),
        ("name: \x07", "error converting YAML to JSON: yaml: .*"),
        ("snapshot-count: 1.5", "cannot unmarshal number .*snapshot-count of type uint"),
        ("- name", "a single map of settings"),
        (
            "grpc-keepalive-timeout: 20s",
            "cannot unmarshal string .*keepalive-timeout of type time.D",
        ),
        ("name: 5", "cannot unmarshal number into Go struct field configYAML.name of type string"),
        ("snapshot-count: -1", "cannot unmarshal number -1 .* of type uint"),
        ("snapshot-count: true", "cannot unmarshal bool .* of type uint"),
        ("pre-vote: 1", "cannot unmarshal number .* of type bool"),
        ("peer-transport-security: a", "invalid peer-transport-security"),
        ("listen-peer-urls: a", "unexpected error setting up listen-peer-urls: URL scheme must be"),
    ],
)
def test_what_a_file_may_not_say(text: str, why: str) -> None:
    with pytest.raises(LauncherError, match=why):
        read(text)


@pytest.mark.parametrize(
    ("key", "text", "value"),
    [
        ("name", "12:30", "12:30"),
        ("name", "=", "="),
        ("name", "!secret n1", "n1"),
        ("name", "n", "n"),
        ("pre-vote", "n", False),
        ("pre-vote", "Y", True),
        ("snapshot-count", "0o17", 15),
        ("snapshot-count", "1.5e4", 15_000),
    ],
)
def test_scalars_that_go_and_pyyaml_read_differently(key, text, value):
    assert read(f"{key}: {text}").given == {key: value}


# --- YAML parsing ---------------------------------------------------------------------------------


def test_an_empty_text_has_no_content() -> None:
    assert load_yaml("") == (None, False)
    assert load_yaml("# a comment\n") == (None, False)


def test_tabs_may_separate_and_not_indent() -> None:
    assert load_yaml("a:\tb\t# comment\nc:\t[1,\t2]\n") == ({"a": "b", "c": [1, 2]}, False)
    with pytest.raises(ValueError, match="line 2: "):
        load_yaml("a:\n\tb: c\n")


def test_an_error_is_one_line() -> None:
    for text in ("a: *b", "a: [", "a: \x07", "a: !!python/object:os.system x"):
        with pytest.raises(ValueError, match=r"^[^\n]+$"):
            load_yaml(text)
