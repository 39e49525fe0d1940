"""Checks that no error calls a write failed that may have happened, and that errors survive a process pool."""

import asyncio
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.reduction import ForkingPickler

import pytest

from tests.unit.client.scripted_server import ScriptedServer, never_answer
from tests.waiting import PATIENCE_SECONDS
from zetcd.client import AsyncClient, Client, get, put
from zetcd.client.arguments import wrong_type
from zetcd.client.call import CanceledInFlight, ResponseLost
from zetcd.errors import BY_NUMBER, Canceled, InvalidArgument, NoLeader, UnknownOutcome
from zetcd.messages.client import FrameType


def assert_only_the_write_is_unknown(write, read):
    assert isinstance(write, Canceled)
    assert isinstance(read, Canceled)
    assert isinstance(write, UnknownOutcome)
    assert not isinstance(read, UnknownOutcome)
    assert (write.number, write.code, write.text) == (read.number, read.code, read.text)


def test_closing_leaves_the_write_of_a_thread_unknown():
    with ScriptedServer(never_answer) as server, ThreadPoolExecutor(3) as pool:
        with Client(server.endpoint, timeout=PATIENCE_SECONDS) as client:
            read = pool.submit(client.get, "k")
            writes = [
                pool.submit(client.put, "k"),
                pool.submit(client.call_many, [get("k"), put("k")]),
            ]
            for _ in range(4):
                server.expect(FrameType.REQ)
        for write in writes:
            assert_only_the_write_is_unknown(write.exception(), read.exception())
        assert type(pool.submit(client.put, "unsent").exception()) is Canceled


def test_closing_leaves_the_write_of_a_task_unknown():
    async def main():
        async with AsyncClient(server.endpoint, timeout=PATIENCE_SECONDS) as client:
            calls = asyncio.gather(client.put("k"), client.get("k"), return_exceptions=True)
            for _ in range(2):
                await asyncio.to_thread(server.expect, FrameType.REQ)
        return await calls

    with ScriptedServer(never_answer) as server:
        assert_only_the_write_is_unknown(*asyncio.run(main()))


def test_a_loop_that_cannot_be_used_is_refused_before_anything_is_sent():
    class LikeProactor(asyncio.SelectorEventLoop):
        add_reader = asyncio.AbstractEventLoop.add_reader

    with (
        ScriptedServer() as server,
        asyncio.Runner() as own,
        asyncio.Runner(loop_factory=LikeProactor) as other,
    ):
        client = AsyncClient(server.endpoint, timeout=PATIENCE_SECONDS)
        with pytest.raises(InvalidArgument, match="SelectorEventLoop"):
            other.run(client.put("unsent"))
        own.run(client.put("first"))
        with pytest.raises(RuntimeError) as caught:
            asyncio.run(client.put("unsent"))
        own.run(client.put("last"))
        client.close()
    assert isinstance(caught.value, InvalidArgument)
    assert set(server.store) == {b"first", b"last"}


def test_every_error_can_be_passed_between_processes():
    own = [ResponseLost(NoLeader()), CanceledInFlight("closed"), wrong_type("key", 1, "str")]
    for error in own + [kind("detail") for kind in BY_NUMBER.values()]:
        copy = ForkingPickler.loads(ForkingPickler.dumps(error))
        assert (repr(copy), str(copy), vars(copy)) == (repr(error), str(error), vars(error))
