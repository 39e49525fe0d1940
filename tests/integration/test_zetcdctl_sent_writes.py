"""Checks that a write of zetcdctl's fast path is sent once, and fails as a write of the regular client does."""

import asyncio
import contextlib
import os
import subprocess
import sys

import pytest

from tests.ports import free_port
from tests.rig.loop_thread import LoopThread
from tests.rig.proxy import serve_caller
from tests.waiting import PATIENCE_SECONDS, wait_until
from zetcd import testing
from zetcd.api.http2 import frames
from zetcd.client import Client
from zetcd.errors import LeaseNotFound, NoLeader, TimeoutDueToConnectionLost

pytestmark = pytest.mark.integration

#: Runs zetcdctl, and insists on the path that the first argument names. A busy machine would fall back before a write.
_PROGRAM = f"""
import sys
from zetcd.commands.zetcdctl import main, quick_path
is_quick = sys.argv.pop(1) == "quick"
quick_path.GRPC_SECONDS = {PATIENCE_SECONDS}
def run_quickly(*arguments):
    outcome = quick_path.run_quickly(*arguments) if is_quick else None
    assert is_quick == (outcome is not None)
    return outcome
main.run_quickly = run_quickly
main.main()
"""
#: The stream of the call that follows the handshake.
_WRITE = 3


class Wire:
    """Forwards a port to a member, counts the writes, and lets a test change what happens to the first one."""

    def __init__(self, url):
        self.writes = 0
        #: A coroutine function that gets the client's connection, and returns whether the member gets the write.
        self.on_write = None
        #: The same for the first frame of its response.
        self.on_response = None
        self._thread, port = LoopThread("wire"), free_port()
        self.url = f"http://127.0.0.1:{port}"

        async def serve(*caller):
            await serve_caller(("127.0.0.1", int(url.rpartition(":")[2])), self._relay, *caller)

        self._server = self._thread.call(asyncio.start_server(serve, "127.0.0.1", port))

    def _relay(self, caller, member):
        async def forward(reader, writer, *, is_request):
            passes = True
            with contextlib.suppress(asyncio.IncompleteReadError, OSError):
                writer.write(await reader.readexactly(len(frames.PREFACE) * is_request))
                while head := await reader.readexactly(frames.FRAME_HEADER_BYTES):
                    frame = head + await reader.readexactly(int.from_bytes(head[:3]))
                    is_write = int.from_bytes(head[5:]) == _WRITE
                    if is_write and head[3] == frames.HEADERS:
                        self.writes += is_request
                        name = "on_write" if is_request else "on_response"
                        if hook := getattr(self, name):
                            setattr(self, name, None)
                            passes = await hook(caller[1])
                    if passes or not is_write:
                        writer.write(frame)

        return [
            forward(caller[0], member[1], is_request=True),
            forward(member[0], caller[1], is_request=False),
        ]

    def close(self):
        self._thread.do(self._server.close)
        self._thread.close()


@pytest.fixture(scope="module")
def cluster():
    with testing.Cluster(3) as cluster:
        yield cluster


@pytest.fixture
def client(cluster):
    with Client(cluster.endpoints, timeout=PATIENCE_SECONDS) as client:
        yield client


@pytest.fixture
def wire(cluster):
    with contextlib.closing(Wire(cluster.leader().http_endpoint)) as wire:
        yield wire


def zetcdctl(path, endpoints, *words, seconds=PATIENCE_SECONDS, stdout=subprocess.PIPE):
    flags = f"--endpoints={endpoints}", f"--command-timeout={seconds:.0f}s"
    done = subprocess.run(
        [sys.executable, "-c", _PROGRAM, path, *flags, *words],
        stdout=stdout, stderr=subprocess.PIPE, text=True, check=False, timeout=2 * PATIENCE_SECONDS,
    )  # fmt: skip
    return done.returncode, done.stdout, done.stderr


def on_both_paths(wire, *words, on_write=None, on_response=None, **options):
    """Return the exit code, output and errors that both paths agree on, and how often each has sent the write."""
    found = []
    for path in ("quick", "regular"):
        wire.writes, wire.on_write, wire.on_response = 0, on_write, on_response
        found.append((*zetcdctl(path, wire.url, *words, **options), wire.writes))
    assert found[0] == found[1]
    return found[0]


async def hang_up(connection):
    connection.close()
    return False


async def swallow(_):
    return False


@pytest.mark.parametrize("words", [("put", "lost", "v"), ("del", "lost/", "--prefix")])
def test_a_write_whose_connection_is_lost_is_not_repeated(wire, words):
    code, output, errors, writes = on_both_paths(wire, *words, on_response=hang_up)
    assert (code, output, writes) == (1, "", 1)
    assert TimeoutDueToConnectionLost.text in errors


def test_a_write_whose_response_never_arrives_is_not_repeated(wire, client):
    found = on_both_paths(wire, "put", "silent", "v", on_response=swallow, seconds=3)
    assert (found[0], "the outcome is unknown" in found[2], found[3]) == (1, True, 1)
    assert client.get("silent").kvs[0].version == 2


def test_a_success_that_the_fast_path_cannot_read_is_still_a_success(wire, client):
    async def announce_stop(connection):
        connection.write(frames.pack_goaway(_WRITE, 0, "stopping"))
        return True

    value = "v" * 131_000  # The rest of it waits for the member's window.
    assert on_both_paths(wire, "put", "long", value, on_write=announce_stop) == (0, "OK\n", "", 1)
    stored = client.get("long").kvs[0]
    assert (stored.value.decode(), stored.version) == (value, 2)


def test_a_write_that_the_member_has_not_read_is_repeated(wire, client):
    async def turn_away(connection):
        connection.write(frames.pack_goaway(_WRITE - 2, 0, "stopping"))
        return False

    assert on_both_paths(wire, "put", "unread", "v", on_write=turn_away) == (0, "OK\n", "", 2)
    assert client.get("unread").kvs[0].version == 2


def test_a_refusal_is_reported_without_a_second_attempt(wire):
    found = on_both_paths(wire, "put", "leased", "v", "--lease=7")
    assert found == (1, "", f"Error: {LeaseNotFound.text}\n", 1)


def test_a_closed_pipe_gives_the_same_exit_code(wire):
    source, sink = os.pipe()
    os.close(source)
    with os.fdopen(sink) as pipe:
        assert on_both_paths(wire, "put", "piped", "v", stdout=pipe) == (1, None, "", 1)


def test_a_write_is_not_repeated_elsewhere_if_its_leader_dies(cluster, wire, client):
    leader = cluster.leader()

    async def kill(connection):
        await asyncio.to_thread(cluster.kill, leader)
        return await hang_up(connection)

    wire.on_response = kill
    code, _, errors = zetcdctl("quick", f"{wire.url},{cluster.http_endpoints}", "put", "dead", "v")
    cluster.restart(leader)
    assert (code, TimeoutDueToConnectionLost.text in errors) == (1, True)
    assert client.get("dead").kvs[0].version == 1


def test_a_write_without_a_leader_is_repeated_until_there_is_one(cluster, client):
    survivor, *others = cluster.members
    for each in others:
        cluster.kill(each)
    with contextlib.closing(Wire(survivor.http_endpoint)) as wire:

        def is_refused():
            found = zetcdctl("regular", wire.url, "put", "probe", "v", seconds=2)
            return NoLeader.text in found[2]

        wait_until(is_refused)
        quick, regular = (
            zetcdctl(x, wire.url, "del", "k", seconds=2) for x in ("quick", "regular")
        )
        assert (quick, quick[0]) == (regular, 1)

        async def restore_quorum(_):
            for each in others:
                await asyncio.to_thread(cluster.restart, each)
            return True

        wire.writes, wire.on_response = 0, restore_quorum
        assert zetcdctl("quick", wire.url, "put", "waited", "v") == (0, "OK\n", "")
    assert (wire.writes > 1, client.get("waited").kvs[0].version) == (True, 1)
