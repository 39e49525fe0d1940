"""Tests for JSON web tokens: all of etcd's signing methods, invalid tokens and live key rotation."""

from __future__ import annotations

import base64
import json
from pathlib import Path
from typing import Any

import jwt
import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from tests.certificates import Authority, private_pem
from tests.doubles.backend import MemoryBackend
from zetcd.config.auth_token import SIGN_METHODS, parse_auth_token
from zetcd.core.apply.auth_tables import AuthTables
from zetcd.errors import InvalidAuthToken, TokensVerifyOnly
from zetcd.messages.auth import AuthState, Caller
from zetcd.runtime.jwt_keys import RECHECK_SECONDS, TOKEN_CHARS_MAX, JwtTokens, PrivateKey

NOW = 1_700_000_000
#: The claims for a user who has just logged in at auth revision 7, with the default TTL.
CLAIMS = {"username": "al", "revision": 7, "exp": NOW + 300}
SECRET = bytes(range(48, 112)) + b"\n"
RECORDS = AuthTables(MemoryBackend().read())

_RSA = rsa.generate_private_key(65537, 2048)
_KEYS: dict[str, PrivateKey] = {
    "RS": _RSA,
    "PS": _RSA,
    "ES256": ec.generate_private_key(ec.SECP256R1()),
    "ES384": ec.generate_private_key(ec.SECP384R1()),
    "ES512": ec.generate_private_key(ec.SECP521R1()),
    "Ed": ed25519.Ed25519PrivateKey.generate(),
}


def key_of(method: str) -> PrivateKey:
    return _KEYS.get(method) or _KEYS[method[:2]]


def public_pem(key: PrivateKey, *, is_old: bool = False) -> bytes:
    form = serialization.PublicFormat
    return key.public_key().public_bytes(
        serialization.Encoding.PEM, form.PKCS1 if is_old else form.SubjectPublicKeyInfo
    )


class Files:
    """Manages the key files and a simulated clock for a test."""

    def __init__(self, directory: Path) -> None:
        self.private, self.public = directory / "private", directory / "public"
        self.now = NOW
        self._made: list[JwtTokens] = []

    def write(self, method: str) -> None:
        is_secret = method.startswith("HS")
        self.private.write_bytes(SECRET if is_secret else private_pem(key_of(method)))
        self.public.write_bytes(b"" if is_secret else public_pem(key_of(method)))

    def tokens(
        self, method: str, *, with_private: bool = True, with_public: bool = True
    ) -> JwtTokens:
        text = f"jwt,sign-method={method}"
        text += f",priv-key={self.private}" if with_private else ""
        text += f",pub-key={self.public}" if with_public else ""
        options = parse_auth_token(text)
        assert options is not None
        self._made.append(JwtTokens(options, lambda: self.now))
        return self._made[-1]

    def replace(self, file: Path, content: bytes) -> None:
        """Replace a file atomically, as a key rotation tool would, and advance the clock by one second."""
        new = file.with_suffix(".new")
        new.write_bytes(content)
        new.replace(file)
        self.now += 1
        for tokens in self._made:
            tokens.reload_if_changed()


@pytest.fixture
def files(tmp_path: Path) -> Files:
    return Files(tmp_path)


def who(tokens: JwtTokens, text: str) -> Caller | None:
    proof = tokens.read(text, RECORDS)
    return None if proof is None else proof.caller


def segment(content: bytes) -> str:
    return base64.urlsafe_b64encode(content).rstrip(b"=").decode()


@pytest.mark.parametrize("method", SIGN_METHODS)
def test_other_programs_read_our_tokens_and_we_read_theirs(files: Files, method: str) -> None:
    files.write(method)
    tokens = files.tokens(method)
    is_secret = method.startswith("HS")
    ours = tokens.issue("al", AuthState(is_enabled=True, revision=7))
    key: Any = SECRET if is_secret else key_of(method).public_key()
    assert jwt.decode(ours, key, [method], {"verify_exp": False}) == CLAIMS
    assert who(tokens, ours) == Caller("al", 7)
    theirs = jwt.encode(CLAIMS, SECRET if is_secret else key_of(method), method)  # type: ignore[arg-type]
    assert who(tokens, theirs) == Caller("al", 7)


def test_a_secret_may_look_like_a_public_key(files: Files) -> None:
    """Go accepts any file as a secret. What matters is that the token cannot choose the signing method."""
    files.private.write_bytes(public_pem(_RSA))
    tokens = files.tokens("HS256", with_public=False)
    assert who(tokens, tokens.issue("al", AuthState(revision=7))) == Caller("al", 7)


def forged(files: Files) -> dict[str, str]:
    """Return invalid tokens, keyed by a description of the defect."""
    other = rsa.generate_private_key(65537, 2048)
    head, body = segment(b'{"alg":"HS256","typ":"JWT"}'), segment(json.dumps(CLAIMS).encode())
    signed = jwt.PyJWS().get_algorithm_by_name("HS256")
    by_public = segment(signed.sign(f"{head}.{body}".encode(), files.public.read_bytes()))
    good = jwt.encode(CLAIMS, _RSA, "RS256")
    return {
        "not signed": jwt.encode(CLAIMS, None, "none"),
        "method of another": jwt.encode(CLAIMS, _RSA, "RS384"),
        "public key as secret": f"{head}.{body}.{by_public}",
        "foreign key": jwt.encode(CLAIMS, other, "RS256"),
        "changed": good[:-6] + ("AAAAAA" if good[-6:] != "AAAAAA" else "BBBBBB"),
        "cut": good.rpartition(".")[0],
        "too long": jwt.encode({**CLAIMS, "x": "x" * TOKEN_CHARS_MAX}, _RSA, "RS256"),
    }


def test_what_somebody_else_has_made_proves_nothing(files: Files) -> None:
    files.write("RS256")
    tokens = files.tokens("RS256")
    for what, text in forged(files).items():
        with pytest.raises(InvalidAuthToken):
            pytest.fail(f"{what}: {tokens.read(text, RECORDS)}")


@pytest.mark.parametrize(
    "changed",
    [
        {"username": None},
        {"username": 5},
        {"username": ""},
        {"revision": None},
        {"revision": True},
        {"revision": "7"},
        {"revision": -1},
        {"revision": 7.5},
        {"revision": 2**64},
        {"revision": 1e400},
        {"exp": NOW},
        {"exp": "soon"},
        {"nbf": NOW + 1},
    ],
)
def test_claims_that_are_not_etcds_or_not_now_are_refused(
    files: Files, changed: dict[str, object]
) -> None:
    files.write("HS256")
    claims = {name: value for name, value in {**CLAIMS, **changed}.items() if value is not None}
    with pytest.raises(InvalidAuthToken):
        files.tokens("HS256").read(jwt.encode(claims, SECRET, "HS256"), RECORDS)


def test_claims_that_etcd_does_not_look_at_do_not_matter(files: Files) -> None:
    files.write("HS256")
    others = {"aud": "x", "iss": 5, "sub": 5, "jti": 5, "iat": NOW + 9_999, "nbf": NOW}
    claims = {**CLAIMS, **others, "exp": None, "revision": 7.0}
    text = jwt.api_jws.PyJWS().encode(json.dumps(claims).encode(), SECRET, "HS256")
    assert who(files.tokens("HS256"), text) == Caller("al", 7)


def test_a_token_is_looked_at_anew_before_it_ends_and_now_and_then(files: Files) -> None:
    files.write("HS256")
    tokens = files.tokens("HS256")
    text = jwt.encode(CLAIMS, SECRET, "HS256")
    proof = tokens.read(text, RECORDS)
    assert proof is not None
    assert proof.expires_at == NOW + RECHECK_SECONDS
    assert proof.renewal_seconds == 0
    files.now = NOW + 299
    proof = tokens.read(text, RECORDS)
    assert proof is not None
    assert proof.expires_at == NOW + 300


def test_with_a_public_key_alone_tokens_are_checked_and_not_made(files: Files) -> None:
    files.write("ES256")
    tokens = files.tokens("ES256", with_private=False)
    assert who(tokens, jwt.encode(CLAIMS, key_of("ES256"), "ES256")) == Caller("al", 7)
    with pytest.raises(TokensVerifyOnly):
        tokens.issue("al", AuthState())


@pytest.mark.slow
def test_a_pair_of_keys_is_replaced_without_a_refusal(files: Files) -> None:
    old, new = _RSA, rsa.generate_private_key(65537, 2048)
    files.write("RS256")
    tokens = files.tokens("RS256")
    before = tokens.issue("al", AuthState(revision=7))
    files.replace(
        files.public, public_pem(old, is_old=True) + b"# the next one\n" + public_pem(new)
    )
    assert who(tokens, before) == Caller("al", 7)
    files.replace(files.private, private_pem(new))
    after = tokens.issue("al", AuthState(revision=8))
    assert (who(tokens, before), who(tokens, after)) == (Caller("al", 7), Caller("al", 8))
    files.replace(files.public, public_pem(new))
    assert who(tokens, after) == Caller("al", 8)
    with pytest.raises(InvalidAuthToken):
        tokens.read(before, RECORDS)


@pytest.mark.slow
def test_files_that_do_not_fit_yet_leave_the_old_keys(files: Files) -> None:
    files.write("RS256")
    tokens = files.tokens("RS256")
    before = tokens.issue("al", AuthState(revision=7))
    new = rsa.generate_private_key(65537, 2048)
    files.replace(files.private, private_pem(new))
    assert who(tokens, before) == Caller("al", 7)
    files.replace(files.public, public_pem(new))
    assert who(tokens, tokens.issue("al", AuthState(revision=8))) == Caller("al", 8)


def test_a_certificate_serves_as_public_key(files: Files, tmp_path: Path) -> None:
    issued = Authority(tmp_path).issue("tokens")
    files.private.write_bytes(issued.key.read_bytes())
    files.public.write_bytes(issued.certificate.read_bytes())
    tokens = files.tokens("ES256")
    assert who(tokens, tokens.issue("al", AuthState(revision=7))) == Caller("al", 7)


def with_password(key: PrivateKey) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.BestAvailableEncryption(b"x"),
    )


@pytest.mark.parametrize(
    ("method", "private", "public", "reason"),
    [
        ("HS256", b"", b"", "missing key data"),
        ("RS256", b"", public_pem(_RSA), "priv-key"),
        ("RS256", private_pem(_RSA), b"", "missing key data"),
        ("RS256", private_pem(_KEYS["ES256"]), public_pem(_RSA), "wrong type of key"),
        ("RS256", private_pem(_RSA), public_pem(_KEYS["ES256"]), "wrong type of key"),
        (
            "ES384",
            private_pem(_KEYS["ES256"]),
            public_pem(_KEYS["ES256"]),
            "cannot be used with ES384",
        ),
        ("ES256", with_password(_KEYS["ES256"]), public_pem(_KEYS["ES256"]), "priv-key"),
        (
            "EdDSA",
            private_pem(_KEYS["Ed"]),
            public_pem(ed25519.Ed25519PrivateKey.generate()),
            "don't match",
        ),
    ],
)
def test_keys_that_cannot_be_used_are_refused_at_the_start(
    files: Files, method: str, private: bytes, public: bytes, reason: str
) -> None:
    files.private.write_bytes(private)
    files.public.write_bytes(public)
    with pytest.raises(ValueError, match=reason) as failure:
        files.tokens(method)
    assert "PRIVATE" not in str(failure.value)


@pytest.mark.slow
@settings(suppress_health_check=[HealthCheck.function_scoped_fixture], deadline=None)
@given(
    st.text(max_size=300)
    | st.tuples(st.binary(max_size=60), st.binary(max_size=60), st.binary(max_size=60)).map(
        lambda parts: ".".join(map(segment, parts))
    )
    | st.dictionaries(
        st.sampled_from(["alg", "typ", "kid", "crit", "b64", "x"]),
        st.none() | st.booleans() | st.integers() | st.sampled_from(["HS256", "none", "b64"]),
    ).map(lambda head: f"{segment(json.dumps(head).encode())}.e30.AAAA")
)
@example("." * 8_000)
@example(segment(b"[" * 3_000) + ".e30.AAAA")
@example(segment(b'{"alg":"HS256","x":' + b"[" * 3_000) + ".e30.AAAA")
@example(segment(b'{"alg":"HS256","x":' + b"9" * 5_000 + b"}") + ".e30.AAAA")
def test_whatever_a_client_sends_is_looked_at_without_harm(files: Files, text: str) -> None:
    files.write("HS256")
    with pytest.raises(InvalidAuthToken):
        files.tokens("HS256").read(text, RECORDS)


@pytest.mark.slow
@given(
    st.recursive(
        st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=9),
        lambda inner: (
            st.lists(inner, max_size=3)
            | st.dictionaries(st.sampled_from(["username", "revision", "exp", "nbf"]), inner)
        ),
    )
)
@settings(suppress_health_check=[HealthCheck.function_scoped_fixture], deadline=None)
def test_whatever_another_issuer_signs_is_looked_at_without_harm(
    files: Files, claims: object
) -> None:
    files.write("HS256")
    text = jwt.PyJWS().encode(json.dumps(claims).encode(), SECRET, "HS256")
    try:
        proof = files.tokens("HS256").read(text, RECORDS)
    except InvalidAuthToken:
        return
    assert proof is not None
    assert isinstance(claims, dict)
    assert proof.caller.user == claims["username"]
