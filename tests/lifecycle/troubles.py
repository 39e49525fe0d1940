"""Faults that leave all members running. The verdict must report each fault and clear it afterward."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from random import Random
from typing import Final

from tests.lifecycle.checks import check_verdict
from tests.lifecycle.record import Writers
from tests.lifecycle.world import Member, NotYet, World
from zetcd.client import Client
from zetcd.errors import ZetcdError
from zetcd.health import Severity, Writes
from zetcd.health.verdict.evidence import Cause

_CONNECTIONS_MAX: Final = 8


def break_audit_log(world: World, writers: Writers) -> None:
    """Move the directory of a required audit log away while no client is writing."""
    logs, away = world.directory / "audit", world.directory / "audit-away"
    logs.mkdir()
    setting = f'[audit]\nfile = "{logs / "log"}"\nrequired = true\n[gateway]'
    with writers.stopped(), _reconfigured(world, setting) as member:
        logs.rename(away)
        member.trouble = Cause.AUDIT
        check_verdict(world, writers)
        away.rename(logs)
        member.trouble = ""
        check_verdict(world, writers)


def use_up_connections(world: World, writers: Writers) -> None:
    setting = f"[gateway]\nconnections-max = {_CONNECTIONS_MAX}"
    with writers.stopped(), _reconfigured(world, setting) as member:
        # A probe would free its connection again, and a new client could take it.
        world.bystanders.leave(member.name)
        with contextlib.ExitStack() as clients:

            def is_full() -> bool:
                with contextlib.suppress(ZetcdError):
                    client = world.client([member], "app", world.short_timeout)
                    clients.enter_context(client).get(b"app/")
                    return False
                return member.actor("etcd-gateway-0").facts["connections"] == str(_CONNECTIONS_MAX)

            world.wait(is_full, "clients have all connections")
            member.trouble = Cause.LISTENER
            check_verdict(world, writers)
        member.trouble = ""
        check_verdict(world, writers)
    world.start_bystanders()


def stop_archiver(world: World, writers: Writers) -> None:
    member = _archiving(world)
    world.stop_archiver()
    _wait_for_backup(world, member, "backup-stopped")
    check_verdict(world, writers)
    world.archiving = member
    world.keep_archiving()
    _wait_for_backup(world, member, None)


def take_archive_away(world: World, writers: Writers) -> None:
    member, away = _archiving(world), world.directory / "archive-away"
    world.archive.rename(away)
    _wait_for_backup(world, member, "backup-behind")
    check_verdict(world, writers)
    away.rename(world.archive)
    _wait_for_backup(world, member, None)


def cut_one_way(world: World, writers: Writers) -> None:
    """Drop packets in one direction between two members until they log the failure. Writes must continue."""
    assert world.site is not None

    def losses() -> int:
        return sum(each.log().count("peer became inactive") for each in world.members)

    before = losses()
    with world.site.one_way(world.members):
        world.wait(lambda: losses() >= before + 2, "both ends have lost each other")
        writers.wait_writes()
    check_verdict(world, writers)


@contextlib.contextmanager
def _reconfigured(world: World, gateway_section: str) -> Iterator[Member]:
    """Run one member with different settings for the duration of the block."""
    member = world.members[-1]
    settings = member.config_path.read_text()
    member.config_path.write_text(settings.replace("[gateway]", gateway_section))
    world.restart(member)
    yield member
    member.config_path.write_text(settings)
    world.restart(member)


def _archiving(world: World) -> Member:
    """Wait for the archiver to start, and return the member that it is archiving."""
    member = world.archiving
    assert member is not None

    def has_begun() -> bool:
        world.keep_archiving()
        status = member.status()
        return status is not None and status.archive is not None

    world.wait(has_begun, "the archiver has begun")
    return member


def _wait_for_backup(world: World, member: Member, code: str | None) -> None:
    """Wait until the member's verdict has the given backup finding, or no backup finding if ``code`` is None."""

    def says_it() -> bool:
        with Client(member.endpoint, timeout=5.0) as client:
            verdict = client.health()
        found = [
            (each.code, each.severity)
            for each in verdict.findings
            if each.code.startswith("backup") and verdict.seen_by in each.members
        ]
        if verdict.writes is not Writes.WORK or found != (
            [(code, Severity.WARNING)] if code else []
        ):
            raise NotYet(f"{member.name} reports {found}: {verdict.summary}")
        return True

    world.wait(says_it, f"{member.name} reports {code}")


TROUBLES: Final = {
    each.__name__: each
    for each in (break_audit_log, use_up_connections, stop_archiver, take_archive_away)
}


def draw_trouble(seed: int, steps: int) -> tuple[int, str]:
    """Choose a random fault. Return the index of the step before which it occurs, and the fault's name."""
    rng = Random(f"trouble {seed}")
    return rng.randrange(max(steps, 1)), rng.choice(list(TROUBLES))
