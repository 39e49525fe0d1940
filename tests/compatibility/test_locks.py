"""Compares what seeded sequences of lock and election calls do in the Python clients of several versions.

A sequence is compared up to its first difference, after which the versions are in different states. Set
``ZETCD_LOCK_SEEDS`` to play more sequences.
"""

import json
import os
import random
import subprocess
import sys
from functools import cache
from types import SimpleNamespace

import pytest

from tests.compatibility import lock_player, released
from tests.compatibility.lock_player import CLASSES, LASTING
from zetcd.testing import Cluster

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not released.is_in_history(), reason="needs the git history"),
]

ACQUISITIONS = ("acquire", "try_acquire", "enter", "campaign")
ACTIONS = {
    "lock": ("acquire", "try_acquire", "try_acquire", "release", "enter", "enter", "exit"),
    "election": ("campaign", "campaign", "proclaim", "resign"),
}


def sequence(seed):
    rng = random.Random(seed)
    style, kind = rng.choice(["threads", "tasks"]), rng.choice(["lock", "lock", "election"])
    callers, steps = rng.choices([*LASTING, "new", "job"], k=2), []
    while len(steps) < 10:
        who, action = rng.choice(callers), rng.choice(ACTIONS[kind])
        if rng.random() < 0.25:
            steps.append(("cluster", rng.choice(["delete", "delete", "rival"])))
        elif who in LASTING or action not in ("enter", "exit"):
            steps.append((who, action))
    if rng.random() < 0.3:
        steps.insert(rng.randrange(2, 10), ("cluster", "revoke"))
    return style, kind, steps


FIRST_ACQUISITIONS = [
    (style, kind, [*rival, ("first", action)])
    for style, kind in CLASSES
    for action in ACQUISITIONS
    for rival in ([], [("cluster", "rival")])
    if action in ACTIONS[kind]
]
#: A task awaits one acquisition in a new task and then makes another, with and without the key.
SECOND_ACQUISITIONS = [
    ("tasks", kind, [("job", action), *loss, (who, action)])
    for kind, action in (("lock", "acquire"), ("lock", "try_acquire"), ("election", "campaign"))
    for loss in ([], [("cluster", "delete")])
    for who in ("first", "job")
]
SEEDS = range(int(os.getenv("ZETCD_LOCK_SEEDS", "80")))
SEQUENCES = [*FIRST_ACQUISITIONS, *SECOND_ACQUISITIONS, *map(sequence, SEEDS)]


def is_refused_in_block(step):
    """Return whether today's client refuses a nested acquisition without its key, and writes nothing."""
    return (
        step.acquires
        and step.who == step.holder in step.before["blocks"]
        and not step.before["is_owner"]
        and step.new["result"] in ("refused", "SessionExpired")
        and step.new["queue"] == step.before["queue"]
    )


def is_blocked(seen, before):
    return seen["result"] in ("refused", "waits") and all(
        seen[each] == before[each] for each in ("is_held", "queue")
    )


def is_receiver(step):
    return step.style == "tasks" and step.holder == "job" and step.who in ("first", "job")


def may_resume(step):
    return is_receiver(step) and not step.before["is_owner"]


#: The wrong results of each release, and how to recognize them.
CORRECTED = {
    "0.5.0": {
        "a second caller took over the hold of the first": lambda step: (
            step.acquires
            and step.holder
            and (step.who != step.holder or step.who not in LASTING)
            and not may_resume(step)
            and is_blocked(step.new, step.before)
        ),
        "a nested acquisition competed again, although its block had lost the lock": is_refused_in_block,
        "an inner release ended the hold of the enclosing block": lambda step: (
            step.action in ("release", "exit")
            and step.holder in step.new["blocks"]
            and step.acquisitions > 1
            and step.new["is_held"]
        ),
        "the end of a block released a hold that it had not acquired": lambda step: (
            step.action == "exit"
            and (step.who != step.holder or step.who in step.new["blocks"])
            and step.new["is_held"]
        ),
    },
    "0.6.0": {
        "a nested acquisition succeeded without its key": is_refused_in_block,
        "a task was blocked by an acquisition that it had awaited, although the key was gone": lambda step: (
            step.acquires
            and may_resume(step)
            and is_blocked(step.old, step.before)
            and step.new["is_held"] == (step.new["result"] == "ok")
        ),
    },
    "0.7.0": {
        "a task that acquired for its workers let two of them hold the lock": lambda step: (
            step.acquires
            and is_receiver(step)
            and step.before["is_owner"]
            and step.old["result"] == "ok"
            and is_blocked(step.new, step.before)
        ),
    },
    "0.8.0": {},
    "0.9.0": {},
    "0.10.0": {},
    "0.11.0": {},
    "0.12.0": {},
}


@pytest.fixture(scope="module")
def played():
    @cache
    def play(release=None):
        output = subprocess.check_output(
            [sys.executable, "-P", lock_player.__file__, cluster.endpoints],
            input=json.dumps(SEQUENCES).encode(),
            env=os.environ | (released.environment_of(release) if release else {}),
        )
        return json.loads(output)

    with Cluster() as cluster:
        yield play


def first_difference(style, steps, olds, news):
    step = SimpleNamespace(style=style, holder=None, acquisitions=0, before=None)
    for (who, action), old, new in zip(steps, olds, news, strict=True):
        vars(step).update(who=who, action=action, acquires=action in ACQUISITIONS, old=old, new=new)
        if old | {"requests": 0} != new | {"requests": 0}:
            return step
        if step.acquires and new["result"] == "ok":
            step.holder, step.acquisitions = who, step.acquisitions + 1
        elif not new["is_held"]:
            step.holder, step.acquisitions = None, 0
        step.before = new
    return None


@pytest.mark.parametrize("release", CORRECTED)
def test_every_difference_from_a_release_is_a_corrected_wrong_result(played, release):
    seen = set()
    for (style, _, steps), old, new in zip(SEQUENCES, played(release), played(), strict=True):
        if step := first_difference(style, steps, old, new):
            reasons = {reason for reason, applies in CORRECTED[release].items() if applies(step)}
            assert reasons, f"{steps}: {step}"
            seen |= reasons
    assert seen == set(CORRECTED[release])


def test_every_successful_acquisition_asks_the_cluster_and_has_the_oldest_key(played):
    for (_, _, steps), results in zip(SEQUENCES, played(), strict=True):
        for (_, action), seen in zip(steps, results, strict=True):
            if action in ACQUISITIONS and seen["result"] == "ok":
                assert seen["is_owner"], steps
                assert seen["requests"], steps


def test_a_first_acquisition_takes_no_more_requests_than_in_0_6_0(played):
    for case, old, new in zip(FIRST_ACQUISITIONS, played("0.6.0"), played(), strict=False):
        assert 0 < new[-1]["requests"] <= old[-1]["requests"], case
