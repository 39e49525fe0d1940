"""Fuzzes JSON web tokens.

Each input is tried as a whole token, and then as the header and as the claims of a token signed by a trusted issuer.
"""

from __future__ import annotations

import base64
import contextlib
import hmac
import tempfile
from functools import cache
from pathlib import Path

from zetcd.config.auth_token import parse_auth_token
from zetcd.errors import InvalidAuthToken
from zetcd.messages.codec import encode
from zetcd.runtime.jwt_keys import JwtTokens

SECRET = b"s" * 32
HEADER = b'{"alg":"HS256","typ":"JWT"}'
CLAIMS = b'{"username":"al","revision":7,"exp":2000,"nbf":1.5,"aud":["a","b"],"iss":"i"}'


@cache
def tokens():
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "secret").write_bytes(SECRET)
        options = parse_auth_token(f"jwt,sign-method=HS256,priv-key={directory}/secret,aud=a,iss=i")
        # The clock is fixed at 0, so the key file is never reloaded.
        return JwtTokens(options, lambda: 0)


def text(content):
    return base64.urlsafe_b64encode(content).rstrip(b"=")


def signed(header, claims, secret=SECRET):
    content = text(header) + b"." + text(claims)
    return content + b"." + text(hmac.digest(secret, content, "sha256"))


def samples():
    unusual = b'{"alg":"HS256","kid":"k","crit":["b64"],"b64":true,"jwk":{"kty":"oct"}}'
    return [HEADER, unusual, CLAIMS, CLAIMS.replace(b"1.5", b"0"), signed(HEADER, CLAIMS)]


def read(token):
    with contextlib.suppress(InvalidAuthToken):
        return tokens().read(token.decode("latin-1"), None)
    return None


def feed(data):
    assert read(signed(data, CLAIMS.replace(b"1.5", b"0"), b"another secret")) is None
    for token in (data, signed(data, CLAIMS), signed(HEADER, data)):
        tokens().signed_user(token.decode("latin-1"))
        if proof := read(token):
            # The caller must be encodable, because it is included in proposals.
            encode(proof.caller)
