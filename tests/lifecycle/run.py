"""Runs one lifecycle: bootstraps a cluster, runs seeded random steps, and checks all guarantees after each."""

from __future__ import annotations

import contextlib
import shutil
import tempfile
import time
import traceback
from collections.abc import Callable, Sequence
from pathlib import Path
from random import Random
from typing import Final

import click

from tests.lifecycle import checks
from tests.lifecycle.record import PREFIX, Writers
from tests.lifecycle.steps import STEPS
from tests.lifecycle.troubles import TROUBLES, cut_one_way, draw_trouble
from tests.lifecycle.world import PASSWORDS, World
from tests.surroundings.description import surroundings_of
from tests.surroundings.site import Site, opened_site
from zetcd.client import Client
from zetcd.errors import UserEmpty
from zetcd.messages.auth import PermissionType
from zetcd.messages.limits import Limit, LimitSetRequest, LimitSetResponse
from zetcd.runtime.lmdb.memory_directory import remove_orphans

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
    site: Site | None = None,
) -> None:
    """Run a lifecycle of ``count`` steps, starting with those in ``first``. Raise if a guarantee is violated.

    If ``trouble`` is not given, a fault is chosen at random.
    """
    world = World(directory, Random(seed), site)
    writers = Writers(world)
    with contextlib.closing(world), contextlib.ExitStack() as stack:
        _found(world)
        writers.start()
        stack.callback(writers.stop)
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


def passes(seed: int, steps: int, first: Sequence[str], surroundings: str) -> bool:
    """Run a lifecycle in its own directory and print its progress. If it fails, keep the files."""
    directory = Path(tempfile.mkdtemp(prefix=f"zetcd-lifecycle-{seed}-"))
    began = time.monotonic()

    def tell(text: str) -> None:
        click.echo(f"seed {seed}, {time.monotonic() - began:3.0f} s: {text}")

    try:
        with opened_site(surroundings_of(surroundings, seed), seed) as site:
            tell(str(site.surroundings) if site else "on loopback")
            run_lifecycle(seed, directory, tell, steps, first, site=site)
    except Exception:  # noqa: BLE001 - a lifecycle that breaks has failed, and the next one follows
        tell(f"FAILED; its files are in {directory}\n{traceback.format_exc()}")
        return False
    finally:
        remove_orphans(abandoned=directory)
    tell("passed")
    shutil.rmtree(directory)
    return True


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


def _found(world: World) -> None:
    for member in world.members:
        world.configure(member, world.members, "new")
    world.start(*world.members)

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
