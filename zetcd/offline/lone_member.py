"""Converts a stopped member into a single-member cluster in place (``--force-new-cluster``).

The other members are removed by appending a single batch to the log, as if this member had been elected leader and had
committed the batch. As a result, the member id, cluster id and keys are preserved. The batch also bumps the revision,
because clients may have seen revisions that never reached this member. No log entry can end the leases. If there are
any, the batch therefore begins with a checkpoint, in which the revision is bumped and the leases have ended.

If the power fails, the batch is either fully written or torn, and a torn batch is truncated on the next startup. The
conversion therefore either completes or leaves the log unchanged. In the latter case, the new history id has already
been persisted, so the other members ignore this member until the command is run again.

If the log is damaged, or other files contain more recent data, everything that can be recovered is saved to a
checkpoint (`zetcd.offline.survey`). The log is then moved aside, and a new log is started from that checkpoint. An
interruption between these last two steps leaves the member unable to vote, but the command can be run again.
"""

from __future__ import annotations

import socket
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, closing
from datetime import UTC, datetime
from pathlib import Path
from typing import Final, NamedTuple

import lmdb
from msgspec.structs import replace

from zetcd.common.presence import exists
from zetcd.common.revisions import Recovery
from zetcd.common.scalars import Index, NodeID
from zetcd.config.loading import contains_log
from zetcd.config.urls import PEER_SCHEMES, parse_url
from zetcd.core.apply import Identity
from zetcd.core.apply.recovery import bump_entry
from zetcd.core.apply.tables import load_conf_state, load_members
from zetcd.core.raft import quorum
from zetcd.core.raft.lone_member import conf_after, other_members, sole_voter_append, successor
from zetcd.core.wal.segment import parse_segment_name
from zetcd.errors import DataDirMismatch, ForceRefused, WalCorruption, ZetcdError
from zetcd.messages.cluster import Member
from zetcd.messages.raft import ConfState
from zetcd.messages.recovery import Recoverable
from zetcd.messages.storage import StorageAppend
from zetcd.offline.check.log_check import LogContent, Progress, no_progress
from zetcd.offline.check.member_lock import MemberPaths
from zetcd.offline.forced_store import FinishCheckpoint, draft_checkpoint, recover_survivor
from zetcd.offline.new_history import forced_history
from zetcd.offline.overwritten import roll_back_to_copy
from zetcd.offline.owner import as_owner_of
from zetcd.offline.rebuild import (
    loss_error,
    no_log,
    recovered_store,
    remove_rebuilt_stores,
    unaccepted_loss,
)
from zetcd.offline.recovery import Outcome
from zetcd.offline.survey import Survey
from zetcd.runtime.files.damaged_files import DAMAGED_NAME, has_newer_format, set_log_aside
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.history_file import HISTORY_NAME
from zetcd.runtime.files.log_options import LogOptions
from zetcd.runtime.files.log_storage import open_log
from zetcd.runtime.files.repair_ledger import LEDGER_NAME
from zetcd.runtime.files.runtime_directory import DataDirectory
from zetcd.runtime.files.stamps import MemberDirectories, stamp_start
from zetcd.runtime.files.unlisted import accept_alone
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.supervision.repair_files import OTHER_VOTERS_NAME

#: The connection timeout used to determine whether another member is running. It allows for one round trip and one
#: lost packet.
_RESPONSE_SECONDS: Final = 2.0
_FILES: Final = OSFileSystem()
_DEFAULT: Final = Recovery()


class ForcedCluster(NamedTuple):
    """The result of converting a member into a single-member cluster."""

    cluster_id: int
    member_id: NodeID
    #: The members that were removed. The list is empty if this member was already the only one in the cluster.
    removed: tuple[Member, ...]
    #: The data that was recovered, or None if nothing was changed.
    recovered: Recoverable | None = None
    #: The members that have a successor, with the peer URLs at which they must rejoin.
    succeeded: tuple[Member, ...] = ()
    #: What clients will notice.
    notes: tuple[str, ...] = ()

    def removed_names(self) -> tuple[str, ...]:
        """Return the names of the removed members, for display."""
        return tuple(f"{each.name or 'member'} ({each.id:x})" for each in self.removed)


class _Change(NamedTuple):
    """What the new history begins with."""

    #: The membership at the end of the old history.
    conf: ConfState
    outcome: Outcome
    #: Completes the checkpoint that replaces the log's entries, if there is one.
    finish_checkpoint: FinishCheckpoint | None
    succeeded: Sequence[Member]
    own_urls: tuple[str, ...]


def force_single_member(
    paths: MemberPaths,
    recovery: Recovery = _DEFAULT,
    min_index: Index = 0,
    progress: Progress = no_progress,
    *,
    adds_successors: bool = False,
    moved: Mapping[NodeID, tuple[str, ...]] | None = None,
) -> ForcedCluster:
    """Remove all other members from a stopped member's cluster, effective the next time the member starts.

    Args:
        paths: the member's directories.
        recovery: what happens to the revision, the history and the leases. An intact lone member is changed only if
            it names a revision to start above, or if its directory was overwritten with a copy.
        min_index: the minimum log index that must be recovered. If it is 0, the operation fails when the log is damaged
            or entries are known to be lost.
        progress: a callback for progress updates.
        adds_successors: whether each removed voter is added again, as a learner that the leader will promote.
        moved: the new peer URLs of the members that have moved.

    Raises:
        DataDirMismatch: the member is running, has been removed from the cluster, or has no data that can be trusted.
        ForceRefused: either enough peers are running to form a majority with this member, or this member's data ends
            before ``min_index``.
        WalCorruption, NothingToRestore: the member's files are damaged. DiskFailed, OSError: a disk operation failed.
    """
    owned = paths.owned_file(_log_file(paths))
    paths.refuse_mixed()
    with as_owner_of(owned):
        data = DataDirectory.open(paths.data_dir)
    with closing(data), ExitStack() as stack:
        remove_rebuilt_stores(paths.data_dir)
        paths.save_store()
        survey = stack.enter_context(closing(Survey(paths, progress)))
        is_put_back = survey.is_overwritten
        if is_put_back and survey.recovery.recoverable.index >= max(min_index, 1):
            with as_owner_of(owned):
                roll_back_to_copy(paths)
            survey = stack.enter_context(closing(Survey(paths, progress)))
        _refuse_loss(survey, min_index)
        with as_owner_of(owned):
            accept_alone(paths.data_dir)
            return _force(
                survey,
                recovery,
                is_put_back=is_put_back,
                accepts_new_log=min_index > 0,
                adds_successors=adds_successors,
                moved=moved or {},
            )


def force_put_back_member(paths: MemberPaths) -> ForcedCluster | None:
    """Recover an only voter that `roll_back_to_copy` has rolled back. The caller has locked its data directory.

    Nobody is there to pass a flag, so the leases stay renewable if the disk has no room to end them.

    Returns:
        None if the copy lacks committed entries, whose loss only an administrator may accept.
    """
    remove_rebuilt_stores(paths.data_dir)
    with closing(Survey(paths)) as survey:
        end = survey.recovery.recoverable
        if survey.identity is None or not end.index or end.lost_entries:
            return None
        return _force(
            survey,
            Recovery(accepts_old_leases=True),
            is_put_back=True,
            accepts_new_log=True,
            adds_successors=False,
            moved={},
        )


def _log_file(paths: MemberPaths) -> Path:
    """Return a file of the member's log."""
    if contains_log(str(paths.wal_dir)):
        return min(e for e in paths.wal_dir.iterdir() if parse_segment_name(e.name) is not None)
    if not exists(paths.wal_dir / HISTORY_NAME):
        raise no_log(paths)
    return paths.wal_dir / HISTORY_NAME


def _refuse_loss(survey: Survey, min_index: Index) -> None:
    """Check that the member can recover as much data as the administrator expects."""
    end = survey.recovery.recoverable
    if survey.log is None and has_newer_format(_FILES, str(survey.paths.wal_dir)):
        raise WalCorruption(
            "the log uses a format from a newer version of zetcd; run that version instead"
        )
    if survey.identity is None or not end.index:
        if not end.lost_entries:
            _refuse_new_log(survey)
        raise loss_error(survey)
    if end.index < min_index:
        raise ForceRefused(
            f"--min-index is {min_index}, but this member can only recover entries up to index {end.index}. No "
            "changes were made. To compare the members again, run: zetcd recover"
        )
    # A damaged log may have lost its tail, including the latest commit index.
    if (end.lost_entries or survey.log is None) and not min_index:
        raise unaccepted_loss(survey, "zetcdutl force-new-cluster")


def _force(
    survey: Survey,
    recovery: Recovery,
    *,
    is_put_back: bool,
    accepts_new_log: bool,
    adds_successors: bool,
    moved: Mapping[NodeID, tuple[str, ...]],
) -> ForcedCluster:
    identity = survey.identity
    assert identity is not None
    log, own = _sufficient_log(survey), identity.member_id
    needs_new_log = log is None or (log.index.log_identity.is_recovering and accepts_new_log)
    with ExitStack() as stack:
        store = None
        if log is None or needs_new_log:
            store = stack.enter_context(
                recovered_store(survey, survey.paths.data_dir, has_values=False)
            )
            with store.read() as transaction:
                conf, members = load_conf_state(transaction), load_members(transaction)
        else:
            conf, members = conf_at_end(log), dict(survey.members)
        is_alone = conf == ConfState((own,)) and (log or _starts_unaided(survey, conf))
        if is_alone and not (recovery.above or is_put_back):
            return ForcedCluster(identity.cluster_id, own, ())
        if not accepts_new_log:
            _refuse_new_log(survey)
        _refuse_removed(conf, own)
        # The member's own store may lack the last membership changes, and successors need the current addresses.
        needs_rebuild = not members or (adds_successors and store is None)
        current = (_rebuilt_members(survey) if needs_rebuild else {}) or members
        current = {
            key: replace(e, peer_urls=moved.get(key, e.peer_urls)) for key, e in current.items()
        }
        _refuse_majority(conf, own, current)
        succeeded = _other_voters(conf, own, current) if adds_successors else []
        outcome, finish = recover_survivor(stack, survey, recovery, store)
        if finish is None and store is not None:
            finish = stack.enter_context(draft_checkpoint(survey, store))
        change = _Change(conf, outcome, finish, succeeded, moved.get(own, ()))
        _clear_repairs(survey.paths)
        _write(survey, identity, change, needs_new_log=needs_new_log)
    if is_put_back:
        # The next start must not recover the member again.
        stamp_start(MemberDirectories(survey.paths.data_dir, survey.paths.wal_dir))
    removed = tuple(members.get(each, Member(each)) for each in other_members(conf, own))
    notes = tuple(outcome.notes(can_repeat=False))
    end = survey.recovery.recoverable
    return ForcedCluster(identity.cluster_id, own, removed, end, tuple(succeeded), notes)


def _other_voters(conf: ConfState, own: NodeID, members: Mapping[NodeID, Member]) -> list[Member]:
    if not set(conf.voters) <= set(members):
        raise ForceRefused(
            "the addresses of the other members cannot be read, because the store cannot be rebuilt. Check that "
            "the disk has room for a copy of the store, and that the encryption key is available. No changes were made"
        )
    return [members[each] for each in conf.voters if each != own]


def _starts_unaided(survey: Survey, conf: ConfState) -> bool:
    log, end = survey.log, survey.recovery.recoverable
    return end.is_intact and log is not None and not log.is_too_short_for(conf, end.index)


def _sufficient_log(survey: Survey) -> LogContent | None:
    """Return the existing log if it can be reused, meaning that a normal startup would recover all data from it."""
    log = survey.log
    recovery = survey.recovery
    end = survey.recovery.recoverable
    if (
        log is None
        or not recovery.is_regular
        or (log.index.log_identity.is_recovering and log.is_outdated)
    ):
        return None
    base_index = 0 if recovery.base is None else recovery.base.index
    can_start = base_index >= lmdb_trust.required_index(survey.paths.store_dir)
    has_all = (log.index.last_index, log.index.last_term) == (end.index, end.term)
    return log if can_start and has_all else None


def _rebuilt_members(survey: Survey) -> Mapping[NodeID, Member]:
    """Rebuild the store from the checkpoint and log, and return its members.

    The result is empty if the rebuild fails because of missing encryption keys or insufficient disk space.
    """
    try:
        with recovered_store(survey, survey.paths.data_dir) as store, store.read() as transaction:
            return load_members(transaction)
    except ZetcdError, OSError, lmdb.Error:
        return {}


def _refuse_new_log(survey: Survey) -> None:
    """Reject a member that has a new log and cannot vote yet, unless that log replaces its own damaged log."""
    log = survey.log
    if log is not None and log.index.log_identity.is_recovering and not log.is_outdated:
        raise DataDirMismatch(
            "this member is new or lost its disk, and it never finished catching up with the other members. Use "
            "a different surviving member, or restore the latest backup. If neither is available, run zetcd "
            "survivor to see what data this member has and which command will recover the cluster from it"
        )


def _refuse_removed(conf: ConfState, own: NodeID) -> None:
    if own not in (*conf.voters, *conf.learners):
        raise DataDirMismatch(
            "this member was removed from the cluster, or its data ends before the point at which it joined. "
            "Use a different member, or recover this member's data with zetcdutl export followed by zetcdutl "
            "snapshot restore"
        )


def _refuse_majority(conf: ConfState, own: NodeID, members: Mapping[NodeID, Member]) -> None:
    """Refuse to remove members that could still serve clients, since removing them would make them shut down.

    Raises:
        ForceRefused: enough peers are reachable to form a majority with this member.
    """
    voters = [each for each in conf.voters if each != own and each in members]
    there = [each for each in voters if any(map(is_listening, members[each].peer_urls))]
    if there and quorum.has_majority(conf.voters, {own, *there}):
        shown = ", ".join(f"{members[each].name} ({members[each].peer_urls[0]})" for each in there)
        raise ForceRefused(
            f"other members are still running and would be removed: {shown}. If they have lost their data "
            "(zetcdctl status shows them as recovering), stop them and try again. If they still have their "
            "data, they can form a majority with this member, so start this member normally instead"
        )


def is_listening(url: str) -> bool:
    """Return whether a process accepts connections at a peer URL."""
    try:
        socket.create_connection(parse_url(url, PEER_SCHEMES), _RESPONSE_SECONDS).close()
    except OSError, ValueError:
        return False
    return True


def conf_at_end(log: LogContent) -> ConfState:
    """Return the membership after the last entry in ``log``."""
    index = log.index
    mark = index.snapshot
    changes = (
        each for batch in log.entries(mark.index + 1, index.last_index + 1) for each in batch
    )
    return conf_after(mark.conf_state, changes)


def _clear_repairs(paths: MemberPaths) -> None:
    """Clear the repair records, so that past repairs do not make the member wait for peers or give up."""
    (paths.data_dir / DAMAGED_NAME / LEDGER_NAME).unlink(missing_ok=True)
    (paths.wal_dir / OTHER_VOTERS_NAME).unlink(missing_ok=True)


def _write(survey: Survey, identity: Identity, change: _Change, *, needs_new_log: bool) -> None:
    """Start a new cluster history and append a batch that removes the other members."""
    directory = str(survey.paths.wal_dir)
    end = survey.recovery.recoverable
    own = identity.member_id
    options = LogOptions(cluster_id=identity.cluster_id, member_id=own)
    if needs_new_log:
        set_log_aside(
            _FILES,
            directory,
            f"{directory}/{DAMAGED_NAME}/log-{datetime.now(UTC):%Y%m%dT%H%M%S.%fZ}",
        )
        # Pass ``directory_id`` so that the new log inherits the cluster history from the log that it replaces.
        options = LogOptions(cluster_id=identity.cluster_id, member_id=own, directory_id=lambda: 0)
    outcome = change.outcome
    is_bumped = outcome.has_ended_leases
    proposal = bump_entry(outcome.increase) if outcome.increase and not is_bumped else b""
    # The checkpoint's bump has a term of its own, so that only a complete batch reaches the history's term.
    term = outcome.term + is_bumped
    with closing(open_log(_FILES, directory, options)) as storage:
        log_identity = replace(storage.log_identity, is_recovering=False) if needs_new_log else None
        history = forced_history(storage, own, end.index, term)
        # The history goes first, so that the former cluster never accepts a member that has the checkpoint.
        storage.append([StorageAppend(history=history)])
        snapshot = change.finish_checkpoint() if change.finish_checkpoint else None
        append = sole_voter_append(
            change.conf,
            own,
            term=term,
            last_index=end.index if snapshot is None else snapshot.index,
            snapshot=snapshot,
            proposal=proposal,
            learners=[successor(each, history.history.id) for each in change.succeeded],
            peer_urls=change.own_urls,
        )
        storage.append([replace(append, log_identity=log_identity)])
