"""Mutants for locks and elections over the etcd API."""

from __future__ import annotations

from typing import Final

from tests.mutants.mutant import Edit, Mutant, NamedTests

_LOCK: Final = "zetcd/gateway/etcd/lock.py"

LOCKS: Final = (
    Mutant(
        "abandoned lock call deletes the owner's key",
        "a call that is given up deletes its key, although another call has returned it",
        (Edit(_LOCK, "(unless_first,))", "(DeleteRangeRequest(key),))"),),
    ),
    Mutant(
        "waiter trusts its place",
        "a waiter becomes the owner when the older keys are gone, although its own is gone too",
        (Edit(_LOCK, "    if _has(own, place):\n", "    if own.header.revision:\n"),),
        NamedTests(
            (
                (
                    "tests/unit/gateway/etcd/test_lock.py"
                    "::test_of_two_calls_with_one_lease_the_remaining_one_queues_again"
                ),
            ),
            "few runs delete the key of a call that is still waiting",
        ),
    ),
    Mutant(
        "server renews a waiter's lease",
        "the lease of a client that has frozen while it waits never expires",
        (
            Edit(
                "zetcd/gateway/etcd/lock.py",
                "            context.undo = leave_queue(prefix, place.key, place.revision)\n",
                "            context.undo = leave_queue(prefix, place.key, place.revision)\n"
                "            context.own_lease = lease\n",
            ),
        ),
    ),
)
