"""Parses the ``auth-token`` setting as etcd does, without any I/O. The setting selects the token type."""

from __future__ import annotations

from typing import Final, NamedTuple

from zetcd.config.rules import parse_time

#: The default token type. Its signing key is kept in the store.
SIMPLE: Final = "simple"
_JWT: Final = "jwt"
#: The supported JWT signing methods.
SIGN_METHODS: Final = (
    *("HS256", "HS384", "HS512", "RS256", "RS384", "RS512", "PS256", "PS384", "PS512"),
    *("ES256", "ES384", "ES512", "EdDSA"),
)
_OPTIONS: Final = ("sign-method", "priv-key", "pub-key", "ttl", "aud", "iss")
_TTL: Final = "5m"


class JwtOptions(NamedTuple):
    """The options that follow ``jwt`` in ``auth-token``."""

    sign_method: str
    #: Paths to the key files, or empty strings if not specified.
    priv_key: str
    pub_key: str
    ttl_seconds: float
    #: Unrecognized options. etcd logs a warning for these.
    unknown: tuple[str, ...] = ()
    #: The required values of a token's ``aud`` and ``iss`` claims. If empty, any value is accepted.
    audience: str = ""
    issuer: str = ""


def parse_auth_token(text: str) -> JwtOptions | None:
    """Return the JWT options, or None if ``text`` is empty or selects simple tokens.

    An empty value disables tokens.

    Raises:
        ValueError: the setting is invalid. The message contains etcd's error text and the reason.
    """
    kind, _, rest = text.partition(",")
    options = _options(rest) if rest else {}
    if kind in ("", SIMPLE):
        return None
    if kind != _JWT:
        raise _invalid(f'unknown token type "{kind}"')
    method = options.get("sign-method", "")
    if method not in SIGN_METHODS:
        raise _invalid(f'sign-method must be one of {", ".join(SIGN_METHODS)}, but got "{method}"')
    try:
        ttl_seconds = parse_time(options.get("ttl", _TTL))
    except ValueError as error:
        raise _invalid(f"ttl: {error}") from None
    if not ttl_seconds:
        raise _invalid("ttl must not be 0")
    keys = options.get("priv-key", ""), options.get("pub-key", "")
    if not any(keys) or (method.startswith("HS") and not keys[0]):
        raise ValueError("auth: missing key data")
    unknown = tuple(name for name in options if name not in _OPTIONS)
    return JwtOptions(
        sign_method=method,
        priv_key=keys[0],
        pub_key=keys[1],
        ttl_seconds=ttl_seconds,
        unknown=unknown,
        audience=options.get("aud", ""),
        issuer=options.get("iss", ""),
    )


def _options(text: str) -> dict[str, str]:
    found: dict[str, str] = {}
    for part in text.split(","):
        name, equals, value = part.partition("=")
        if not equals:
            raise _invalid(f'option "{part}" is missing a value')
        if name in found:
            raise _invalid(f'option "{name}" is specified more than once')
        found[name] = value
    return found


def _invalid(why: str) -> ValueError:
    return ValueError(f"auth: invalid auth options: {why}")
