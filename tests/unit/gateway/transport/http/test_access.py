"""Tests for host, origin and certificate checks (CVE-2018-1098, CVE-2018-1099, CVE-2018-16886)."""

from __future__ import annotations

import pytest

from tests.unit.gateway.transport.http.browser import Browser, request_of
from zetcd.gateway.transport.http import HttpOptions, Request
from zetcd.gateway.transport.http.access import host_of, is_host_allowed

CORS_NAMES = {
    "access-control-allow-origin",
    "access-control-allow-methods",
    "access-control-allow-headers",
}


@pytest.mark.parametrize(
    ("header", "host"),
    [("a", "a"), ("a:2379", "a"), ("[::1]:2379", "::1"), ("[::1]", "::1"), ("::1", "::1")],
)
def test_host_is_without_port(header: str, host: str) -> None:
    assert host_of(Request("GET", "/", (), (("host", header),))) == host


def test_with_tls_every_host_will_do() -> None:
    options = HttpOptions(host_whitelist=("b",))
    assert is_host_allowed("a", options, is_secure=True)
    assert not is_host_allowed("a", options, is_secure=False)
    assert is_host_allowed("b", options, is_secure=False)


@pytest.mark.parametrize("target", ["/health", "/v3/kv/range", "/nowhere"])
def test_a_host_that_is_not_listed_is_told_so(target: str) -> None:
    browser = Browser(host_whitelist=("good.example",))
    assert browser.say(f"GET {target} HTTP/1.1\r\nHost: evil.example:2379\r\n\r\n") == []
    status, headers, body = browser.answer()
    assert status == 421
    assert b"evil.example" in body
    assert b"host-whitelist" in body
    assert headers["content-type"] == "text/plain; charset=utf-8"
    browser.get("/health", {"Host": "good.example:1"})


@pytest.mark.parametrize(
    "headers",
    [
        {"Origin": "http://page.example", "Content-Type": "text/plain"},
        {"Origin": "null", "Content-Type": "application/x-www-form-urlencoded"},
        {
            "Origin": "http://localhost:8000",
            "Host": "localhost:2379",
            "Sec-Fetch-Site": "same-site",
        },
        {"Origin": "http://a.example", "Host": "a.example", "Sec-Fetch-Site": "same-origin"},
    ],
)
@pytest.mark.parametrize("path", ["/v3/kv/put", "/v3beta/kv/put", "/v3/watch"])
def test_no_other_origin_by_default(path: str, headers: dict[str, str]) -> None:
    browser = Browser()
    assert browser.say(request_of("POST", path, '{"key":"YQ=="}', headers)) == []
    status, found, body = browser.answer()
    assert status == 403
    assert b"cors = [" in body
    assert not CORS_NAMES & found.keys()


def test_a_star_allows_every_origin() -> None:
    browser = Browser(cors=("*",))
    call = browser.call("/v3/kv/range", headers={"Origin": "http://page.example"})
    browser.transport.respond_unary(call.token, b"")
    browser.listen()
    _, headers, _ = browser.answer()
    assert headers["access-control-allow-origin"] == "*"
    assert headers.keys() >= CORS_NAMES


def test_pages_of_other_origins_get_no_headers_and_no_calls() -> None:
    browser = Browser(cors=("http://good.example",))
    good = browser.call("/v3/kv/range", headers={"Origin": "http://good.example"})
    browser.transport.respond_unary(good.token, b"")
    browser.listen()
    assert browser.answer()[1]["access-control-allow-origin"] == "http://good.example"

    evil = {"Origin": "http://evil.example"}
    assert (
        browser.say("OPTIONS /v3/kv/put HTTP/1.1\r\nHost: a\r\nOrigin: http://evil.example\r\n\r\n")
        == []
    )
    status, headers, _ = browser.answer()
    assert status == 200
    assert not CORS_NAMES & headers.keys()

    asked = browser.get("/health", evil)
    assert asked.request.path == "/health"
    browser = Browser(cors=("http://good.example",))
    body = '{"key":"YQ=="}'
    assert (
        browser.say(
            f"POST /v3/kv/put HTTP/1.1\r\nHost: a\r\nOrigin: http://evil.example\r\n"
            f"Content-Length: {len(body)}\r\n\r\n{body}"
        )
        == []
    )
    status, headers, answer = browser.answer()
    assert status == 403
    assert b'"code":7' in answer
    assert not CORS_NAMES & headers.keys()


@pytest.mark.parametrize(
    ("host", "origin", "is_served"),
    [
        ("127.0.0.1:2379", "http://127.0.0.1:2379", True),
        ("localhost:2379", "http://localhost:2379", True),
        ("[::1]:2379", "http://[::1]:2379", True),
        ("member.example:2379", "http://member.example:2379", True),
        # A different scheme or port is a different origin.
        ("127.0.0.1:2379", "https://127.0.0.1:2379", False),
        ("127.0.0.1:2379", "http://127.0.0.1:8080", False),
        # DNS rebinding: an attacker has pointed this host name at the member.
        ("evil.example:2379", "http://evil.example:2379", False),
    ],
)
def test_the_members_own_page_may_call_whatever_is_listed(
    host: str, origin: str, is_served: bool
) -> None:
    browser = Browser(cors=("http://good.example",), own_hosts=("member.example",))
    events = browser.say(request_of("POST", "/v3/kv/range", "{}", {"Host": host, "Origin": origin}))
    assert bool(events) == is_served


def test_preflight() -> None:
    browser = Browser(cors=("*",))
    browser.say("OPTIONS /v3/kv/put HTTP/1.1\r\nHost: a\r\nOrigin: http://page.example\r\n\r\n")
    status, headers, body = browser.answer()
    assert (status, body) == (200, b"")
    assert "content-type" not in headers
    assert "authorization" in headers["access-control-allow-headers"]


def test_a_call_carries_its_token_and_its_metadata_and_nothing_else() -> None:
    call = Browser().call(
        "/v3/kv/range",
        headers={
            "Authorization": "secret",
            "Grpc-Metadata-Hasleader": "true",
            "X-Forwarded-User": "root",
            "Cookie": "token=root",
            "X-Client-Cn": "root",
        },
    )
    assert call.head.metadata == (("authorization", "secret"), ("hasleader", "true"))
    assert call.head.get("hasleader") == "true"
