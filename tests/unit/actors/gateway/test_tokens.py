"""Tests how the configuration selects the type of authentication token."""

from __future__ import annotations

from pathlib import Path

import pytest

from zetcd.actors.gateway.tokens import tokens_of
from zetcd.config import Config
from zetcd.errors import ConfigError
from zetcd.gateway.auth.simple_tokens import SimpleTokens
from zetcd.runtime.jwt_keys import JwtTokens


def test_each_kind(tmp_path: Path) -> None:
    secret = tmp_path / "secret"
    secret.write_bytes(bytes(64))
    assert isinstance(tokens_of(Config()), SimpleTokens)
    assert tokens_of(Config(auth_token="")) is None
    jwt = f"jwt,sign-method=HS512,priv-key={secret}"
    assert isinstance(tokens_of(Config(auth_token=jwt)), JwtTokens)


def test_a_missing_file_of_keys_is_an_error_that_names_the_setting(tmp_path: Path) -> None:
    text = f"jwt,sign-method=HS256,priv-key={tmp_path}/none"
    with pytest.raises(ConfigError, match=r"auth-token = .* cannot be used: .*none"):
        tokens_of(Config(auth_token=text))
