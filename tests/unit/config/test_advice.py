"""Tests that the problems of hand-written files name their cause, and that the advice keeps what was meant."""

from __future__ import annotations

import re

import pytest

from zetcd.config import parse_config
from zetcd.config.warnings import config_warnings
from zetcd.errors import ConfigError

OWN = 'name = "m1"\nlisten-peer-urls = ["tcp://127.0.0.1:1"]\n'
TWO = "m1=tcp://127.0.0.1:1,m2=tcp://127.0.0.1:2"


def problems_of(text):
    with pytest.raises(ConfigError) as refusal:
        parse_config(text)
    return refusal.value.problems


@pytest.mark.parametrize(
    ("key", "written", "meant"),
    [
        ("initial-cluster", '["m1=tcp://127.0.0.1:1", "m2=tcp://127.0.0.1:2"]', TWO),
        ("initial-cluster", '{m1 = "tcp://127.0.0.1:1", m2 = "tcp://127.0.0.1:2"}', TWO),
        ("initial-cluster-token", "2027", "2027"),
        ("pre-vote", '"false"', False),
        ("pre-vote", "0", False),
        ("max-txn-ops", '"500"', 500),
        ("election-timeout", '"2000"', 2000),
        ("election-timeout", "2.5", 2500),
        ("heartbeat-interval", "0.2", 200),
    ],
)
def test_the_advice_for_a_wrong_type_keeps_the_value(key, written, meant):
    (problem,) = problems_of(f"{OWN}{key} = {written}")
    corrected = parse_config(OWN + re.fullmatch(r"did you mean (.*)\?", problem.mend)[1])
    assert getattr(corrected, key.replace("-", "_")) == meant


@pytest.mark.parametrize(
    ("text", "meant"),
    [
        ("heartbeat-interval = 1\nelection-timeout = 10", (1000, 10_000)),
        ("election-timeout = 5", (100, 5000)),
    ],
)
def test_timeouts_that_were_meant_as_seconds_are_blamed(text, meant):
    (problem,) = problems_of(text)
    assert text.startswith(problem.key)
    corrected = parse_config("\n".join(re.findall(r'[\w-]+ = "\w+"', problem.mend)))
    assert (corrected.heartbeat_interval, corrected.election_timeout) == meant


@pytest.mark.parametrize("name", ['""', "1", '"m1\u00a0"'])
@pytest.mark.parametrize("members", ["", TWO])
def test_only_the_name_is_blamed_for_a_bad_name(name, members):
    (problem,) = problems_of(f'name = {name}\ninitial-cluster = "{members}"')
    assert (problem.key, problem.value.isascii()) == ("name", True)


@pytest.mark.parametrize(
    ("line", "character"),
    [
        ('name\u00a0= "a"', "U+00A0"),
        ('name =\u00a0"a"', "U+00A0"),
        ('name = "a"\u200b', "U+200B"),
        ("name = \u201ca\u201d", "U+201C"),
        ('data\u2013dir = "a"', "U+2013"),
    ],
)
def test_a_pasted_character_is_named(line, character):
    (problem,) = problems_of(f"# \u2014\n{line}\n")
    assert character in problem.why
    assert "line 2" in problem.why


@pytest.mark.parametrize(
    ("line", "named"),
    [
        (f'initial-cluster = "{TWO},m2=tcp://127.0.0.1:3"', '"m2"'),
        ('initial-cluster-token = "a\u00a0"', "U+00A0"),
        ("election-timeout = 30\nheartbeat-interval = 5", '"30s"'),
    ],
)
def test_a_legal_slip_is_pointed_out(line, named):
    (warning,) = config_warnings(parse_config(OWN + line))
    assert line.startswith(f"{warning.key} =")
    assert named in str(warning)


def test_a_repeated_name_is_offered_as_the_cause_of_a_missing_one():
    (problem,) = problems_of(f'name = "m3"\ninitial-cluster = "{TWO},m2=tcp://127.0.0.1:3"')
    assert problem.mend.startswith('"m2"')


def test_a_pasted_code_fence_is_named():
    (problem,) = problems_of('```toml\nname = "a"\n```\n')
    assert "```" in problem.mend


@pytest.mark.parametrize("text", [r'"x\u001b[31m" = 1', r'initial-cluster = "x\u001b[31m"'])
def test_a_control_character_does_not_reach_the_terminal(text):
    with pytest.raises(ConfigError) as raised:
        parse_config(text)
    assert r"x\x1b[31m" in str(raised.value)
    assert "\x1b" not in str(raised.value)
