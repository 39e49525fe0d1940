"""Checks that ``zetcdctl console`` only proxies requests under its random path, and reports errors early."""

from __future__ import annotations

import re
import signal
import socket
import subprocess
import sys
from contextlib import closing
from http.client import HTTPConnection

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, Cluster
from tests.integration.signals import signal_another_thread
from tests.integration.zetcdctl import Control
from tests.ports import free_ports
from zetcd.commands.zetcdctl.main import run

pytestmark = pytest.mark.integration


def ask(port, method, path, body=None):
    with closing(HTTPConnection("127.0.0.1", port, timeout=PATIENCE_SECONDS)) as connection:
        connection.request(method, path, body)
        answer = connection.getresponse()
        return answer.status, answer.read()


@pytest.mark.usefixtures("sigint_is_heard")
def test_requests_reach_the_member_that_is_up(tmp_path):
    with Cluster(tmp_path, size=1) as cluster, socket.create_server(("127.0.0.1", 0)) as silent:
        (node,), (unused,) = cluster.nodes, free_ports(1)
        ports = (unused, silent.getsockname()[1], node.client_port)
        endpoints = "--endpoints=" + ",".join(f"http://127.0.0.1:{each}" for each in ports)
        command = [
            sys.executable,
            "-m",
            "zetcd.commands.zetcdctl.main",
            endpoints,
            "console",
            "--port=0",
        ]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
            try:
                line = process.stdout.readline().decode()
                port, prefix = re.search(r":(\d+)(/.+)/console/$", line).groups()
                assert ask(port, "GET", f"{prefix}/console/")[0] == 200
                large = b'{"key":"YQ==","value":"%b"}' % (b"YWFh" * 200_000)
                assert ask(port, "POST", f"{prefix}/v3/kv/put", large)[0] == 200
                _, found = ask(port, "POST", f"{prefix}/v3/kv/range", b'{"key":"YQ=="}')
                assert found.count(b"YWFh") == 200_000
                for path in ("/console/", f"{prefix[:-1]}./console/", f"{prefix}/metrics"):
                    assert ask(port, "GET", path)[0] == 404
                node.stop()
                silent.close()
                assert ask(port, "GET", f"{prefix}/console/")[0] == 502
                process.send_signal(signal.SIGINT)
                assert process.wait(PATIENCE_SECONDS) == 5
                assert process.stdout.read().strip() == b"Press Ctrl-C to stop."
            finally:
                process.kill()


@pytest.mark.usefixtures("sigint_is_heard")
def test_it_stops_if_a_name_lookups_thread_gets_ctrl_c(tmp_path):
    with Cluster(tmp_path, size=1) as cluster:
        control = Control([f"http://localhost:{cluster.nodes[0].client_port}"])
        with control.started("console", "--port=0") as console:
            console.lines(2)
            signal_another_thread(console.pid, signal.SIGINT)
            assert console.wait() == 5


@pytest.mark.parametrize(
    ("scheme", "code", "text"),
    [("tcp", 128, "of the form http://"), ("http", 2, "cannot connect to any endpoint")],
)
def test_it_does_not_start_without_a_member(capsys, scheme, code, text):
    (unused,) = free_ports(1)
    assert run([f"--endpoints={scheme}://127.0.0.1:{unused}", "console"]) == code
    assert text in capsys.readouterr().err
