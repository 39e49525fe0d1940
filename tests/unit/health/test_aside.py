"""Tests for when a member steps aside and when it resumes serving clients."""

from __future__ import annotations

import pytest

from zetcd.gateway.etcd.client_redirector import HANDSHAKE_DELAY_SECONDS
from zetcd.health.aside import (
    CATCHING_UP,
    STALLED,
    MemberProgress,
    StepAsidePolicy,
    can_take_clients,
)
from zetcd.messages.health import MemberReport

_STEP = 0.05


class Member:
    """A simulated member whose cluster commits ten entries per step."""

    def __init__(self) -> None:
        self.rule = StepAsidePolicy(1.0)
        self.applied = self.cluster = 100
        self.run(1, speed=10)

    def run(self, seconds: float, *, speed: int, **observed) -> list[str]:
        """Apply ``speed`` entries per step and return the reason for stepping aside, if any, after each step."""
        reasons = []
        for _ in range(round(seconds / _STEP)):
            self.cluster += 10
            self.applied = min(self.cluster, self.applied + speed)
            progress = MemberProgress(self.applied, self.cluster, self.cluster)
            self.rule.advance(progress._replace(**observed), _STEP)
            reasons.append(self.rule.reason)
        return reasons


def test_a_store_that_stands_still_steps_aside_after_three_seconds_until_it_has_caught_up():
    member = Member()
    assert not any(member.run(0.9, speed=0))
    assert not member.rule.should_transfer_leadership
    assert not any(member.run(0.3, speed=0))
    assert member.rule.should_transfer_leadership
    assert not any(member.run(1.7, speed=0))
    assert member.run(0.3, speed=0)[-1] == STALLED
    assert all(member.run(60, speed=0))
    assert all(member.run(50, speed=20, is_computing=True))
    assert not member.run(14, speed=20, is_computing=True)[-1]


def test_a_member_that_takes_no_entries_learns_from_the_others_that_it_is_behind():
    member = Member()
    assert member.run(3.2, speed=0, committed=member.applied)[-1] == STALLED


def test_a_member_steps_aside_before_its_backlog_is_full_if_another_one_serves():
    member = Member()
    assert all(member.run(5, speed=10, is_backlog_nearly_full=True))
    assert not any(member.run(1, speed=10, is_backlog_nearly_full=True, max_peer_applied=None))
    assert not member.run(1, speed=10)[-1]


def test_a_store_that_crawls_steps_aside_only_if_it_waits_for_its_disk():
    assert Member().run(9, speed=1, waits_for_disk=True)[-1] == STALLED
    assert not any(Member().run(60, speed=1))


def test_a_long_entry_is_no_reason_even_if_the_others_have_finished_it():
    assert not any(Member().run(60, speed=0, is_computing=True))


def test_nobody_steps_aside_while_nothing_is_committed():
    member = Member()
    at = member.applied
    assert not any(member.run(60, speed=0, committed=at, max_peer_applied=at, waits_for_disk=True))


@pytest.mark.parametrize("elsewhere", [None, 100])
def test_it_keeps_its_clients_unless_another_member_does_better(elsewhere):
    member = Member()
    assert not any(member.run(10, speed=0, max_peer_applied=elsewhere))
    assert all(member.run(1, speed=0))
    assert not any(member.run(1, speed=0, max_peer_applied=None))


def test_a_long_replay_counts_although_apply_computes():
    member = Member()
    member.rule.apply_restarted()
    member.applied = 0
    assert member.run(3.2, speed=1, is_computing=True)[-1] == CATCHING_UP
    assert not member.run(0.2, speed=10_000)[-1]


def starting(applied: int) -> Member:
    member = Member()
    member.rule, member.applied, member.cluster = StepAsidePolicy(1.0), applied, 10_000
    return member


def test_a_member_that_starts_behind_steps_aside_before_its_first_handshake_ends():
    member = starting(0)
    assert member.run(HANDSHAKE_DELAY_SECONDS - 0.1, speed=1, is_computing=True)[-1] == CATCHING_UP
    assert all(member.run(1, speed=1, is_computing=True))
    assert not member.run(0.1, speed=20_000)[-1]


def test_a_member_that_rebuilds_its_store_while_it_runs_steps_aside_as_early():
    member = Member()
    member.rule.apply_restarted()
    member.applied = 0
    assert member.run(HANDSHAKE_DELAY_SECONDS - 0.1, speed=1, is_computing=True)[-1] == CATCHING_UP


@pytest.mark.parametrize("elsewhere", [None, 0])
def test_a_member_that_starts_keeps_its_clients_if_no_other_member_is_ahead(elsewhere):
    assert not any(starting(0).run(60, speed=1, is_computing=True, max_peer_applied=elsewhere))


def test_a_member_that_catches_up_at_once_never_steps_aside():
    assert not any(starting(9_900).run(5, speed=30))


def test_a_steady_delay_since_the_start_sends_clients_away_only_once():
    reasons = starting(9_800).run(60, speed=10)
    assert any(reasons[:30])
    assert not any(reasons[30:])


def test_a_member_serves_in_every_gap_between_stalls():
    member = Member()
    for _ in range(20):
        assert member.run(4, speed=0)[-1] == STALLED
        assert not member.run(0.1, speed=10_000)[-1]


def test_a_member_with_a_short_steady_delay_serves_again_but_does_not_lead():
    member = Member()
    assert member.run(4, speed=0)[-1] == STALLED
    member.applied = member.cluster - 400
    assert not any(member.run(60, speed=10, waits_for_disk=True)[50:])
    assert member.rule.should_transfer_leadership


def test_a_member_that_lags_or_replays_is_no_alternative():
    assert can_take_clients(MemberReport(1, "a", "0.4.0", applied=5))
    assert not can_take_clients(MemberReport(1, "a", "0.4.0", applied=5, serves_from=6))
    assert not can_take_clients(MemberReport(1, "a", "0.5.0", applied=5, is_lagging=True))
