"""Determines the next step in replacing a member, based on the cluster's state.

The steps are to remove the old member, add a learner, wait for it to catch up, and promote it.

No state is kept between steps, so an interrupted replacement can resume from any point. Once the old member is gone,
its name and peer URLs are taken from the cluster's list of removed members.
"""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum
from typing import NamedTuple

from zetcd.health.verdict import MemberHealth, MemberState, Verdict, Writes, quorum_of
from zetcd.health.words import argument, join_names, label, pluralize
from zetcd.messages.cluster import Member
from zetcd.messages.request_text import printable


class Action(Enum):
    """The next action to take in a member replacement."""

    REMOVE = "remove"
    ADD = "add"
    WAIT = "wait"
    PROMOTE = "promote"
    DONE = "done"
    REFUSE = "refuse"


class ReplaceRequest(NamedTuple):
    """The user's request to replace a member."""

    #: Name or hexadecimal id of the old member.
    target: str
    #: Peer URLs of the new member; empty to reuse those of the old one.
    peer_urls: tuple[str, ...] = ()
    even_if_running: bool = False
    #: The prefix for suggested commands. It includes the user's flags, so that the commands connect to the same
    #: cluster.
    program: str = "zetcdctl"


class ReplaceStep(NamedTuple):
    """The next step in a member replacement."""

    action: Action
    #: The affected member. For ADD and WAIT, it carries the name and peer URLs of the new member.
    member: Member = Member(0)
    #: The reason why the replacement was refused, or a description of what it is waiting for.
    text: str = ""


def refusal_to_replace(old: MemberHealth, members: Sequence[MemberHealth]) -> str:
    """Return the reason why a voter cannot be replaced right now, or an empty string if it can."""
    rest = [each for each in members if not each.is_learner and each.id != old.id]
    if not rest:
        return f"{label(old)} is the only voting member; add and promote another member first"
    counting, needed = sum(each.counts for each in rest), quorum_of(len(rest))
    if counting < needed:
        states = ", ".join(f"{label(each)} is {each.state}" for each in rest if not each.counts)
        return (
            f"without {label(old)}, only {counting} of {len(rest)} voting members would be ok, but a quorum "
            f"requires {needed} ({states})"
        )
    learners = [each for each in members if each.is_learner]
    if learners:
        return f"promote or remove the learner {join_names(learners)} first"
    return ""


def next_step(
    order: ReplaceRequest, verdict: Verdict, members: Sequence[Member], removed: Sequence[Member]
) -> ReplaceStep:
    """Determine the next step from one voter's verdict and member list."""
    if verdict.writes in (Writes.STOPPED, Writes.UNKNOWN):
        return _refuse(f"cluster membership cannot be changed without a quorum. {verdict.summary}")
    current, former = (
        matching_members(order.target, members),
        matching_members(order.target, removed),
    )
    if len(current) > 1:
        ids = ", ".join(f"{each.id:x}" for each in current)
        return _refuse(f"multiple members have this name; specify one of these ids instead: {ids}")
    if current and not current[0].name:
        return _refuse(
            f"the member has never started. To remove it, run: {order.program} member remove {current[0].id:x}"
        )
    if not current and not former:
        names = printable(", ".join(sorted(each.name for each in members if each.name)))
        return _refuse(f"no member has this name or id; the members are {names}")
    if current and not current[0].is_learner:
        return _voter_step(order, current[0], verdict, members, was_replaced=bool(former))
    if not former:
        return _refuse(
            "the member is a learner; use member remove and member add --learner instead"
        )
    return _after_removal(order, former, verdict, members)


def _refuse(text: str) -> ReplaceStep:
    return ReplaceStep(Action.REFUSE, text=text)


def matching_members(target: str, members: Sequence[Member]) -> list[Member]:
    """Return the members whose id matches ``target`` or, if there are none, those whose name matches."""
    by_id = [each for each in members if f"{each.id:x}" == target.lower().lstrip("0")]
    return by_id or [each for each in members if target and each.name == target]


def _health_of(member: Member, verdict: Verdict) -> MemberHealth | None:
    return next((each for each in verdict.members if each.id == f"{member.id:x}"), None)


def _voter_step(
    order: ReplaceRequest,
    old: Member,
    verdict: Verdict,
    members: Sequence[Member],
    *,
    was_replaced: bool,
) -> ReplaceStep:
    health = _health_of(old, verdict)
    if health is None or len(verdict.members) != len(members):
        return _refuse("a membership change is in progress; try again")
    if health.answers and not order.even_if_running:
        again = (
            f"{order.program} member replace {argument(health, verdict.members)} --even-if-running"
        )
        is_in_place = sorted(order.peer_urls or old.peer_urls) == sorted(old.peer_urls)
        if was_replaced and is_in_place and health.votes:
            return ReplaceStep(Action.DONE, old, f"To replace it again, run: {again}")
        refusal = refusal_to_replace(health, verdict.members)
        return _refuse(
            refusal or f"the member is still running. To replace it anyway, run: {again}"
        )
    refusal = refusal_to_replace(health, verdict.members) or _url_conflict(
        order.peer_urls, old, members
    )
    return _refuse(refusal) if refusal else ReplaceStep(Action.REMOVE, old)


def _url_conflict(urls: Sequence[str], old: Member, members: Sequence[Member]) -> str:
    for other in members:
        for url in urls:
            if other.id != old.id and url in other.peer_urls:
                who = printable(other.name) or f"{other.id:x}"
                return f"the peer URL {printable(url)} is already used by {who}"
    return ""


def _after_removal(
    order: ReplaceRequest, former: Sequence[Member], verdict: Verdict, members: Sequence[Member]
) -> ReplaceStep:
    """Return the next step after the old member is removed: continue with its successor, or add one."""
    name = former[0].name
    places = sorted({tuple(sorted(order.peer_urls or each.peer_urls)) for each in former})
    for each in members:
        # Once started, the learner may have a different name, such as its hostname.
        is_in_place = tuple(sorted(each.peer_urls)) in places
        if (name and each.name == name) or (each.is_learner and is_in_place):
            return successor_step(Member(each.id, each.name or name, each.peer_urls), verdict)
    learner = next((each for each in members if each.is_learner), None)
    if learner is not None:
        urls = printable(",".join(learner.peer_urls))
        return _refuse(
            f"a learner already exists at {urls}. If it is the new member, specify --peer-urls={urls}. "
            f"Otherwise, promote or remove it. To remove it, run: {order.program} member remove {learner.id:x}"
        )
    if len(places) > 1:
        return _refuse(
            "several former members had this name but different peer URLs; specify --peer-urls"
        )
    urls_wanted = order.peer_urls or former[0].peer_urls
    refusal = _url_conflict(urls_wanted, former[0], members)
    return _refuse(refusal) if refusal else ReplaceStep(Action.ADD, Member(0, name, urls_wanted))


def successor_step(new: Member, verdict: Verdict) -> ReplaceStep:
    """Return the next step for a member that was added as a learner."""
    health, name = _health_of(new, verdict), printable(new.name)
    if health is not None and health.votes:
        return ReplaceStep(Action.DONE, new)
    if health is None or not health.answers:
        return ReplaceStep(Action.WAIT, new, f"Waiting for {name} to start.")
    if health.state is not MemberState.OK:
        left = f": {pluralize(health.lag, 'entry', 'entries')} remaining" if health.lag else ""
        return ReplaceStep(Action.WAIT, new, f"{name} is catching up{left}.")
    return ReplaceStep(Action.PROMOTE, new)
