"""Runs a function while this process leads an election. `zetcd.client.async_lead` is the asyncio equivalent.

The function runs in the caller's thread. One background thread watches the lease's clock and another the key, because
a read of the key can take longer than the grace period.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterator

from zetcd.client import recipe
from zetcd.client.client import Client
from zetcd.client.forks import wait_in_process
from zetcd.client.leadership import Candidacy, Leadership
from zetcd.client.lock import Election, LeaseSession
from zetcd.client.log import logging_failure
from zetcd.client.options import RENEW_RETRY_SECONDS
from zetcd.errors import Canceled, ZetcdError


def lead[T](client: Client, candidacy: Candidacy, function: Callable[[Leadership], T]) -> T:
    """Campaign again and again, until ``function`` ends without having been canceled."""
    while True:
        with contextlib.ExitStack() as stack:
            if term := _campaign(client, candidacy, stack):
                session, leadership = term
                failure = None
                try:
                    result = function(leadership)
                    if not leadership.canceled.is_set():
                        return result
                except Exception as error:
                    if not leadership.canceled.is_set():
                        raise
                    failure = error
                candidacy.end_canceled_term(failure, is_late=session.is_lost)
        client.wait(RENEW_RETRY_SECONDS)


def _campaign(
    client: Client, candidacy: Candidacy, stack: contextlib.ExitStack
) -> tuple[LeaseSession, Leadership] | None:
    """Begin a term that ends with ``stack``, or return None if the campaign has failed for now."""
    try:
        client.run(candidacy.give_up_lease())
        session = stack.enter_context(_lease(client, candidacy.ttl))
        candidacy.old_lease = session.lease_id
        election = Election(session, candidacy.name)
        election.campaign(candidacy.value)
    except ZetcdError as error:
        if client.is_closed or not candidacy.survives(error):
            raise
        return None
    if session.seconds_left <= candidacy.grace:
        return None
    leadership = candidacy.begin_term(election.key, election.fencing_token)
    stack.callback(leadership.canceled.set)
    _cancel_after(leadership, lambda: _await_grace(session, candidacy.grace, leadership))
    _cancel_after(leadership, lambda: _await_deletion(client, candidacy, leadership))
    return session, leadership


@contextlib.contextmanager
def _lease(client: Client, ttl: int) -> Iterator[LeaseSession]:
    session = LeaseSession(client, ttl)
    try:
        yield session
    finally:
        with logging_failure("resign"):
            session.close()


def _cancel_after(leadership: Leadership, wait: Callable[[], None]) -> None:
    def run() -> None:
        try:
            wait()
        finally:
            leadership.canceled.set()

    threading.Thread(target=run, name="zetcd-lead", daemon=True).start()


def _await_grace(session: LeaseSession, grace: float, leadership: Leadership) -> None:
    while (seconds := session.seconds_left - grace) > 0 and not leadership.canceled.is_set():
        wait_in_process(session.lost, min(seconds, RENEW_RETRY_SECONDS))


def _await_deletion(client: Client, candidacy: Candidacy, leadership: Leadership) -> None:
    def check() -> None:
        if leadership.canceled.is_set():
            raise Canceled

    own = recipe.Ownership(leadership.key, leadership.fencing_token)
    while not leadership.canceled.is_set():
        try:
            client.run(recipe.wait_for_loss(own, check))
            return
        except ZetcdError as error:
            if leadership.canceled.is_set() or client.is_closed or not candidacy.survives(error):
                return
        wait_in_process(leadership.canceled, RENEW_RETRY_SECONDS)
