"""Tests that a relay accepts other libraries' TLS contexts, and leaves no thread when OpenSSL frees its state."""

import socket
import ssl
import subprocess
import sys
from contextlib import closing

import pytest

from zetcd.client.grpc.carrier import Relay
from zetcd.client.web import WebAddress

_STANDARD_CONTEXT = ssl.SSLContext
_HANDSHAKE_RECORD = b"\x16"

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


class TrustStoreContext(ssl.SSLContext):
    """Like the class that truststore injects, this one needs its constructor and has a read-only ``__class__``."""

    __class__ = property(type)

    def __init__(self, protocol):
        self._inner = _STANDARD_CONTEXT(protocol)

    def wrap_socket(self, *arguments, **options):
        return self._inner.wrap_socket(*arguments, **options)


@pytest.mark.parametrize("made_as", [ssl.SSLContext, TrustStoreContext])
def test_a_handshake_begins_if_another_library_has_replaced_the_context_class(made_as, monkeypatch):
    context = made_as(ssl.PROTOCOL_TLS_CLIENT)
    monkeypatch.setattr(ssl, "SSLContext", TrustStoreContext)
    with socket.create_server(("127.0.0.1", 0)) as server:
        relay = Relay(WebAddress("https", *server.getsockname()), context, 600, "")
        with closing(relay), server.accept()[0] as connection:
            assert connection.recv(1) == _HANDSHAKE_RECORD
