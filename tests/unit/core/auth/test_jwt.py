"""Tests for validating the claims in JSON Web Tokens."""

from __future__ import annotations

import json

import pytest

from zetcd.config.auth_token import parse_auth_token
from zetcd.core.auth.jwt import check_claims, claims_for
from zetcd.errors import InvalidAuthToken
from zetcd.messages.auth import Caller

LENIENT = parse_auth_token("jwt,sign-method=HS256,priv-key=file")
STRICT = parse_auth_token("jwt,sign-method=HS256,priv-key=file,aud=prod,iss=https://id.example")


def claims(**more):
    return json.dumps({"username": "al", "revision": 7, **more}).encode()


@pytest.mark.parametrize("options", [LENIENT, STRICT])
def test_a_member_accepts_its_own_claims(options):
    assert check_claims(claims_for("al", 7, options, 100), options, 100) == (Caller("al", 7), 400)


def test_without_options_the_claims_are_those_of_etcd():
    assert json.loads(claims_for("al", 7, LENIENT, 100)).keys() == {"username", "revision", "exp"}


def test_one_of_several_audiences_is_enough():
    packed = claims(aud=["test", "prod"], iss="https://id.example")
    assert check_claims(packed, STRICT, 100)[0].user == "al"


@pytest.mark.parametrize(
    ("more", "reason"),
    [
        ({"iss": "https://id.example"}, "audience"),
        ({"iss": "https://id.example", "aud": "production"}, "audience"),
        ({"iss": "https://id.example", "aud": {"prod": 1}}, "audience"),
        ({"aud": "prod"}, "issuer"),
        ({"aud": "prod", "iss": ["https://id.example"]}, "issuer"),
    ],
)
def test_audience_and_issuer_count_only_if_the_options_name_them(more, reason):
    assert check_claims(claims(**more), LENIENT, 100)[0].user == "al"
    with pytest.raises(InvalidAuthToken, match=reason):
        check_claims(claims(**more), STRICT, 100)
