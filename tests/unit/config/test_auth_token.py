"""Tests for parsing `auth-token`. Any value that etcd rejects must prevent the member from starting."""

from __future__ import annotations

import pytest

from zetcd.config import parse_config
from zetcd.config.auth_token import JwtOptions, parse_auth_token
from zetcd.config.warnings import config_warnings
from zetcd.errors import ConfigError

KEYS = "priv-key=/a,pub-key=/b"


def test_simple_tokens_and_none_have_no_options() -> None:
    for text in ("simple", "simple,x=y", ""):
        assert parse_auth_token(text) is None


def test_options_of_web_tokens() -> None:
    assert parse_auth_token(f"jwt,sign-method=RS256,{KEYS}") == JwtOptions("RS256", "/a", "/b", 300)
    found = parse_auth_token("jwt,ttl=1h30m,sign-method=EdDSA,pub-key=/b,x=y=z")
    assert found == JwtOptions("EdDSA", "", "/b", 5400, ("x",))


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("plain", 'invalid auth options: unknown token type "plain"'),
        ("jwt", "invalid auth options: sign-method"),
        (f"jwt,{KEYS}", "invalid auth options: sign-method"),
        (f"jwt,sign-method=none,{KEYS}", "invalid auth options: sign-method"),
        (f"jwt,sign-method,{KEYS}", "invalid auth options: .* is missing a value"),
        (
            f"jwt,sign-method=RS256,{KEYS},pub-key=/c",
            "invalid auth options: .* is specified more than once",
        ),
        (f"jwt,sign-method=RS256,{KEYS},ttl=soon", "invalid auth options: ttl"),
        (f"jwt,sign-method=RS256,{KEYS},ttl=0", "invalid auth options: ttl"),
        ("jwt,sign-method=RS256", "missing key data"),
        ("jwt,sign-method=HS256,pub-key=/b", "missing key data"),
    ],
)
def test_what_is_wrong_is_named(text: str, reason: str) -> None:
    with pytest.raises(ConfigError, match=f"auth-token = .*auth: {reason}"):
        parse_config(f'auth-token = "{text}"')


def test_an_option_that_nobody_knows_is_warned_of() -> None:
    config = parse_config(f'auth-token = "jwt,sign-method=RS256,{KEYS},colour=red"')
    assert [each.value for each in config_warnings(config)] == ["colour"]
