"""Tests for the warnings and advice about a member's settings."""

from __future__ import annotations

import pytest

from zetcd.config import ConfigError, config_from_table, parse_config
from zetcd.config.warnings import config_warnings, unreachable_url_warnings

ANYWHERE = "http://10.0.0.4:2380"


@pytest.mark.parametrize(
    ("table", "keys"),
    [
        ({}, []),
        ({"initial-advertise-peer-urls": [ANYWHERE]}, ["listen-peer-urls"]),
        ({"advertise-client-urls": ["http://n4:2379"]}, ["listen-client-urls"]),
        ({"initial-advertise-peer-urls": [ANYWHERE], "listen-peer-urls": [ANYWHERE]}, []),
        ({"advertise-native-client-urls": ["tcp://n4:2382"]}, ["listen-native-client-urls"]),
    ],
)
def test_what_others_are_told_must_be_listened_on(
    table: dict[str, object], keys: list[str]
) -> None:
    table = {"listen-client-urls": ["http://127.0.0.1:2379"], **table}
    found = list(unreachable_url_warnings(config_from_table(table)))
    assert [each.key for each in found] == keys
    assert all("://0.0.0.0:" in each.mend for each in found)


@pytest.mark.parametrize("path", ["~/data", "~ada/data", "$HOME/data", "a/${NAME}"])
@pytest.mark.parametrize(
    "key", ["data-dir", "wal-dir", "log-outputs", "audit.file", "native-key-file"]
)
def test_an_unexpanded_path_gets_one_warning_with_the_path_in_use(key, path, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (warning,) = config_warnings(parse_config(f'{key} = "{path}"'))
    assert warning.key == key
    assert str(tmp_path / path) in warning.why


@pytest.mark.parametrize(
    ("key", "value", "is_suspect"),
    [
        ("quota-backend-bytes", 8, True),
        ("quota-backend-bytes", 8192, True),
        ("raft.log-tail-bytes-max", 64, True),
        ("quota-backend-bytes", 0, False),
        ("quota-backend-bytes", -1, False),
        ("quota-backend-bytes", "1Mi", False),
        ("data-dir", "old~/share$", False),
    ],
)
def test_only_an_implausible_value_gets_a_warning(key, value, is_suspect):
    warnings = config_warnings(parse_config(f"{key} = {value!r}"))
    assert [each.key for each in warnings] == [key] * is_suspect


@pytest.mark.parametrize(
    ("key", "port"),
    [("listen-client-urls", 2379), ("listen-peer-urls", 2380), ("listen-native-client-urls", 2382)],
)
@pytest.mark.parametrize("urls", [[], ["127.0.0.1"]])
def test_advice_for_a_url_names_the_port_of_its_kind(key, port, urls):
    with pytest.raises(ConfigError) as raised:
        config_from_table({key: urls})
    (advice,) = (each.mend for each in raised.value.problems if each.key == key)
    assert f":{port}" in advice
