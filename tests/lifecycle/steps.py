"""Lifecycle steps: administrative tasks and accidents. Each starts and ends with all members running."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Final, NamedTuple

from tests.compatibility.record import PREVIOUS_RELEASE
from tests.lifecycle.checks import check_archive, check_members, check_verdict
from tests.lifecycle.record import Writers
from tests.lifecycle.world import Member, World, initial_cluster
from tests.peer_security import replace_certificate
from tests.rig.events import absent
from tests.rig.systems import TREE, release, release_missing
from zetcd.client import Client
from zetcd.errors import ExitCode

# --- tasks ------------------------------------------------------------------------------------------


def replace(world: World, writers: Writers) -> None:
    member = world.rng.choice(world.members)
    member.kill()
    check_verdict(world, writers)
    command = (world.up, "member", "replace", member.name)
    world.wait(lambda: world.zetcdctl(*command, "--no-wait") is not None, "a learner is added")
    member.wipe()
    world.configure(member, world.members, "existing")
    member.start()
    world.zetcdctl(*command)


def grow(world: World, _writers: Writers) -> None:
    member = world.new_node()

    def add(client: Client) -> int:
        return (
            _id_of(client, member)
            or client.member_add([member.peer_url], is_learner=True).member.id
        )

    def promote(client: Client) -> None:
        if any(each.is_learner for each in client.member_list().members):
            client.member_promote(added)

    added = world.ask(add)
    world.configure(member, [*world.members, member], "existing")
    world.start(member)
    world.ask(promote)
    world.members.append(member)


def shrink(world: World, writers: Writers) -> None:
    """Remove a member, which may be the leader or may be down, and then grow back to at least three members."""
    member = world.rng.choice(world.members)
    if world.rng.random() < 0.5:
        member.kill()
    world.members.remove(member)

    def remove(client: Client) -> None:
        if member_id := _id_of(client, member):
            client.member_remove(member_id)

    world.ask(remove)
    if member.is_running:
        assert member.wait_exit(member.processes()) == ExitCode.REMOVED
    world.former.append(member)
    check_verdict(world, writers)
    _grow_to_three(world, writers)


def restore_snapshot(world: World, writers: Writers) -> None:
    file = world.directory / "saved.db"

    def save(client: Client) -> None:
        with file.open("wb") as written:
            client.save_snapshot(written.write)

    world.ask(save)
    revision = _revision_of(world, file)
    writers.wait_writes()
    check_archive(world, writers)
    _restore(world, writers, revision, "zetcdutl", "snapshot", "restore", file)


def restore_archive(world: World, writers: Writers) -> None:
    revision = check_archive(world, writers)
    writers.wait_writes()
    source = ("--from", world.archive, *world.archive_flags(), "--to-revision", revision)
    _restore(world, writers, revision, "zetcd", "backup", "restore", *source)


def _restore(world: World, writers: Writers, revision: int, *command: str | Path | int) -> None:
    """Restore the cluster on the founders' machines with the same ids. Other members keep their old data."""
    with writers.stopped():
        world.stop_archiver()
        for member in world.members:
            member.kill()
        world.former = [each for each in world.former + world.members if each not in world.founders]
        world.members = list(world.founders)
        for member in world.members:
            member.wipe()
            world.configure(member, world.members, "new")
            own = ["--name", member.name, "--initial-advertise-peer-urls", member.peer_url]
            own += ["--initial-cluster", initial_cluster(world.members)]
            own += ["--initial-cluster-token", "etcd-cluster"]
            world.run(str(command[0]), *command[1:], "--data-dir", member.data_dir, *own)
        world.start(*world.members)
        _assert_jumped(world, writers)
        _begin_history(world, writers, revision)


def force(world: World, writers: Writers) -> None:
    """Force a new cluster from one member that missed the other members' latest writes."""
    check_archive(world, writers)
    survivor = world.rng.choice(world.members)
    seen = _revision(world, survivor)
    survivor.kill()
    writers.wait_writes()
    with writers.stopped():
        world.stop_archiver()
        for member in world.up:
            member.kill()
            world.former.append(member)
        world.members = [survivor]
        file = world.directory / "survivor.db"
        file.unlink(missing_ok=True)
        world.run("zetcdutl", "export", file, "--data-dir", survivor.data_dir)
        revision = _revision_of(world, file)
        world.run("zetcdutl", "force-new-cluster", "--data-dir", survivor.data_dir)
        world.start(survivor)
        _assert_jumped(world, writers)
        assert revision >= seen, f"{survivor.name} had revision {seen}, and has {revision}"
        _begin_history(world, writers, revision)
    _grow_to_three(world, writers)


def rotate_keys(world: World, _writers: Writers) -> None:
    """Renew the certificate and rotate the disk encryption key."""
    replace_certificate(world.certificate, world.issue("renewed"))
    world.add_disk_key()
    for member in world.rng.sample(world.members, len(world.members)):
        world.restart(member)


def roll_back(world: World, writers: Writers) -> None:
    """Restart some or all members on the previous release."""
    for member in world.rng.sample(world.members, world.rng.randint(1, len(world.members))):
        world.bystanders.leave(member.name)
        member.system = release(PREVIOUS_RELEASE)
        world.restart(member)
        writers.wait_writes(1)


def upgrade(world: World, writers: Writers) -> None:
    for member in world.members:
        if member.is_rolled_back:
            member.system = TREE
            world.restart(member)
            writers.wait_writes(1)


# --- accidents --------------------------------------------------------------------------------------


def lose_disk(world: World, _writers: Writers) -> None:
    """Wipe a member's disk and restart it with its existing settings, even if they are out of date."""
    member = world.rng.choice(world.members)
    member.kill()
    member.wipe()
    world.start(member)


def return_former(world: World, writers: Writers) -> None:
    """Start a former member with its old data, and kill the leader while that member is running."""
    former = world.rng.choice(world.former)
    former.start()
    world.wait(lambda: _has_spoken(former), f"{former.name} runs")
    leader = _leader(world)
    leader.kill()
    writers.wait_writes()
    world.start(leader)
    check_members(world, writers)
    former.kill()


def pause(world: World, writers: Writers) -> None:
    member = _leader(world) if world.rng.random() < 0.5 else world.rng.choice(world.members)
    with absent(member, "frozen"):
        check_verdict(world, writers)


def kill(world: World, writers: Writers) -> None:
    """Kill a random number of members, from one to all of them."""
    victims = world.rng.sample(world.members, world.rng.randint(1, len(world.members)))
    for member in victims:
        member.kill()
    check_verdict(world, writers)
    world.start(*victims)


def kill_actor(world: World, _writers: Writers) -> None:
    member = world.rng.choice(world.members)
    actor = world.rng.choice(("raft-0", "wal-0", "apply-0", "peer-tls-0", "snapshot-0"))
    member.wait_actor_back(actor, member.kill_actor(actor))


# --- helpers ----------------------------------------------------------------------------------------


def _begin_history(world: World, writers: Writers, revision: int) -> None:
    """Record a new history. The next check starts new bystanders, because old watches have positions in the old one."""
    writers.record.go_back(revision)
    world.bystanders.close()


def _assert_jumped(world: World, writers: Writers) -> None:
    assert _revision(world) > max(writers.record.acknowledged.values(), default=0)


def _revision_of(world: World, file: Path) -> int:
    return int(world.run("zetcdutl", "snapshot", "status", file).split(", ")[1])


def _grow_to_three(world: World, writers: Writers) -> None:
    while len(world.members) < 3:
        grow(world, writers)


def _id_of(client: Client, member: Member) -> int:
    listed = client.member_list().members
    return next((each.id for each in listed if member.peer_url in each.peer_urls), 0)


def _revision(world: World, member: Member | None = None) -> int:
    return world.ask(lambda client: client.get(b"any").header.revision, member)


def _leader(world: World) -> Member:
    def leaders() -> list[Member]:
        return [each for each in world.up if each.actor("raft-0").facts.get("role") == "leader"]

    return world.wait(leaders, "a member leads")[0]


def _has_spoken(former: Member) -> bool:
    """Return whether a former member's raft actor is running or the member has been told to shut down."""
    assert former.process is not None
    return former.process.poll() is not None or "term" in dict(former.actor("raft-0").facts)


class Step(NamedTuple):
    """A lifecycle step and the condition under which it can run."""

    run: Callable[[World, Writers], None]
    is_possible: Callable[[World], bool] = lambda _world: True


def _is_upgraded(world: World) -> bool:
    """The manual forbids membership changes in a mixed-version cluster."""
    return not world.is_mixed


STEPS: Final = {
    "replace": Step(replace, _is_upgraded),
    "grow": Step(grow, lambda world: _is_upgraded(world) and len(world.members) < 5),
    "shrink": Step(shrink, _is_upgraded),
    "restore_snapshot": Step(restore_snapshot, _is_upgraded),
    "restore_archive": Step(restore_archive, _is_upgraded),
    "force": Step(force, _is_upgraded),
    "rotate_keys": Step(rotate_keys),
    "roll_back": Step(
        roll_back, lambda world: _is_upgraded(world) and not release_missing(PREVIOUS_RELEASE)
    ),
    "upgrade": Step(upgrade, lambda world: world.is_mixed),
    "lose_disk": Step(lose_disk, _is_upgraded),
    "return_former": Step(return_former, lambda world: _is_upgraded(world) and bool(world.former)),
    "pause": Step(pause),
    "kill": Step(kill),
    "kill_actor": Step(kill_actor),
}
