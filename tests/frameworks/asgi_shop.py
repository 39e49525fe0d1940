"""A FastAPI application whose requests share one `Lock` and one `AsyncLock` of the same name."""

import asyncio
import contextlib
import os

from fastapi import Depends, FastAPI
from fastapi.responses import StreamingResponse

from tests.frameworks import counter
from zetcd.client import AsyncClient, AsyncLeaseSession, AsyncLock, Client, LeaseSession, Lock

lock = Lock(LeaseSession(Client(os.environ["ENDPOINTS"]), counter.TTL), "lock")


@contextlib.asynccontextmanager
async def lifespan(application):
    async with (
        AsyncClient(os.environ["ENDPOINTS"]) as client,
        await AsyncLeaseSession.open(client, counter.TTL) as session,
    ):
        application.state.lock = AsyncLock(session, "lock")
        yield


application = FastAPI(lifespan=lifespan)


def locked():
    with lock:
        yield


async def increment():
    count = counter.read()
    await asyncio.sleep(0.02)
    counter.write(count + 1)


@application.get("/plain", dependencies=[Depends(locked)])
async def plain():
    await increment()
    return "sold"


@application.get("/stream")
async def stream():
    """Sell in a response body, which Starlette cancels when the browser leaves."""

    async def body():
        async with application.state.lock:
            await increment()
        yield b"sold"

    return StreamingResponse(body())
