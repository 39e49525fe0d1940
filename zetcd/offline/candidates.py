"""Determines each member's recoverable data for `zetcd survivor`, by querying members and reading files."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing, suppress
from typing import Final

import msgspec
from msgspec.structs import replace

from zetcd.common.presence import is_dir
from zetcd.common.scalars import NodeID
from zetcd.config import Config
from zetcd.core.raft.lone_member import conf_after
from zetcd.errors import DataDirMismatch, InvalidArgument, WalCorruption
from zetcd.health import MemberState, Writes
from zetcd.health.survivor import rank_survivors, with_terms
from zetcd.health.verdict import codes
from zetcd.messages.raft import ConfState
from zetcd.messages.recovery import Recoverable
from zetcd.offline.check.log_check import Progress
from zetcd.offline.check.member_lock import MemberPaths, lock_directories
from zetcd.offline.lone_member import conf_at_end, is_listening
from zetcd.offline.survey import Survey, no_log
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.history_file import read_history_file
from zetcd.supervision.node_status import NodeStatus
from zetcd.supervision.status_query import query_status

CONTRADICTS: Final = codes.MEMBER_CONTRADICTS


class Candidate(msgspec.Struct, frozen=True):
    """A member whose data could be used to recover the cluster after quorum loss."""

    #: The member's id, in hexadecimal.
    id: str
    name: str = ""
    #: The data that can be recovered from the member, or None if unknown.
    recoverable: Recoverable | None = None
    is_running: bool = False
    #: The member's directories. They are empty strings if this candidate was reported by another member instead of
    #: being read from its own files.
    data_dir: str = ""
    wal_dir: str = ""
    #: The member's peer URLs in the member list, and those in its configuration if it has moved.
    peer_urls: tuple[str, ...] = ()
    configured_urls: tuple[str, ...] = ()
    #: The codes of the health findings that name this member.
    findings: tuple[str, ...] = ()
    #: The ids of the voters according to the member's own files, if they were read.
    voters: tuple[str, ...] = ()

    @property
    def label(self) -> str:
        """The member's name, or its id if the name is unknown."""
        return self.name or self.id

    @property
    def contradicts(self) -> bool:
        """Whether the member has committed other entries than a leader."""
        return CONTRADICTS in self.findings


class Candidates(msgspec.Struct, frozen=True):
    """The survivor candidates in a cluster.

    This struct defines the JSON format that `zetcd survivor` prints and reads, so fields can be added but not changed
    or removed.
    """

    cluster_id: str
    #: The cluster's members. In the result of `merge_candidates`, the best candidate comes first.
    members: tuple[Candidate, ...]
    #: The cluster's history id, or empty if unknown.
    history: str = ""
    #: Whether a running member has reported that the cluster has a quorum.
    has_quorum: bool = False
    #: The id of the best candidate among the members whose recoverable data is known. It is empty if there is no
    #: candidate or no survivor is needed.
    survivor: str = ""


def candidates_at(config: Config, progress: Progress) -> Candidates:
    """Return the local member's recoverable state. If the member is running, include its reachable peers.

    Raises:
        DataDirMismatch: the member does not exist, or it is running but not responding.
        OSError: the member's files cannot be read.
    """
    paths, status = MemberPaths.of_config(config), query_status(config).status
    found = (
        _stopped_candidates(paths, progress)
        if status is None
        else _running_candidates(paths, status, progress)
    )
    with suppress(WalCorruption, OSError):
        state, (own, *others) = read_history_file(OSFileSystem(), config.wal_dir)[1], found.members
        if own.recoverable is not None and state.history.id:
            own = replace(own, recoverable=with_terms(own.recoverable, state))
            if state.divergence is not None and not own.is_running:
                own = replace(own, findings=(CONTRADICTS,))
            return replace(found, members=(own, *others), history=f"{state.history.id:016x}")
    return found


def unheard_members(found: Candidates) -> list[Candidate]:
    """Return the members that run but were not compared. They may have been recovered without this one."""
    unknown = (each for each in found.members if each.recoverable is None and not each.is_running)
    return [
        e
        for e in unknown
        if codes.FOREIGN_HISTORY in e.findings or any(map(is_listening, e.peer_urls))
    ]


def _survey_member(member: Candidate, survey: Survey) -> Candidate:
    data_dir, wal_dir = survey.paths.data_dir.absolute(), survey.paths.wal_dir.absolute()
    end, log = survey.recovery.recoverable, survey.log
    if (
        log
        and end.index > log.index.last_index
        and not member.is_running
        and log.is_too_short_for(conf_at_end(log), end.index)
    ):
        end = replace(end, is_intact=False)
    return replace(
        member,
        recoverable=replace(end, revision=survey.revisions.get(end.index, 0)),
        data_dir=str(data_dir),
        wal_dir=str(wal_dir),
        voters=tuple(f"{each:x}" for each in _logged_voters(survey)),
    )


def _stopped_candidates(paths: MemberPaths, progress: Progress) -> Candidates:
    if not is_dir(paths.wal_dir):
        raise no_log(paths)
    with lock_directories(paths), closing(Survey(paths, progress)) as survey:
        if survey.identity is None:
            raise survey.log_error or no_log(paths)
        own = _survey_member(Candidate(f"{survey.identity.member_id:x}"), survey)
        listed = (
            Candidate(f"{e.id:x}", e.name, peer_urls=e.peer_urls)
            for e in survey.members.values()
            if e.name
        )
        unnamed = (Candidate(each) for each in own.voters if int(each, 16) not in survey.members)
        return Candidates(f"{survey.identity.cluster_id:x}", (own, *listed, *unnamed))


def _logged_voters(survey: Survey) -> Sequence[NodeID]:
    """Return the voters according to the log and the checkpoints, because a power failure leaves no store."""
    if survey.log is not None:
        return conf_at_end(survey.log).voters
    base = survey.recovery.base
    conf = ConfState()
    index = 0
    if base is not None:
        if base not in survey.checkpoints:
            return ()  # The recovery starts from a store, which lists the members itself.
        files, name = survey.checkpoints[base]
        conf, index = files.info(name).snapshot.conf_state, base.index
    for run in survey.recovery.runs:
        for entries in survey.runs[run].entries(index + 1, run.last_index + 1):
            conf = conf_after(conf, entries)
        index = run.last_index
    return conf.voters


def _running_candidates(paths: MemberPaths, status: NodeStatus, progress: Progress) -> Candidates:
    verdict, apply = status.verdict, status.states.apply
    if apply is not None and apply.applied and not apply.applied_term:
        raise DataDirMismatch(
            f"{status.name} is running zetcd {status.version}, which does not report the state of its store. "
            "Stop that member and run this command again"
        )
    own = Candidate(f"{int(status.member_id, 16):x}", status.name, is_running=True)
    findings = verdict.findings if verdict else ()
    reported = [
        Candidate(
            each.id,
            each.name,
            each.recoverable,
            each.answers or each.recoverable is not None,
            peer_urls=each.peer_urls,
            configured_urls=each.configured_urls,
            findings=tuple(e.code for e in findings if each.id in e.members),
        )
        for each in (verdict.members if verdict else ())
        if each.state is not MemberState.UNSTARTED
    ]
    has_quorum = verdict is not None and verdict.writes in (Writes.WORK, Writes.REFUSED)
    with closing(Survey(paths, progress, status.states)) as survey:
        own = _survey_member(own, survey)
    # A member that has not loaded its store yet must not pass for the only member.
    members = (own, *(reported or map(Candidate, own.voters)))
    return Candidates(f"{int(status.cluster_id, 16):x}", members, has_quorum=has_quorum)


def merge_candidates(reports: Sequence[Candidates]) -> Candidates:
    """Merge several reports and choose the survivor.

    Raises:
        InvalidArgument: the reports come from different clusters or histories, so their log entries are not comparable.
    """
    clusters = sorted({each.cluster_id for each in reports})
    histories = sorted({each.history for each in reports} - {""})
    for what, ids in (("clusters", clusters), ("histories", histories)):
        if len(ids) > 1:
            raise InvalidArgument(
                f"cannot compare members that belong to different {what}: {', '.join(ids)}"
            )
    members: dict[str, Candidate] = {}
    # Prefer information read from a member's own files over reports from other members. A stopped member's files are
    # authoritative.
    found = [member for each in reports for member in each.members]
    for each in sorted(
        found,
        key=lambda e: (bool(e.recoverable), bool(e.data_dir), bool(e.data_dir) != e.is_running),
    ):
        other = members.get(each.id, each)
        members[each.id] = replace(
            each,
            name=each.name or other.name,
            peer_urls=each.peer_urls or other.peer_urls,
            configured_urls=each.configured_urls or other.configured_urls,
            findings=each.findings or other.findings,
        )
    by_name = sorted(members.values(), key=lambda each: (not each.name, each.name, each.id))
    best = rank_survivors(
        {each: each.recoverable for each in by_name if each.recoverable is not None}
    )
    has_quorum = any(each.has_quorum for each in reports)
    is_awaited = any(each.is_running and each.recoverable is None for each in by_name)
    survivor = best[0].id if best and not has_quorum and not is_awaited else ""
    rest = (each for each in by_name if each not in best)
    return Candidates(clusters[0], (*best, *rest), "".join(histories), has_quorum, survivor)
