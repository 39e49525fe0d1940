"""Tests that no thread of a closed relay is left when OpenSSL frees its state at exit."""

import subprocess
import sys

import pytest

# Exit handlers run in reverse order, so those of the program run after the client's own.
PROGRAM = """
import atexit, os, socket, ssl
atexit.register(lambda: print(len(os.listdir("/proc/self/task"))))
{before}

from zetcd.client.grpc import carrier
from zetcd.client.web import WebAddress

carrier._EXIT_SECONDS = 60
silent = socket.create_server(("127.0.0.1", 0))
address = WebAddress("https", *silent.getsockname())
relay = carrier.Relay(address, ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), 600, "")
connection, _ = silent.accept()
assert connection.recv(1)
{after}
"""


@pytest.mark.parametrize(
    ("before", "after"), [("", "relay.close()"), ("atexit.register(lambda: relay.close())", "")]
)
def test_a_handshake_is_interrupted_and_its_thread_has_ended_before_the_exit(before, after):
    program = PROGRAM.format(before=before, after=after)
    ran = subprocess.run([sys.executable, "-c", program], capture_output=True, check=True)
    assert (ran.stdout, ran.stderr) == (b"1\n", b"")
