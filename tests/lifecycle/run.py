"""Runs one lifecycle: bootstraps a cluster, runs seeded random steps, and checks all guarantees after each."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Sequence
from pathlib import Path
from random import Random
from typing import Final

import pytest

from tests.lifecycle import checks
from tests.lifecycle.record import PREFIX, Writers
from tests.lifecycle.steps import STEPS
from tests.lifecycle.troubles import TROUBLES, cut_one_way, draw_trouble
from tests.lifecycle.world import PASSWORDS, World
from tests.rig.bystanders import bystanders_missing
from tests.rig.faults import Fault, equipment, first_missing
from tests.rig.seeds import Say
from tests.rig.surroundings import conditions_of, described
from zetcd.client import Client
from zetcd.errors import UserEmpty
from zetcd.messages.auth import PermissionType
from zetcd.messages.limits import Limit, LimitSetRequest, LimitSetResponse

STEP_COUNT: Final = 5
#: These steps are only possible after certain other steps, so they are preferred whenever they are available.
_RARE: Final = ("upgrade", "return_former")


def run_lifecycle(
    seed: int,
    directory: Path,
    tell: Callable[[str], None],
    count: int = STEP_COUNT,
    first: Sequence[str] = (),
    *,
    trouble: str = "",
    surroundings: str = "",
) -> None:
    """Run a lifecycle of ``count`` steps, starting with those in ``first``. Raise if a guarantee is violated.

    If ``trouble`` is not given, a fault is chosen at random.
    """
    conditions = conditions_of(surroundings, seed)
    if reason := first_missing(conditions) or bystanders_missing():
        pytest.skip(reason)
    tell(described(conditions))
    with equipment(conditions) as equip, contextlib.ExitStack() as stack:
        world = stack.enter_context(
            contextlib.closing(World(directory, Random(seed), conditions, equip))
        )
        writers, site = Writers(world), world.site
        _found(world, conditions)
        stack.enter_context(writers)
        done: list[str] = []
        count = max(count, len(first))
        # Use a separate random generator, so that a seed produces the same steps regardless of the fault.
        trouble_at, drawn = draw_trouble(seed, count)
        trouble = trouble or drawn
        for number in range(count):
            _check(world, writers)
            # The previous release does not detect any of these faults.
            if trouble and number >= trouble_at and not world.is_mixed:
                tell(trouble)
                TROUBLES[trouble](world, writers)
                trouble = ""
                if site is not None and site.surroundings.oneway:
                    tell("cut_one_way")
                    cut_one_way(world, writers)
            if site is not None:
                site.jump()
            done.append(first[number] if number < len(first) else _draw(world, done))
            tell(done[-1])
            STEPS[done[-1]].run(world, writers)
        _check(world, writers)
        tell("last checks")
        checks.check_rules(world)
        checks.check_archive(world, writers)
        writers.stop()
        world.stop_archiver()
        assert [each.stop() for each in world.members] == [0] * len(world.members)
        checks.check_disks(world)
        checks.check_bystanders(world, writers)
        tell(f"{len(writers.record.acknowledged)} writes")


def run_seed(seeds: Sequence[int], directory: Path, say: Say, **options) -> None:
    run_lifecycle(seeds[0], directory, say, **options)


def _draw(world: World, done: list[str]) -> str:
    possible = [name for name, step in STEPS.items() if step.is_possible(world)]
    weights = [1 if name in done else 30 if name in _RARE else 6 for name in possible]
    return world.rng.choices(possible, weights)[0]


def _check(world: World, writers: Writers) -> None:
    world.keep_archiving()
    checks.check_verdict(world, writers)
    checks.check_members(world, writers)
    checks.check_bystanders(world, writers)
    world.start_bystanders()


def _found(world: World, conditions: Sequence[Fault]) -> None:
    for member in world.members:
        world.configure(member, world.members, "new")
    world.start(*world.members)
    for condition in conditions:
        condition.prepare(world)

    def is_set_up() -> bool:
        # Limits are only available over the native protocol. The last setup request enables authentication, so a login
        # error means that setup is complete.
        with contextlib.suppress(UserEmpty), Client(world.members[0].endpoint) as client:
            _set_up(client)
        return True

    world.wait(is_set_up, "users and limits are made")


def _set_up(client: Client) -> None:
    """Create the users and limits, skipping any work that an earlier attempt with an unknown outcome has done."""
    if "app" not in client.role_list().roles:
        client.role_add("app")
    client.role_grant_permission("app", PermissionType.READWRITE, PREFIX, b"app0")
    for user, password in PASSWORDS.items():
        if user not in client.user_list().users:
            client.user_add(user, password)
        client.user_grant_role(user, user)
    client.put(checks.FULL + b"first", b"")
    for limit in (
        Limit("app", keys=100_000, write_rate=1 << 24),
        Limit(prefix=checks.FULL, keys=1),
    ):
        client.call(LimitSetRequest(limit), LimitSetResponse)
    client.auth_enable()
