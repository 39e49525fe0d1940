"""Tests for sizes and times that are written with a unit."""

import re
from dataclasses import fields
from operator import attrgetter

import pytest

from tests.wording import mentions
from tools import settings
from zetcd.common.durations import parse_duration
from zetcd.common.units import seconds_in
from zetcd.config import Config, ConfigError, parse_config
from zetcd.config.auth_token import parse_auth_token
from zetcd.config.auto_compaction import parse_retention
from zetcd.config.rules import key_of, unit_of
from zetcd.config.tree import SECTIONS
from zetcd.operator.spec import bytes_of


@pytest.mark.parametrize(
    ("key", "text", "number"),
    [
        ("quota-backend-bytes", "8GiB", 8 << 30),
        *(("quota-backend-bytes", each, 8 << 30) for each in ("8Gi", "8gib", " 8\xa0GIB ")),
        *(("quota-backend-bytes", each, 8 * 10**9) for each in ("8GB", "8gb", "8G")),
        ("max-request-bytes", "4096 B", 4096),
        ("max-request-bytes", "2.5 MiB", 5 << 19),
        ("snapshot.send-bytes-per-second", "16MiB", 16 << 20),
        ("election-timeout", "1.1s", 1100),
        ("auth-token-ttl", "7d", 604_800),
        ("self-signed-cert-validity", "730d", 2),
        ("grpc-keepalive-interval", "1d", 86_400.0),
        ("compaction-sleep-interval", "500us", 0.0005),
        ("raft.founding-wait", "1m", 60.0),
        ("supervisor.drain-seconds", "1500ms", 1.5),
    ],
)
def test_a_unit_is_converted_and_written_back_without_loss(key, text, number):
    config = parse_config(f'{key} = "{text}"')
    found = attrgetter(key.replace("-", "_"))(config)
    assert (found, type(found)) == (number, type(number))
    assert parse_config(config.to_toml()) == config


@pytest.mark.parametrize(
    ("key", "text", "words"),
    [
        ("quota-backend-bytes", "8g", ["bytes", "GiB"]),
        ("quota-backend-bytes", "1,5GB", ["bytes", "GiB"]),
        ("quota-backend-bytes", "5m", ["bytes", "GiB"]),
        ("quota-backend-bytes", "5s", ["bytes", "GiB"]),
        ("quota-backend-bytes", "9" * 400 + "GiB", ["bytes", "GiB"]),
        ("max-request-bytes", "1GiB", ["1GiB", "33554432"]),
        ("heartbeat-interval", "1500us", ["integer", "1.5", "milliseconds"]),
        ("heartbeat-interval", "1MiB", ["milliseconds", "500ms"]),
        ("heartbeat-interval", "9" * 400 + "s", ["integer", "milliseconds"]),
        ("supervisor.drain-seconds", "5", ["seconds", "30s"]),
        ("snapshot-count", "1KiB", ["integer"]),
    ],
    ids=lambda each: str(each)[:24],
)
def test_a_wrong_unit_or_amount_is_rejected(key, text, words):
    with pytest.raises(ConfigError) as raised:
        parse_config(f'{key} = "{text}"')
    assert mentions(str(raised.value), key, *words)


@pytest.mark.parametrize(("text", "shown"), [("2m", '"2m" (120000)'), ("2x", '"2x"')])
def test_a_rejected_value_is_reported_once_and_as_written(text, shown):
    with pytest.raises(ConfigError) as raised:
        parse_config(f'heartbeat-interval = "1s"\nelection-timeout = "{text}"')
    assert [e.value for e in raised.value.problems if e.key == "election-timeout"] == [shown]


def test_durations_inside_string_settings_take_days():
    assert parse_retention("periodic", "7d") == 604_800
    assert parse_auth_token("jwt,sign-method=HS256,priv-key=key,ttl=1d").ttl_seconds == 86_400


def test_every_number_that_the_reference_gives_a_unit_takes_units():
    rows = r"^\| `([\w-]+)` \| `[\d.]+`.*[ (]in (bytes|seconds|milliseconds|years)\b"
    described = set(re.findall(rows, settings.text(), re.MULTILINE))
    declared = (each for kind in (Config, *SECTIONS.values()) for each in fields(kind))
    units = {(key_of(each.name), unit_of(each)) for each in declared if "rule" in each.metadata}
    assert described
    assert not described - units


def test_the_operator_reads_quantities_as_the_api_server_writes_them():
    sizes = {"48Gi": 48 << 30, "1.5G": 15 * 10**8, "500k": 500_000, "4096": 4096, "": 0, "8x": 0}
    assert {each: bytes_of(each) for each in sizes} == sizes
    assert bytes_of("2254857830400m") == bytes_of("2.1Gi") == 21 * 2**30 // 10


@pytest.mark.parametrize(
    "text", ["0", ".5s", "5.s", "1h2m3.5s", "7us", "7µs", "7μs", f"{10**18}ns"]
)
def test_every_duration_of_go_is_also_one_of_ours(text):
    assert seconds_in(text) == parse_duration(text)
