"""Adds this machine to a running cluster as a learner and promotes it.

The functions in this module raise `SetupError` on failure.
"""

from __future__ import annotations

import time
from contextlib import suppress
from typing import Final

from zetcd.client import Client
from zetcd.config import Config
from zetcd.errors import (
    ExitCode,
    LearnerNotReady,
    MemberNotLearner,
    RetryClass,
    TooManyLearners,
    ZetcdError,
)
from zetcd.health.replacement import Action, successor_step
from zetcd.health.verdict import Verdict
from zetcd.messages.cluster import Member
from zetcd.setup.host import Host
from zetcd.setup.report import SetupError, print_line

_POLL_SECONDS: Final = 0.25
#: How long to wait for another machine to finish joining, or for the new member to start responding.
_TIMEOUT_SECONDS: Final = 60.0
#: How long the learner may take to catch up. The timeout is generous because a learner reports no progress while it is
#: receiving a snapshot.
_CATCH_UP_SECONDS: Final = 3600.0
_PROGRESS_SECONDS: Final = 5.0


def is_local_member(member: Member, config: Config) -> bool:
    """Return whether a member is registered with this machine's peer URL."""
    return config.initial_advertise_peer_urls[0] in member.peer_urls


def add(host: Host, client: Client, config: Config) -> Member:
    """Add this machine as a learner, after waiting for any other machine to finish joining."""
    urls = config.initial_advertise_peer_urls
    if not host.announce_change(f"add a learner at {urls[0]}"):
        return Member(0, is_learner=True)
    for _ in range(int(_TIMEOUT_SECONDS / _PROGRESS_SECONDS)):
        with suppress(TooManyLearners):
            return client.member_add(urls, is_learner=True).member
        print_line("  waiting for another learner to be promoted")
        time.sleep(_PROGRESS_SECONDS)
    raise SetupError(
        "the cluster already has a learner (see zetcdctl member list). Finish setting up that learner, or "
        "remove it with zetcdctl member remove",
        ExitCode.JOIN,
    )


def promote(client: Client, own: Member) -> Verdict:
    """Promote a learner once it has caught up, and return a health verdict that lists it as a voter."""
    began = last_contact = time.monotonic()
    report_at = began + _PROGRESS_SECONDS
    while True:
        try:
            move = successor_step(own, verdict := client.health())
            if move.action is Action.DONE:
                return verdict
            if any(each.id == f"{own.id:x}" and each.answers for each in verdict.members):
                last_contact = time.monotonic()
            if move.action is Action.PROMOTE:
                with suppress(LearnerNotReady, MemberNotLearner):
                    client.member_promote(own.id)
            text = move.text
        except ZetcdError as error:
            # A change of leader or a timeout must not leave a learner behind. Both calls are safe to repeat.
            if error.retry is RetryClass.NEVER:
                raise
            text = f"Waiting for the cluster ({error})."
        now = time.monotonic()
        if now - last_contact > _TIMEOUT_SECONDS or now - began > _CATCH_UP_SECONDS:
            raise SetupError(
                f"{own.name} is not a voting member yet. {text} Check the member's logs, then run this "
                "command again",
                ExitCode.JOIN,
            )
        if text and now >= report_at:
            report_at = now + _PROGRESS_SECONDS
            print_line(f"  {text}")
        time.sleep(_POLL_SECONDS)
