"""Turns a recovery plan (`zetcd.offline.plan`) into sentences and commands. Commands are indented."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from msgspec.structs import replace

from zetcd.commands.etcd_image import is_in_etcd_image
from zetcd.commands.recovery.sources import SERVICE_CONFIG
from zetcd.config import Config
from zetcd.config.installation import CREDENTIALS_NAME
from zetcd.core.archive.growth import Rivalry
from zetcd.health.verdict import codes
from zetcd.health.verdict.rivalry import rivalry_finding
from zetcd.offline.candidates import Candidate, Candidates
from zetcd.offline.plan import (
    ArchiveEnd,
    Copy,
    Kinship,
    Obstacles,
    Plan,
    Remedy,
    end_of,
    expired_members,
    missed_revision,
    unknown_members,
    usable_members,
)
from zetcd.runtime.files.damaged_files import BEFORE_RECOVERY_NAME
from zetcd.runtime.files.served import missing_data
from zetcd.runtime.peers.own_address import lost_address


@dataclass
class Situation:
    """What ``zetcd recover`` has found out."""

    #: The command as it was typed, without ``--keep``.
    command: str
    source: Path
    config: Config | None = None
    #: The directory that ``init`` or ``join`` wrote, if any.
    setup: Path | None = None
    found: Candidates = field(default_factory=lambda: Candidates("", ()))
    #: A member whose files were read on this machine.
    local: Candidate | None = None
    url: str = ""
    folders: list[ArchiveEnd] = field(default_factory=list)
    #: What could not be read, and why.
    unread: list[str] = field(default_factory=list)
    obstacles: Obstacles = field(default_factory=Obstacles)
    #: Whether there is an archive that could not be read completely.
    is_archive_unknown: bool = False
    rivalry: Rivalry | None = None

    def service_step(self, text: str, verb: str) -> Iterator[str]:
        """Yield a step that starts or stops members, with its command if they are systemd services."""
        if self.source == SERVICE_CONFIG:
            yield from _step(
                text, f"systemctl {verb} zetcd{' zetcd-archive' if self.setup else ''}"
            )
        else:
            yield f"{text}."

    def keeping(self, copy: Copy) -> str:
        """Return the command that prints the plan for ``copy``."""
        return f"{self.command} --keep {shlex.quote(copy.label)}"


def _step(text: str, *commands: str) -> Iterator[str]:
    yield f"{text}:"
    yield from (f"    {each}" for each in commands)


def _names(copies: Iterable[Copy]) -> str:
    return " and ".join(
        f"the archive ({e.label})" if isinstance(e, ArchiveEnd) else e.label for e in copies
    )


def plan_lines(plan: Plan, seen: Situation) -> Iterator[str]:
    """Yield the text of a plan."""
    if any(each.kinship is Kinship.LATER for each in seen.folders):
        yield "The archive shows that this cluster has been recovered or restored since. Check whether it still runs."
    if seen.rivalry is not None:
        finding = rivalry_finding(seen.rivalry.earlier, seen.rivalry.latest)
        yield f"Warning: {finding.text}"
        yield from (f"{each.text} {each.command}".rstrip() for each in finding.steps)
    yield from _cause_lines(seen.found, seen.obstacles, seen.setup)
    if seen.config and seen.local is None and not seen.obstacles.unreadable:
        yield from filter(None, [missing_data(seen.source, seen.config)])
    if plan.remedy is Remedy.ALIVE:
        yield from _alive(plan, seen)
    elif plan.remedy is Remedy.UNBLOCK:
        yield from _unblock(seen)
    elif plan.remedy is Remedy.WAIT:
        yield from _step(
            "The members are still reading their files or electing a leader. See zetcd status, and try again",
            seen.command,
        )
    elif plan.remedy is Remedy.FIND:
        yield from _find(plan, seen)
    elif plan.remedy is Remedy.CHOOSE:
        if plan.kept is None:
            yield "No data of a member was found. If other members remain, run zetcd recover on their machines."
        else:
            yield "The copies have continued separately, so each may have writes that another lacks. Choose one."
        yield from _choices(plan, seen)
    elif plan.remedy is Remedy.NONE:
        yield from _serving(plan, seen)
    else:
        yield from _unknown(plan, seen)
        yield from _outcome(plan, seen)
        yield ""
        yield from _steps(plan, seen)


def _alive(plan: Plan, seen: Situation) -> Iterator[str]:
    yield f"The cluster is alive: {_names(plan.rivals)} is still growing, so other machines are accepting writes."
    yield "A recovery here would start a second cluster and lose those writes, so no plan is offered."
    kinships = {each.kinship for each in seen.folders if each in plan.rivals}
    if Kinship.LATER in kinships:
        yield 'This member has been left out. See "Two histories" in: zetcd manual troubleshooting'
    elif Kinship.FORK in kinships or any(each.contradicts for each in seen.found.members):
        yield 'The logs have diverged. See "An old disk" in: zetcd manual troubleshooting'
    elif seen.found.members:
        yield "Start this member if it is stopped, and repair its connection to the others. It catches up by itself."
    yield from _step(
        "To see the cluster's state, run this on another member's machine", "zetcd status"
    )


def _unblock(seen: Situation) -> Iterator[str]:
    for each in seen.obstacles.unreadable:
        yield f"The data of {each} is unknown, and may be intact. A member locks its files while it starts or stops."
    yield from _step(
        "To lose nothing, remove the cause above, let the member start, and try again", seen.command
    )
    if not seen.found.members:
        yield "If other members remain, run zetcd recover on their machines."
    yield 'If the cause is permanent, see "Plan a recovery" in: zetcd manual troubleshooting'


def _unknown(plan: Plan, seen: Situation) -> Iterator[str]:
    """Name the sources that a plan would give up unseen."""
    names = [*(each.label for each in unknown_members(seen.found)), *seen.obstacles.unreadable]
    names += ["the archive"] if seen.is_archive_unknown else []
    if not seen.found.members:
        names.append("any other members")
    if names and plan.remedy.loses_data:
        yield f"These sources are unknown, and may have newer data: {', '.join(names)}."
        yield f"To lose nothing, bring them back or wait for them, and then run: {seen.command}"
        yield "A cluster that this machine cannot reach may still be serving, even if its archive is silent."
        yield ""
    elif seen.is_archive_unknown:
        yield "The archive is unknown. If this cluster has been restored elsewhere, do not start its members."


def _serving(plan: Plan, seen: Situation) -> Iterator[str]:
    # A folder that the cluster has just begun cannot be compared yet.
    rivals = [
        e for e in plan.rivals if isinstance(e, Candidate) or e.kinship is not Kinship.UNKNOWN
    ]
    state = "but it may have lost acknowledged writes" if rivals else "and needs no recovery"
    if not rivals and (seen.unread or plan.rivals):
        state = "but not every copy could be compared with it"
    if not rivals and seen.rivalry is not None:
        state = "but its clients may be divided between two clusters"
    yield f"The cluster has a quorum, {state}. For details, run: zetcdctl status"
    if absent := _names(each for each in seen.found.members if not each.is_running):
        yield f"If its disks are old copies, {absent} may have newer data. Start every member, and run this again."
    for each in rivals:
        yield f"To go back to the writes that only {_names([each])} may have: {seen.keeping(each)}"
    yield (
        'To undo a mistaken change or deletion, use zetcd backup revert. See "Undo a mistake" in: zetcd manual backups'
    )
    # An only member has a quorum at any address.
    if (
        seen.config
        and len(seen.found.members) == 1
        and lost_address(seen.config.initial_advertise_peer_urls)
    ):
        yield from _readdress(seen)


def _choices(plan: Plan, seen: Situation) -> Iterator[str]:
    copies = [each for each in (plan.kept, *plan.rivals) if each is not None]
    for each in copies:
        yield from _step(
            f"To see the plan that continues from {_names([each])}", seen.keeping(each)
        )
    if not copies:
        yield "If no member has data, restore a backup. See: zetcd manual backups"


def _find(plan: Plan, seen: Situation) -> Iterator[str]:
    members = seen.found.members
    if unheard := list(seen.obstacles.unheard):
        yield _unheard_text(unheard)
        return
    unknown = _names(each for each in members if each.recoverable is None)
    yield f"Could not read {unknown}, whose data may be newer."
    if any(codes.ADDRESS_LOST in each.findings for each in members) and not seen.source.is_dir():
        yield from _readdress(seen)
    else:
        yield from seen.service_step(
            "On every machine, start the member if you can", "start --no-block"
        )
    yield from _step("Then compare the copies again", seen.command)
    yield (
        "For a member that cannot start, run zetcd survivor -w json > NAME.json on its machine, and then here: "
        f"zetcd recover {shlex.quote(str(seen.source))} NAME.json"
    )
    yield ""
    yield f"Continue without {unknown} only if that data is permanently lost, or you may get two clusters."
    if plan.kept is not None and all(
        isinstance(e, ArchiveEnd) and e.kinship is Kinship.SAME for e in plan.rivals
    ):
        yield f"The newest copy that could be read is {_names(plan.rivals or [plan.kept])}."
    yield from _choices(plan, seen)


def _readdress(seen: Situation) -> Iterator[str]:
    arguments = sorted(f"{each.label}=ADDRESS" for each in seen.found.members)
    arguments += [] if seen.source == SERVICE_CONFIG else ["--dir", str(seen.source.parent)]
    yield "This machine lacks the address that it advertises. If it is a clone, for example in a drill, shut it down."
    yield from _step(
        "On every machine, if the addresses have changed, fill them in and run",
        shlex.join(["zetcd", "readdress", *arguments]),
    )


def _outcome(plan: Plan, seen: Situation) -> Iterator[str]:
    """Name the copy that the plan keeps, and what it loses."""
    kept = plan.kept
    assert kept is not None
    newest = "" if plan.rivals else ", the newest copy that could be read"
    yield f"This plan continues from {_names([kept])}{newest}."
    if plan.remedy is Remedy.START and isinstance(kept, Candidate) and not plan.rivals:
        yield f"It loses nothing, unless these disks are old copies that lack writes after entry {end_of(kept).index}."
    elif plan.remedy is not Remedy.REFILL:
        last = kept.last_entry if isinstance(kept, ArchiveEnd) else end_of(kept).index
        yield f"It loses any write after entry {last}, even if it was acknowledged. It deletes no files."
    for each in plan.rivals:
        yield f"It loses the writes that only {_names([each])} may have. To keep those instead: {seen.keeping(each)}"
    if plan.remedy is Remedy.RESTORE and not plan.rivals:
        for member in usable_members(seen.found)[:1]:
            yield "If old copies have served since they returned, it also loses the writes that they accepted."
            yield f"To go back to the older data of {member.label} instead: {seen.keeping(member)}"


def _steps(plan: Plan, seen: Situation) -> Iterator[str]:
    kept = plan.kept
    assert kept is not None
    if isinstance(kept, ArchiveEnd):
        yield from _restore(kept, seen)
    elif plan.remedy is Remedy.START:
        text = f"On every machine, beginning with {kept.label}, start the member unless it runs"
        yield from seen.service_step(text, "start --no-block")
        if len(seen.found.members) > 2:
            yield "Once a majority runs, wait for a leader before you start the rest."
        yield from _step("Then check the result", seen.command)
    elif plan.remedy is Remedy.REFILL:
        where = f"On {_names(each for each in seen.found.members if each.contradicts)}"
        yield from seen.service_step(f"{where}, stop the member", "stop")
        yield from _move_aside(where, seen, _suffix())
        if seen.setup is None:
            yield f"{where}, set initial-cluster-state to existing, and list every member in initial-cluster."
        yield from seen.service_step(f"{where}, start the member", "start")
    elif plan.remedy is Remedy.FORCE:
        yield from _force(kept, seen)
    else:
        yield from seen.service_step("On every machine, stop the member", "stop")
        yield from _rejoin(kept, plan, seen)


def _rejoin(kept: Candidate, plan: Plan, seen: Situation) -> Iterator[str]:
    flags = ["--accept-loss"] if any(isinstance(each, Candidate) for each in plan.rivals) else []
    paths = "" if seen.source == SERVICE_CONFIG else " with that member's paths"
    if stopped := _names(each for each in seen.found.members if not each.is_running):
        yield f"If the address of {stopped} has changed, start the members at their new addresses, and get a new plan."
    yield from _step(
        f"On every machine, run this{paths}",
        _recover_line(seen.found, kept, seen.source, *flags, folders=seen.folders),
    )
    yield from seen.service_step(
        f"On every machine, beginning with {kept.label}, start the member", "start"
    )


def _force(kept: Candidate, seen: Situation) -> Iterator[str]:
    if not kept.data_dir and seen.config and seen.setup == SERVICE_CONFIG.parent:
        # `init` and `join` use the same paths on every machine.
        kept = replace(kept, data_dir=seen.config.data_dir, wal_dir=seen.config.wal_dir)
    if not kept.data_dir:
        yield from _elsewhere_lines(
            kept, *(("--archive", seen.url) if seen.url and not seen.setup else ())
        )
        return
    yield from seen.service_step("On every machine, stop the member", "stop")
    key_file = seen.config.encryption_key_file if seen.config else ""
    key = f"ZETCD_ENCRYPTION_KEY_FILE={shlex.quote(key_file)} " if key_file else ""
    yield from _step(
        f"On {kept.label}, and nowhere else, run", key + _force_line(kept, seen.folders)
    )
    if seen.url:
        place = [
            "--data-dir",
            kept.data_dir,
            *(["--wal-dir", kept.wal_dir] if kept.wal_dir else []),
        ]
        yield from _step(
            f"On {kept.label}, make the new cluster the default for later restores",
            shlex.join(["zetcd", "backup", "take-over", *place]),
        )
    yield from seen.service_step(f"On {kept.label}, start the member", "start")
    if len(seen.found.members) > 1:
        yield (
            'Never start the other members with their old data. To add members, see "Join new machines" in: '
            "zetcd manual troubleshooting"
        )


def _suffix() -> str:
    return f".{BEFORE_RECOVERY_NAME}-{datetime.now(UTC):%Y%m%dT%H%M%SZ}"


def _move_line(directory: Path, suffix: str) -> str:
    old, new = shlex.quote(str(directory)), shlex.quote(f"{directory}{suffix}")
    if not directory.is_mount():
        return f"mv -T {old} {new}"
    entries = f"{old} -mindepth 1 -maxdepth 1"
    if is_in_etcd_image():
        # A directory beside the volume would be lost with the container.
        new = shlex.quote(str(directory / suffix.lstrip(".")))
        entries += f" ! -name '{BEFORE_RECOVERY_NAME}-*'"
    return f"mkdir -m 700 {new} && find {entries} -exec mv -t {new} {{}} +"


def _move_aside(where: str, seen: Situation, suffix: str, *more: Path) -> Iterator[str]:
    config = seen.config
    if config is None:
        yield f"{where}, move the member's data directory and its log aside."
        return
    paths = [*more, Path(config.data_dir), Path(config.wal_dir)]
    outer = [each for each in dict.fromkeys(paths) if set(each.parents).isdisjoint(paths)]
    moves = (_move_line(each, suffix) for each in outer)
    yield from _step(f"{where}, move the member's files aside, with that member's paths", *moves)


def _restore(kept: ArchiveEnd, seen: Situation) -> Iterator[str]:
    if seen.setup is None:
        options = ["--from", seen.url, "--cluster", kept.label, "--to-entry", str(kept.last_entry)]
        options.append("--take-over")
        yield 'Follow "Restore from the archive" in: zetcd manual own-authority'
        yield from _step(
            "On every machine, select the data with these options", shlex.join(options)
        )
        return
    suffix, place = _suffix(), [] if seen.source == SERVICE_CONFIG else ["--dir", str(seen.setup)]
    credentials = shlex.quote(f"{seen.setup}{suffix}/{CREDENTIALS_NAME}")
    restore = [
        "zetcd",
        "init",
        "--restore",
        "recovery.secret",
        "--archive",
        seen.url,
        "--cluster",
        kept.label,
        *place,
    ]
    yield "First copy the recovery file to this machine as recovery.secret, and stop applications that hold locks."
    yield from seen.service_step("On every machine, stop the member and its archiver", "stop")
    yield from _move_aside("On every machine", seen, suffix, seen.setup)
    yield from _step(
        "On this machine, restore, with any --name, --address and --port that it needs",
        f"(set -a; . {credentials}; {shlex.join(restore)}) && rm recovery.secret",
    )
    if len(seen.found.members) != 1:
        yield from _step(
            f"On every other machine, fetch {seen.setup}/join.secret from this one, and join likewise",
            f"{shlex.join(['zetcd', 'join', 'join.secret', *place])} && rm join.secret",
        )
    yield "Afterward, reapply your changes to config.toml."


def _cause_lines(found: Candidates, obstacles: Obstacles, setup: Path | None) -> Iterator[str]:
    """Name the causes that can be removed without any loss. ``setup`` is the directory that ``init`` wrote."""
    yield from obstacles.full_disks
    expired = {*obstacles.expired, *(each.label for each in expired_members(found))}
    if names := " and ".join(sorted(expired)):
        yield f"A certificate on {names} has expired, so the connections that use it fail."
        if setup is None:
            yield "Renew the certificates on every machine. For the procedure, see: zetcd manual troubleshooting"
        else:
            place = [] if setup == SERVICE_CONFIG.parent else ["--dir", str(setup)]
            yield "On every machine, renew the certificates:"
            yield f"    {shlex.join(['zetcd', 'renew', *place])}"


def _elsewhere_lines(kept: Candidate, *flags: str) -> Iterator[str]:
    """Send the administrator to the machine of ``kept``, whose paths are not known here."""
    yield f"On {kept.label}, while its member still runs, get the commands with that member's paths:"
    yield f"    {shlex.join(['zetcd', 'recover', *flags, '--keep', kept.label])}"


def _unheard_text(members: list[Candidate]) -> str:
    """Explain why no cluster should be forced beside members that run but were not compared."""
    return (
        f"These members are running, but were not compared: {', '.join(each.label for each in members)}. They may "
        "be serving without this member, so a recovery here could start a second cluster. Run zetcd recover on one "
        "of their machines. If they have no data, stop them and try again."
    )


def _limits(kept: Candidate, others: Sequence[Candidate | ArchiveEnd]) -> list[str]:
    assert kept.recoverable is not None
    above = missed_revision(kept, others)
    flags = ["--above-revision", str(above)] if above else []
    return [*flags, "--min-index", str(kept.recoverable.index)]


def _force_line(kept: Candidate, folders: Sequence[ArchiveEnd] = ()) -> str:
    """Return the command that makes ``kept`` the only member."""
    command = ["zetcdutl", "force-new-cluster", "--data-dir", kept.data_dir]
    return shlex.join([*command, *_wal_flags(kept), *_limits(kept, folders)])


def _recover_line(
    found: Candidates,
    kept: Candidate,
    source: Path,
    *flags: str,
    folders: Sequence[ArchiveEnd] = (),
) -> str:
    """Return the command with which every member continues from the data of ``kept``."""
    command = ["zetcd", "recover", "--history", found.history or "0", "--survivor", kept.id, *flags]
    for each in sorted(found.members, key=lambda each: each.id):
        if each.configured_urls:
            command += ["--moved", f"{each.id}={','.join(each.configured_urls)}"]
    command += _limits(kept, [*found.members, *folders])
    for each in found.members:
        if each.data_dir == str(source.absolute()):
            command += _wal_flags(each)
    if source != SERVICE_CONFIG and source.suffix != ".json":
        command.append(str(source))
    return shlex.join(command)


def _wal_flags(member: Candidate) -> list[str]:
    return [] if member.wal_dir in ("", f"{member.data_dir}/wal") else ["--wal-dir", member.wal_dir]
