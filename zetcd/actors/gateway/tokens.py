"""Creates the token provider specified by the ``auth-token`` setting."""

from __future__ import annotations

import secrets
import time

from zetcd.config import Config
from zetcd.config.auth_token import parse_auth_token
from zetcd.core.auth.tokens import NONCE_BYTES, Tokens
from zetcd.errors import ConfigError, Problem
from zetcd.gateway.auth.simple_tokens import SimpleTokens
from zetcd.runtime.files.background import poll_in_background


def tokens_of(config: Config, *, follows_files: bool = True) -> Tokens | None:
    """Return the token provider, or None if password logins are disabled.

    If ``follows_files`` is true, a background thread reloads the keys whenever the key files change.

    Raises:
        ConfigError: a key file is unreadable or invalid.
    """
    options = parse_auth_token(config.auth_token)
    if options is None:
        if not config.auth_token:
            return None
        return SimpleTokens(
            config.auth_token_ttl, _wall_seconds, lambda: secrets.token_bytes(NONCE_BYTES)
        )
    from zetcd.runtime.jwt_keys import JwtTokens  # noqa: PLC0415 - costs half a second to load

    try:
        tokens = JwtTokens(options, _wall_seconds)
    except (OSError, ValueError) as error:
        problem = Problem(
            "auth-token",
            config.auth_token,
            f"cannot be used: {error}",
            "fix or replace the key files",
        )
        raise ConfigError(problems=[problem]) from None
    if follows_files:
        poll_in_background(tokens.reload_if_changed)
    return tokens


def _wall_seconds() -> int:
    return int(time.time())
