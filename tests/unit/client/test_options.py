from __future__ import annotations

from contextlib import closing

import pytest

from zetcd.client import AsyncClient, Client
from zetcd.client.curve import CurveOptions
from zetcd.client.options import ClientOptions, parse_endpoint, parse_endpoints
from zetcd.client.requests import prefix_end, prefix_range
from zetcd.client.web import TlsOptions
from zetcd.errors import InvalidArgument


@pytest.mark.parametrize(
    ("text", "endpoint"),
    [
        ("tcp://127.0.0.1:2392", "tcp://127.0.0.1:2392"),
        ("db1:2392", "tcp://db1:2392"),
        ("db1", "tcp://db1:2382"),
        (" [::1]:5 ", "tcp://[::1]:5"),
        ("ipc:///run/z/socket", "ipc:///run/z/socket"),
    ],
)
def test_scheme_and_port_may_be_missing(text: str, endpoint: str) -> None:
    assert parse_endpoint(text) == endpoint


@pytest.mark.parametrize(
    "text",
    [
        "",
        "ftp://a:1",
        "http://",
        "http://a:0",
        "http://a/path",
        "a:b",
        "a:0",
        "a:65536",
        "a b:1",
        "tcp://",
        "::1:5",
        "ipc://",
    ],
)
def test_what_is_no_endpoint_is_refused(text: str) -> None:
    with pytest.raises(InvalidArgument):
        parse_endpoint(text)


def test_endpoints_are_kept_once_and_in_order() -> None:
    assert parse_endpoints("b:2,a:1,b:2,") == ("tcp://b:2", "tcp://a:1")
    with pytest.raises(InvalidArgument):
        parse_endpoints(" , ")


def test_options_with_which_nothing_could_work_are_refused() -> None:
    with pytest.raises(InvalidArgument):
        ClientOptions(endpoints=())
    with pytest.raises(InvalidArgument):
        ClientOptions(timeout=0)


@pytest.mark.parametrize(
    ("prefix", "end"),
    [(b"a", b"b"), (b"a\xff", b"b"), (b"a\xfe", b"a\xff"), (b"\xff\xff", b"\0"), (b"", b"\0")],
)
def test_the_end_of_a_prefix_carries(prefix: bytes, end: bytes) -> None:
    assert prefix_end(prefix) == end


def test_the_empty_prefix_means_every_key() -> None:
    assert prefix_range(b"") == (b"\0", b"\0")


TLS, CURVE = TlsOptions(ca_file="/nonexistent"), CurveOptions(server_keys_file="/nonexistent")


@pytest.mark.parametrize("kind", [Client, AsyncClient])
@pytest.mark.parametrize(
    ("endpoints", "security"),
    [
        ("127.0.0.1:1", {"tls": TLS}),
        ("http://127.0.0.1:1", {"tls": TLS}),
        ("tcp://127.0.0.1:1", {"tls": TlsOptions(skips_verification=True)}),
        ("https://127.0.0.1:2,http://127.0.0.1:1", {"tls": TlsOptions(server_name="db")}),
        ("http://127.0.0.1:1", {"curve": CURVE}),
        ("https://127.0.0.1:1", {"curve": CURVE}),
        ("http://127.0.0.1:1", {"tls": TLS, "curve": CURVE}),
    ],
)
def test_encryption_options_are_never_ignored(kind, endpoints, security):
    with pytest.raises(InvalidArgument, match=endpoints.split(",")[-1]):
        kind(endpoints, options=ClientOptions(**security))


@pytest.mark.parametrize("kind", [Client, AsyncClient])
def test_only_omitted_endpoints_mean_the_default(kind):
    for empty in ("", [], (), " , "):
        with pytest.raises(InvalidArgument, match="endpoints"):
            kind(empty)
    with closing(kind()) as client:
        assert client.options.endpoints == ("tcp://127.0.0.1:2382",)
