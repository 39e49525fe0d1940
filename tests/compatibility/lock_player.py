"""Plays sequences of lock and election calls with the client of whichever release is on the path.

The program reads the sequences as JSON, and prints what each step returned and left in the cluster. A call that has to
wait is abandoned. Waiting is recognized by the absence of requests, so a slow member does not change any result.
"""

import asyncio
import contextlib
import json
import queue
import sys
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from contextvars import copy_context

from zetcd import client as api
from zetcd.client.recipe import NextResponse
from zetcd.errors import DeadlineExceeded, ZetcdError

SECONDS = 600
#: The callers that live as long as the sequence. "new" is a new thread or task. "job" is a pool job in its own context,
#: or a task that "first" creates for a single call and awaits.
LASTING = ("first", "second")


class Counting:
    """Counts the steps of a client's recipes."""

    steps = pending = 0

    def run(self, recipe, timeout=None):
        return super().run(self._counted(recipe), timeout)

    def _counted(self, recipe):
        resume, result = recipe.send, None
        while True:
            try:
                step = resume(result)
            except StopIteration as stop:
                return stop.value
            is_request = not isinstance(step, NextResponse)
            self.steps += is_request
            self.pending += is_request
            try:
                resume, result = recipe.send, (yield step)
            except ZetcdError as error:
                resume, result = recipe.throw, error
            finally:
                self.pending -= is_request


class Client(Counting, api.Client):
    def get(self, *arguments, timeout=None, **options):
        """Count the read that confirms a nested acquisition, and let it wait for a slow member."""
        self.steps += timeout is not None
        return super().get(*arguments, **options)


class AsyncClient(Counting, api.AsyncClient):
    pass


def settle(future, function):
    try:
        future.set_result(function())
    except ZetcdError as error:
        future.set_exception(error)


@contextlib.asynccontextmanager
async def threads(client):
    """Yield a lease session, and a function that makes a call in the given caller's thread."""
    inboxes = {each: queue.Queue() for each in LASTING}

    def serve(inbox):
        for job in iter(inbox.get, None):
            settle(*job)

    async def call(who, method, *arguments):
        options = {"timeout": 0.001} if method.__name__ == "campaign" else {}
        job = (done := Future(), lambda: method(*arguments, **options))
        if who in LASTING:
            inboxes[who].put(job)
        elif who == "job":
            pool.submit(copy_context().run, settle, *job).result()
        else:
            (thread := threading.Thread(target=settle, args=job)).start()
            thread.join()
        return done.result()

    for inbox in inboxes.values():
        threading.Thread(target=serve, args=[inbox], daemon=True).start()
    with ThreadPoolExecutor(1) as pool, api.LeaseSession(client, SECONDS) as session:
        yield session, call
    for inbox in inboxes.values():
        inbox.put(None)


async def until_quiet(client):
    """Return once the event loop has run many times without a request."""
    turns = 0
    while turns < 50:
        turns = 0 if client.pending else turns + 1
        await asyncio.sleep(0.001 if client.pending else 0)


@contextlib.asynccontextmanager
async def tasks(client):
    """Yield a lease session, and a function that makes a call in the given caller's task."""
    inboxes = {each: asyncio.Queue() for each in LASTING}

    async def attempt(who, work, limit, done):
        try:
            async with limit:
                done.set_result(await (asyncio.create_task(work) if who == "job" else work))
        except (ZetcdError, TimeoutError) as error:
            done.set_exception(error)

    async def serve(inbox):
        while True:
            await attempt(*await inbox.get())

    async def call(who, method, *arguments):
        job = (who, method(*arguments), limit := asyncio.timeout(None), done := asyncio.Future())
        if who == "new":
            running.append(asyncio.create_task(attempt(*job)))
        else:
            inboxes.get(who, inboxes["first"]).put_nowait(job)
        await until_quiet(client)
        if not done.done():
            limit.reschedule(0)
            await until_quiet(client)
        return await done

    running = [asyncio.create_task(serve(each)) for each in inboxes.values()]
    async with await api.AsyncLeaseSession.open(client, SECONDS) as session:
        yield session, call
    for each in running:
        each.cancel()


class ImpatientLock(api.Lock):
    def acquire(self, timeout=0.001):
        super().acquire(timeout)


CLASSES = {
    ("threads", "lock"): ImpatientLock,
    ("threads", "election"): api.Election,
    ("tasks", "lock"): api.AsyncLock,
    ("tasks", "election"): api.AsyncElection,
}


async def result_of(call, own, who, action):
    arguments = {"campaign": [who], "proclaim": ["news"], "exit": [None] * 3}.get(action, [])
    if action in ("enter", "exit"):
        action = f"__a{action}__" if isinstance(own, api.AsyncLock) else f"__{action}__"
    try:
        return "refused" if await call(who, getattr(own, action), *arguments) is False else "ok"
    except (TimeoutError, DeadlineExceeded):
        return "waits"
    except ZetcdError as error:
        return type(error).__name__


def interfere(other, action, own, session):
    if action == "delete":
        other.delete(own.key)
    elif action == "revoke":
        other.lease_revoke(session.lease_id)
    elif not other.delete("name/rival").deleted:
        other.put("name/rival", "rival")


async def play(client, other, style, kind, steps):
    other.delete_prefix("name/")
    async with {"threads": threads, "tasks": tasks}[style](client) as (session, call):
        own, blocks = CLASSES[style, kind](session, "name"), []
        for who, action in steps:
            before, result = client.steps, None
            if who == "cluster":
                interfere(other, action, own, session)
            elif action != "exit" or who in blocks:
                result = await result_of(call, own, who, action)
            if result == "ok" and action in ("enter", "exit"):
                (blocks.append if action == "enter" else blocks.remove)(who)
            keys = sorted(other.get_prefix("name/").kvs, key=lambda each: each.create_revision)
            yield {
                "result": result,
                "is_held": own.is_held,
                "is_owner": bool(keys) and keys[0].create_revision == own.fencing_token,
                "queue": [each.value.decode() for each in keys],
                "blocks": blocks.copy(),
                "requests": client.steps - before,
            }


async def main(endpoints, sequences):
    with Client(endpoints, timeout=SECONDS) as client:
        async with AsyncClient(endpoints, timeout=SECONDS) as async_client:
            clients = {"threads": client, "tasks": async_client}
            return [
                [seen async for seen in play(clients[style], client, style, kind, steps)]
                for style, kind, steps in sequences
            ]


if __name__ == "__main__":
    print(json.dumps(asyncio.run(main(sys.argv[1], json.load(sys.stdin)))))
