"""Invariants that are checked between the steps of a lifecycle and at the end."""

from __future__ import annotations

import base64
import contextlib
import json

from tests.compatibility.record import PREVIOUS_RELEASE
from tests.lifecycle.record import PREFIX, SECRET, Contents, Writers
from tests.lifecycle.world import Member, NotYet, World
from zetcd import __version__
from zetcd.client import Client
from zetcd.errors import LimitReached, UserEmpty, ZetcdError
from zetcd.health import Verdict, Writes
from zetcd.health.verdict.evidence import Cause

#: A prefix that is limited to one key and already contains one.
FULL = b"full/"


def check_members(world: World, writers: Writers) -> None:
    """Check that all members agree on the hash and the member list, and have the right keys.

    Each member must have every acknowledged write and no write that was rolled back.
    """
    revision = max(writers.record.acknowledged.copy().values(), default=1)
    hashes = set()
    for member in world.members:
        kvs = world.ask(lambda client: client.get_prefix(PREFIX).kvs, member)
        found = {each.key: (each.value, each.mod_revision) for each in kvs}
        wrong = writers.record.lost_in(found, revision) + writers.record.strangers_in(found)
        assert not wrong, f"{member.name}: {wrong[:10]}"
        hashes.add(world.ask(lambda client: client.hash_kv(revision).hash, member))
        listed = world.ask(lambda client: client.member_list().members, member)
        expected = sorted((each.peer_url,) for each in world.members)
        assert sorted(each.peer_urls for each in listed) == expected, member.name
    assert len(hashes) == 1, f"the members differ at revision {revision}"


def check_bystanders(world: World, writers: Writers) -> None:
    """Check that no response surprised a bystander, and that no list has fewer keys than were acknowledged."""
    wrong = list(world.bystanders.surprises())
    revisions = writers.record.acknowledged.copy().values()
    for name, seen in world.bystanders.lists():
        expected = sum(each <= seen.revision for each in revisions)
        if seen.began >= writers.record.history_began and seen.keys < expected:
            wrong.append(
                f"{name} listed {seen.keys} of {expected} keys at revision {seen.revision}"
            )
    assert not wrong, wrong[:10]


def check_rules(world: World) -> None:
    """Check that authentication and limits are still enforced."""

    def refusals(client: Client) -> None:
        with contextlib.suppress(LimitReached):
            client.put(FULL + b"second", b"")
            raise AssertionError("a put beyond the limit was taken")
        with contextlib.suppress(UserEmpty), world.client(world.up, user="") as stranger:
            stranger.get(FULL)
            raise AssertionError("a read without a log-in was answered")

    world.ask(refusals)


def check_verdict(world: World, writers: Writers) -> None:
    """Check that each member on the current version reports the correct verdict, and that writes match it."""
    has_quorum = len(world.up) > len(world.members) // 2
    judges = [each for each in world.up if not each.is_rolled_back]
    for member in judges:
        world.wait(lambda member=member: _is_true(world, member), f"{member.name} judges right")
    working = [each for each in world.up if has_quorum and not each.trouble]
    for member in working:
        world.wait(
            lambda member=member: _put(world, writers, [member], 10), f"{member.name} writes"
        )
    if failing := [each for each in judges if each not in working]:
        with contextlib.suppress(ZetcdError):
            _put(world, writers, failing, world.short_timeout / 2)
            raise AssertionError("a write was acknowledged where the verdict says that it fails")


def _put(world: World, writers: Writers, members: list[Member], timeout: float) -> bool:
    """Write a key through a newly connected client."""
    with world.client(members, "app", timeout) as client:
        return writers.put(client) > 0


def _is_true(world: World, member: Member) -> bool:
    with Client(member.endpoint, timeout=5.0) as client:
        verdict = client.health()
    said, truth = _said(verdict), _truth(world, member)
    if said != truth:
        raise NotYet(f"{member.name} reports {said}, true is {truth}: {verdict.summary}")
    return True


def _said(verdict: Verdict) -> dict[str, object]:
    return {
        "writes": verdict.writes,
        "troubles": sorted(each.code for each in verdict.findings if each.code in tuple(Cause)),
        "tolerated": verdict.failures_tolerated,
        "voters": verdict.voters,
        "up": {each.name: each.version for each in verdict.members if each.answers},
    }


def _truth(world: World, member: Member) -> dict[str, object]:
    spare = len(world.up) - (len(world.members) // 2 + 1)
    writes = Writes.REFUSED if member.trouble else Writes.WORK
    return {
        "writes": writes if spare >= 0 else Writes.STOPPED,
        "troubles": sorted(each.trouble for each in world.up if each.trouble),
        "tolerated": max(spare, 0),
        "voters": len(world.members),
        "up": {
            each.name: PREVIOUS_RELEASE if each.is_rolled_back else __version__ for each in world.up
        },
    }


def archived(world: World, revision: int) -> Contents:
    """Return the keys at ``revision`` in the archiver's folder."""
    words = ["backup", "get", world.archive, PREFIX.decode(), "--prefix", "--json"]
    shown = world.run("zetcd", *words, *world.archive_flags(), "--to-revision", revision)
    return {
        base64.b64decode(each["key"]): (base64.b64decode(each["value"]), each["mod_revision"])
        for each in map(json.loads, shown.splitlines())
    }


def check_archive(world: World, writers: Writers) -> int:
    """Wait until the archive matches the clients' record of writes, and return the revision that was checked."""
    writers.wait_writes(1)
    revision = max(writers.record.acknowledged.copy().values())

    def has_it() -> bool:
        world.keep_archiving()
        found = archived(world, revision)
        # Until the archiver starts on the current history, the archive's most recent history is the previous one.
        if wrong := writers.record.lost_in(found, revision) + writers.record.strangers_in(found):
            raise NotYet(f"the archive at revision {revision}: {wrong[:10]}")
        return True

    world.wait(has_it, f"revision {revision} is archived")
    return revision


def check_disks(world: World) -> None:
    """After shutdown, check that the archive and data directories are intact and contain no plaintext values."""
    world.run("zetcd", "backup", "verify", world.archive, "--identity", world.archive_key)
    world.run("zetcd", "check", world.rng.choice(world.members).config_path)
    for directory in (world.archive, *(each.data_dir for each in world.members + world.former)):
        for path in directory.rglob("*"):
            assert not (path.is_file() and SECRET in path.read_bytes()), f"{path} is unencrypted"
