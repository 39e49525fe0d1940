"""Tests that the etcd API is the default only under the name etcdctl, and never for native options or ports."""

import socket
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import psutil
import pytest

from tests.unit.client.scripted_server import ScriptedServer
from zetcd.client import Client
from zetcd.commands.zetcdctl.cli import Cli, Flags
from zetcd.commands.zetcdctl.exits import CtlError
from zetcd.errors import InvalidArgument


@pytest.fixture(autouse=True)
def _named_etcdctl(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "argv", ["/usr/local/bin/etcdctl"])
    monkeypatch.chdir(tmp_path)
    (tmp_path / "ca.crt").write_text("-----BEGIN CERTIFICATE-----\n")
    (tmp_path / "members.pub").write_text("k" * 40)


def endpoints(profile=None, **flags):
    return ",".join(Cli(Flags(**flags), set(flags), profile=profile or {}).endpoints)


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        ({}, "http://127.0.0.1:2379"),
        ({"cacert": "ca.crt"}, "https://127.0.0.1:2379"),
        ({"endpoints": "localhost:2379,[::1]:22379"}, "http://localhost:2379,http://[::1]:22379"),
        ({"endpoints": "tcp://localhost:2379"}, "tcp://localhost:2379"),
        ({"endpoints": ":2379,[10.0.0.1]:2379"}, "http://127.0.0.1:2379,http://10.0.0.1:2379"),
        ({"endpoints": "http://:1/v3,unix:a,unix:///b"}, "http://127.0.0.1:1,unix://a,unix:///b"),
        ({"endpoints": "unix://a", "cacert": "ca.crt"}, "unixs://a"),
        ({"cacert": "members.pub"}, "tcp://127.0.0.1:2382"),
    ],
)
def test_defaults_of_etcdctl(flags, expected):
    assert endpoints(**flags) == expected


def test_endpoints_are_named_as_they_were_typed(monkeypatch):
    cli = Cli(Flags(endpoints=":2379,,http://db"), {"endpoints"}, profile={})
    assert cli.endpoint_names == (":2379", "http://db")
    monkeypatch.setattr(sys, "argv", ["zetcdctl"])
    cli.flags.endpoints = "db:2382,"
    assert cli.endpoint_names == ("tcp://db:2382",)


def test_other_ports_are_probed():
    with ScriptedServer() as native:
        assert endpoints(endpoints=native.endpoint.removeprefix("tcp://")) == native.endpoint
    with HTTPServer(("127.0.0.1", 0), BaseHTTPRequestHandler) as web:
        threading.Thread(target=web.serve_forever, daemon=True).start()
        address = f"127.0.0.1:{web.server_port}"
        found = endpoints(endpoints=address)
        web.shutdown()
    assert found == f"http://{address}"


def test_the_profile_of_a_member_outranks_the_name():
    profile = {"endpoints": "https://node1:2379", "cacert": "ca.crt", "cert": "c", "key": "k"}
    assert endpoints(profile) == "https://node1:2379"


def test_zetcdctl_keeps_the_native_protocol(monkeypatch):
    monkeypatch.setattr(sys, "argv", ["zetcdctl"])
    assert endpoints() == "tcp://127.0.0.1:2382"
    assert endpoints(endpoints="localhost") == "tcp://localhost:2382"


@pytest.mark.parametrize(
    "flags", [{"endpoints": "https://:2379"}, {"endpoints": ":2379", "cacert": "a"}]
)
def test_tls_needs_a_host(flags):
    with pytest.raises(InvalidArgument):
        endpoints(**flags)


def options(**flags):
    return Cli(Flags(**flags), set(flags), profile={}).options()


@pytest.mark.parametrize(
    "flags",
    [
        {"endpoints": "http://203.0.113.1:2379", "cacert": "ca.crt", "user": "root:secret"},
        {
            "endpoints": "http://203.0.113.1:2379",
            "cacert": "members.pub",
            "auth_jwt_token": "token",
        },
        {"endpoints": "tcp://127.0.0.1:1", "insecure_skip_tls_verify": True},
        {"endpoints": "tcp://127.0.0.1:1", "insecure_transport": False},
    ],
)
def test_tls_flags_that_protect_nothing_are_refused(flags):
    with pytest.raises(CtlError, match=flags["endpoints"]):
        options(**flags)


@pytest.mark.parametrize(
    "flags", [{"endpoints": "http://db:2379"}, {"endpoints": "http://localhost:1", "user": "a:b"}]
)
def test_http_outranks_tls_flags_if_no_secret_leaves_the_machine(flags):
    with Client(options=options(cacert="ca.crt", **flags)) as client:
        assert client.options.endpoints == (flags["endpoints"],)


def test_a_password_may_go_to_every_address_of_this_machine():
    entries = [each for entries in psutil.net_if_addrs().values() for each in entries]
    urls = [f"http://{each.address}:1" for each in entries if each.family == socket.AF_INET]
    assert options(endpoints=",".join(urls), cacert="ca.crt", user="a:b").endpoints == tuple(urls)


def test_tls_flags_rule_out_a_failover_to_http():
    found = options(endpoints="http://a:1,https://b:1", cacert="ca.crt", user="a:b")
    assert (found.endpoints, found.tls.ca_file) == (("https://b:1",), "ca.crt")
