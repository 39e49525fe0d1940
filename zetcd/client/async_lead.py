"""Runs a task while this process leads an election. `zetcd.client.lead` is the threaded equivalent."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable

from zetcd.client import recipe
from zetcd.client.async_client import AsyncClient
from zetcd.client.async_lock import AsyncElection, AsyncLeaseSession
from zetcd.client.leadership import Candidacy, Leadership
from zetcd.client.log import logging_failure
from zetcd.client.options import RENEW_RETRY_SECONDS
from zetcd.errors import ZetcdError


async def lead[T](
    client: AsyncClient, candidacy: Candidacy, function: Callable[[Leadership], Awaitable[T]]
) -> T:
    """Campaign again and again, until ``function`` ends without having been canceled."""
    while True:
        try:
            ended = await _serve_term(client, candidacy, function)
        except ZetcdError as error:
            if client.is_closed or not candidacy.survives(error):
                raise
        else:
            if ended is not None:
                return ended.result()
        await asyncio.sleep(RENEW_RETRY_SECONDS)


async def _serve_term[T](
    client: AsyncClient, candidacy: Candidacy, function: Callable[[Leadership], Awaitable[T]]
) -> asyncio.Future[T] | None:
    """Campaign once, and return the function's task if it has ended by itself."""
    await client.run(candidacy.give_up_lease())
    session = await AsyncLeaseSession.open(client, candidacy.ttl)
    candidacy.old_lease = session.lease_id
    try:
        election = AsyncElection(session, candidacy.name)
        await election.campaign(candidacy.value)
        if session.seconds_left <= candidacy.grace:
            return None
        leadership = candidacy.begin_term(election.key, election.fencing_token)
        work = asyncio.ensure_future(function(leadership))
        tasks = (
            work,
            asyncio.create_task(_await_grace(session, candidacy.grace)),
            asyncio.create_task(_await_deletion(client, candidacy, leadership)),
        )
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            if work.done():
                return work
        finally:
            leadership.canceled.set()
            await _cancel(tasks)
        error = None if work.cancelled() else work.exception()
        candidacy.end_canceled_term(error, is_late=session.is_lost)
        return None
    finally:
        with logging_failure("resign"):
            await session.close()


async def _cancel[T](
    tasks: tuple[asyncio.Future[T], asyncio.Task[None], asyncio.Task[None]],
) -> None:
    """Cancel the tasks once, and wait for them even if the caller is canceled meanwhile."""
    for task in tasks:
        task.cancel()
    canceled = None
    while not all(task.done() for task in tasks):
        try:
            await asyncio.wait(tasks)
        except asyncio.CancelledError as error:
            canceled = error
    if canceled is not None:
        raise canceled


async def _await_grace(session: AsyncLeaseSession, grace: float) -> None:
    while (seconds := session.seconds_left - grace) > 0:
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(session.lost.wait(), seconds)


async def _await_deletion(
    client: AsyncClient, candidacy: Candidacy, leadership: Leadership
) -> None:
    own = recipe.Ownership(leadership.key, leadership.fencing_token)
    while True:
        try:
            return await client.run(recipe.wait_for_loss(own, lambda: None))
        except ZetcdError as error:
            if client.is_closed or not candidacy.survives(error):
                return None
        await asyncio.sleep(RENEW_RETRY_SECONDS)
