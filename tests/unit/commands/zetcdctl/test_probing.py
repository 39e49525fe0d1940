"""Tests which protocol zetcdctl chooses for endpoints without a scheme."""

import select
import socket

import pytest
import zmq

from tests.unit.client.listeners import HOST, stream, web, zeromq
from zetcd.client import ports
from zetcd.commands.zetcdctl import probing
from zetcd.commands.zetcdctl.cli import Cli, Flags


@pytest.fixture(autouse=True)
def _patient_probes(monkeypatch):
    monkeypatch.setattr(ports, "_SILENCE_SECONDS", 30)
    monkeypatch.setattr(probing, "_GRACE_SECONDS", 30)


def tls(connection):
    """Answer with the alert of a TLS server that rejects the handshake."""
    connection.recv(10_000)
    connection.sendall(bytes.fromhex("15030300020228"))


def cli_of(*numbers, profile=None, dial_timeout=30, **flags):
    flags["endpoints"] = ",".join(f"{HOST}:{each}" for each in numbers)
    return Cli(
        Flags(dial_timeout=dial_timeout, command_timeout=3600, **flags),
        set(flags),
        profile=profile or {},
    )


def scheme_of(*numbers, **flags):
    (scheme,) = {each.partition(":")[0] for each in cli_of(*numbers, **flags).endpoints}
    return scheme


def test_the_ports_that_answer_decide_the_protocol():
    with (
        zeromq(zmq.ROUTER) as native,
        stream(web) as clear,
        stream(tls) as secure,
        stream(lambda _: None) as down,
    ):
        assert scheme_of(clear) == scheme_of(down, clear) == "http"
        assert scheme_of(secure, user="ada:secret") == scheme_of(clear, secure) == "https"
        assert scheme_of(down, dial_timeout=0.1) == scheme_of(clear, native) == "tcp"


@pytest.mark.parametrize("flag", ["user", "password", "auth_jwt_token", "cacert", "cert", "key"])
def test_a_client_with_credentials_never_falls_back_to_http(flag, tmp_path):
    (tmp_path / "secret").write_text("k" * 40)
    with stream(web) as clear:
        assert scheme_of(clear, **{flag: str(tmp_path / "secret")}) != "http"


def test_native_keys_are_used_for_a_native_port(tmp_path):
    keys = tmp_path / "members.pub"
    keys.write_text("k" * 40)
    with zeromq(zmq.ROUTER) as native:
        options = cli_of(native, cacert=str(keys)).options()
    assert options.endpoints == (f"tcp://{HOST}:{native}",)
    assert options.curve.server_keys_file == str(keys)


def test_the_profile_of_a_member_is_used_for_a_tls_port():
    profile = {"endpoints": "https://node1:2379", "cacert": "ca.crt", "cert": "c", "key": "k"}
    with stream(tls) as secure:
        options = cli_of(secure, profile=profile).options()
    assert (options.endpoints, options.tls.ca_file) == ((f"https://{HOST}:{secure}",), "ca.crt")


def test_a_port_that_starts_to_answer_within_the_dial_timeout_is_found():
    failures = iter([True] * 10)
    with stream(lambda connection: next(failures, False) or web(connection)) as late:
        assert scheme_of(late) == "http"


def test_a_port_that_always_answers_slowly_is_found(monkeypatch):
    monkeypatch.setattr(ports, "_SILENCE_SECONDS", 0.01)

    def slow(connection):
        connection.recv(10_000)
        select.select([connection], [], [], 0.2)
        connection.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")

    with stream(slow) as port:
        assert scheme_of(port) == "http"


def test_a_silent_port_does_not_use_up_the_dial_timeout_beside_one_that_answers(monkeypatch):
    monkeypatch.setattr(probing, "_GRACE_SECONDS", 0.01)
    with socket.create_server((HOST, 0)) as silent, stream(web) as clear:
        assert scheme_of(silent.getsockname()[1], clear, dial_timeout=3600) == "http"
