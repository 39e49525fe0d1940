"""Builds the raft core's options from the configuration, and maps the core's refusal reasons to errors."""

from __future__ import annotations

import random
from collections.abc import Callable
from typing import Final

from zetcd.config import Config
from zetcd.core.apply.recovery import first_entry, first_term
from zetcd.core.raft.options import RaftOptions
from zetcd.core.raft.ready import RefusalReason
from zetcd.errors import LeaderChanged, NoLeader, RequestTooManyRequests, Timeout
from zetcd.messages.raft import LogIdentity

#: The number of random bits in the initial read round id. This leaves room to increment the id without overflowing 64
#: bits.
_ROUND_SEED_BITS: Final = 62
_NEW_LOG: Final = LogIdentity()


def raft_options(
    config: Config,
    rng: random.Random,
    started_ms: int = 0,
    log: LogIdentity = _NEW_LOG,
    wall_seconds: Callable[[], float] = float,
) -> RaftOptions:
    """Build the raft core's options from the configuration.

    Read round ids start at a random value. Otherwise, a member that has lost its data directory could mistake a delayed
    response to an old round for confirmation of a new one.
    """
    raft = config.raft
    return RaftOptions(
        node_id=config.member_id(),
        election_ticks=config.election_ticks(),
        heartbeat_ticks=raft.ticks_per_heartbeat,
        pre_vote=config.pre_vote,
        priority=raft.leader_priority,
        initial_election_elapsed=config.initial_election_ticks(),
        read_round_seed=rng.getrandbits(_ROUND_SEED_BITS),
        append_bytes_max=raft.append_bytes_max,
        inflight_messages_max=raft.inflight_messages_max,
        inflight_bytes_max=raft.inflight_bytes_max,
        uncommitted_bytes_max=raft.uncommitted_bytes_max,
        unstable_bytes_max=raft.unstable_bytes_max,
        unstable_writes_max=raft.unstable_writes_max,
        unstable_ticks_max=config.unstable_ticks_max(),
        log_tail_bytes_max=raft.log_tail_bytes_max,
        apply_bytes_max=raft.apply_bytes_max,
        applying_bytes_max=raft.applying_bytes_max,
        reads_waiting_max=raft.reads_waiting_max,
        apply_lag_entries_max=config.apply.lag_entries_max,
        defers_commit_updates=True,
        history_id=config.start_id,
        started_ms=started_ms,
        first_term=lambda: first_term(log, wall_seconds()),
        first_entry=lambda: first_entry(log, wall_seconds()),
    )


#: Maps refusal reasons to error numbers. Any other reason means that there is no leader.
_REFUSALS: Final = {
    RefusalReason.LEADER_CHANGED: LeaderChanged.number,
    RefusalReason.READ_TIMEOUT: Timeout.number,
}


def error_number(refusal: RefusalReason) -> int:
    """Return the error number to report to the client for ``refusal``."""
    if refusal.is_too_many_requests:
        return RequestTooManyRequests.number
    return _REFUSALS.get(refusal, NoLeader.number)
