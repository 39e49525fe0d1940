"""Tests for TLS listeners, without running a node.

They cover protocol negotiation and how a rejection is reported to the client and in the log.
"""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

import pytest
import structlog
import uvloop
from structlog.testing import capture_logs

from tests.certificates import Authority, Issued
from tests.ports import free_ports
from tests.unit.gateway.stage import options_of
from zetcd.actors.etcd_listening import EtcdListeners, bound_listeners
from zetcd.config import parse_config
from zetcd.gateway.etcd import EtcdGateway
from zetcd.gateway.transport.grpc_server import GrpcServer
from zetcd.gateway.transport.http import HttpEvent
from zetcd.gateway.transport.http_server import HttpServer

pytestmark = pytest.mark.skipif(shutil.which("curl") is None, reason="needs curl")

PATIENCE_SECONDS = 20


class Application:
    """An application that forwards all events to the gateway."""

    def __init__(self, core: EtcdGateway) -> None:
        self._core = core

    def handle(self, events: Sequence[HttpEvent], now: float) -> None:
        self._core.step_calls(events, now)
        self._core.ready(now)


@pytest.fixture(name="authority", scope="module")
def make_authority(tmp_path_factory: pytest.TempPathFactory) -> Authority:
    return Authority(tmp_path_factory.mktemp("authority"))


async def asked(
    authority: Authority, client: Issued | None, *options: str, is_for_metrics: bool = False
) -> tuple[int, str]:
    """Run curl against one of the listeners, and return its exit code and output."""
    server = authority.issue("server", addresses=("127.0.0.1",))
    ports = free_ports(2)
    config = parse_config(
        f'listen-client-urls = "https://127.0.0.1:{ports[0]}"\n'
        f'listen-metrics-urls = "https://127.0.0.1:{ports[1]}"\n'
        "[client-transport-security]\n"
        f'cert-file = "{server.certificate}"\nkey-file = "{server.key}"\n'
        f'client-cert-auth = true\ntrusted-ca-file = "{authority.file}"\n'
    )
    loop = asyncio.get_running_loop()
    core = EtcdGateway(options_of())
    application = Application(core)
    http = HttpServer(core.http, application, loop=loop)
    grpc = GrpcServer(core.transport, application, loop=loop, take_over=http.adopt)
    grpc.serve_requests(http.adopt)
    listeners = bound_listeners(config)
    listening = EtcdListeners(config, listeners, grpc, http)
    await listening.open()
    await listening.serve_clients()
    shown = () if client is None else ("--cert", str(client.certificate), "--key", str(client.key))
    path = f"{ports[1]}/health" if is_for_metrics else f"{ports[0]}/version"
    process = await asyncio.create_subprocess_exec(
        *("curl", "-sS", "-m", str(PATIENCE_SECONDS), "--cacert", str(authority.file), *shown),
        *("-w", " %{http_version}", *options),
        f"https://127.0.0.1:{path}",
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    output, _ = await process.communicate()
    # The loop must not end in the middle of a TLS shutdown, so wait until the servers have seen curl leave.
    deadline = loop.time() + PATIENCE_SECONDS
    while http._connections or grpc._connections:
        assert loop.time() < deadline
        await asyncio.sleep(0)
    listeners.close()
    await http.stop(0.1)
    await grpc.stop(0.1)
    assert process.returncode is not None
    return process.returncode, output.decode()


@pytest.mark.parametrize(("options", "version"), [((), "2"), (("--http1.1",), "1.1")])
def test_whoever_speaks_both_is_answered_in_http_2(
    authority: Authority, options: tuple[str, ...], version: str
) -> None:
    code, output = uvloop.run(asked(authority, authority.issue("client"), *options))
    assert code == 0
    assert '"etcdserver"' in output
    assert output.endswith(f" {version}")


def test_a_listener_without_grpc_speaks_http_1(authority: Authority) -> None:
    code, output = uvloop.run(asked(authority, authority.issue("client"), is_for_metrics=True))
    assert (code, output) == (0, '{"health":"false","reason":"RAFT NO LEADER"}\n 1.1')


@pytest.mark.parametrize("is_stranger", [False, True])
def test_a_refused_client_hears_why_and_the_log_says_who_it_was(
    authority: Authority, tmp_path: Path, is_stranger: bool
) -> None:
    client = Authority(tmp_path, "stranger").issue("client") if is_stranger else None
    structlog.reset_defaults()
    with capture_logs() as logs:
        code, output = uvloop.run(asked(authority, client))
    assert code != 0
    assert ("alert unknown ca" if is_stranger else "alert certificate required") in output
    (told,) = [each for each in logs if each["event"] == "rejected connection on client endpoint"]
    assert str(told["remote_addr"]).startswith("127.0.0.1:")
    expected = "failed to verify certificate" if is_stranger else "didn't provide a certificate"
    assert expected in told["error"]


@pytest.mark.parametrize(("days", "problem"), [(1, ""), (-0.5, "its certificate has expired")])
def test_a_listener_with_an_expired_certificate_takes_no_clients(
    authority: Authority, days: float, problem: str
) -> None:
    server = authority.issue("server", addresses=("127.0.0.1",), days=days)
    config = parse_config(
        f'listen-client-urls = "https://127.0.0.1:{free_ports(1)[0]}"\n'
        "[client-transport-security]\n"
        f'cert-file = "{server.certificate}"\nkey-file = "{server.key}"\n'
    )
    core, listeners = EtcdGateway(options_of()), bound_listeners(config)
    with closing(listeners), closing(asyncio.new_event_loop()) as loop:
        grpc = GrpcServer(core.transport, Application(core), loop=loop)
        http = HttpServer(core.http, Application(core), loop=loop)
        assert EtcdListeners(config, listeners, grpc, http).problem() == problem
