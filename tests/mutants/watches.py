"""Mutants for a watcher's start revision and for ordering within a watch stream."""

from __future__ import annotations

from typing import Final

from tests.mutants.mutant import Edit, Mutant, NamedTests

_WATCHES: Final = "zetcd/gateway/watches/watches.py"
_REQUEST: Final = "zetcd/core/watch/request.py"
_TESTS: Final = NamedTests(
    ("tests/unit/gateway/watches/test_watches.py",),
    "takes a member that is behind when a watcher is created",
)

WATCHES: Final = (
    Mutant(
        "watcher from now without a read index",
        "a follower delivers a write that was acknowledged before the watcher was created",
        (Edit(_WATCHES, "_is_from_now(request) and not stream.is_confirmed", "False"),),
    ),
    Mutant(
        "watcher from now with an earlier read index",
        "a creation uses the index of an earlier one of its stream",
        (
            Edit(
                "zetcd/gateway/watches/session.py",
                "self.arrived = []\n            self.is_confirmed = False\n",
                "self.arrived = []\n",
            ),
        ),
        _TESTS,
    ),
    Mutant(
        "watcher from now in a store that is rebuilt",
        "watch begins at its own store's revision, although the gateway has confirmed a later one",
        (Edit(_REQUEST, "max(hub.store_revision, stream.revision)", "hub.store_revision"),),
        _TESTS,
    ),
    Mutant(
        "revision falls in a watch stream",
        "the answer to a cancellation names a lower revision than that to the creation",
        (Edit(_REQUEST, "max(hub.revision, stream.revision)", "hub.revision"),),
        _TESTS,
    ),
    Mutant(
        "cancellation lost with watch",
        "a new watch actor is not told of a cancellation that came behind an unanswered creation",
        (
            Edit(
                "zetcd/gateway/watches/position.py",
                "        self.outstanding.append(request)\n",
                "",
            ),
        ),
        _TESTS,
    ),
    Mutant(
        "event after a revocation at a member that is behind",
        "a watcher that cannot be authorized during a replay gets its events",
        (Edit(_WATCHES, "obstacle is not None and body.events != NO_EVENTS", "False"),),
        _TESTS,
    ),
)
