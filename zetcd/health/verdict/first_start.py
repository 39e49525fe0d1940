"""Findings about members whose first start had the wrong settings. The raft actor also logs them.

A member derives its cluster id from ``initial-cluster`` and ``initial-cluster-token``, and stores it. The members that
disagree are found by comparing their member lists. The lists cannot show which cluster is the intended one, or whether
a member was restored, so the steps that keep its data come first. No step deletes anything.
"""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from zetcd.health.verdict import Finding, Severity, Step, codes
from zetcd.messages.cluster import Member
from zetcd.messages.damage import Part
from zetcd.messages.health import ClusterView, OtherCluster
from zetcd.messages.raft import BOOTSTRAP_TERM
from zetcd.messages.request_text import printable

CODES: Final = (codes.INITIAL_SETTINGS_DIFFER, codes.MEMBER_NOT_JOINED, codes.MEMBER_NOT_FOUNDING)
_ASIDE: Final = "move its data directory aside (and its wal-dir, if that is separate)"
_STARTED_EARLY: Final = (
    'it first started before it was added, or without initial-cluster-state = "existing"'
)
_RESTORED: Final = Step(
    "If you were restoring or importing data, skip the other steps. Stop all members, and restore it again on each, "
    "into a new directory and with the same --initial-cluster and --initial-cluster-token."
)


def first_start_findings(view: ClusterView) -> Iterator[Finding]:
    """Yield a finding for each mistake that keeps members from forming one cluster."""
    reports = (view.own, *view.reports)
    own = OtherCluster(view.cluster_id, view.own.id, view.members)
    has_begun = has_served(own) or any(each.term > BOOTSTRAP_TERM for each in reports)
    clusters: dict[int, dict[int, OtherCluster]] = {}
    for report in reports if view.members else ():
        for each in report.other_clusters:
            clusters.setdefault(each.cluster_id, {}).setdefault(each.sender, each)
    for _, answers in sorted(clusters.items()):
        others = sorted(answers.values(), key=lambda each: each.node().name)
        running = next(filter(has_served, others), None)
        if not has_begun and running is None:
            yield _settings_differ(own, others)
        elif running is not None and not has_begun:
            yield _not_joined(own, running, Severity.CRITICAL, own.node())
        elif running is not None and _awaits(running, own.node()):
            # A mistyped `member add` in another cluster must not make this one critical.
            severity = Severity.WARNING if len(own.members) == 1 else Severity.NOTE
            yield _both_serve(own, running, severity, own.node())
        else:
            # If both have served, only an unused entry in the member list shows which cluster is the intended one.
            for each in others:
                entry = entry_for(each.node(), own.members)
                if running is not None and entry is not None and not entry.name:
                    yield _both_serve(each, own, Severity.WARNING, entry)
                elif running is None:
                    severity = Severity.NOTE if entry is None else Severity.WARNING
                    yield _not_joined(each, own, severity, entry)
    if not has_begun:
        yield from _not_founding(view)


def entry_for(node: Member, members: Iterable[Member]) -> Member | None:
    """Return the one of ``members`` that has a peer URL of ``node``. Ids mean nothing across clusters."""
    return next((each for each in members if set(each.peer_urls) & set(node.peer_urls)), None)


def has_served(cluster: OtherCluster) -> bool:
    """Return whether a member has published its client URLs, which takes a leader."""
    return any(each.client_urls or each.native_urls for each in cluster.members)


def _awaits(cluster: OtherCluster, node: Member) -> bool:
    """Return whether ``node`` was added to ``cluster``, but has never started in it."""
    entry = entry_for(node, cluster.members)
    return entry is not None and not entry.name


def _name(member: Member) -> str:
    return printable(member.name) or f"{member.id:x}"


def _located(member: Member) -> str:
    """Return the name with a peer URL, because two clusters often use the same names."""
    return " at ".join((_name(member), *map(printable, member.peer_urls[:1])))


def _entries(members: Iterable[Member]) -> str:
    ordered = sorted(members, key=lambda each: each.name)
    return ",".join(f"{each.name}={url}" for each in ordered for url in each.peer_urls)


def _only_in(one: OtherCluster, other: OtherCluster) -> str:
    """Return the entries of ``one`` that ``other`` lacks. Names do not affect the ids."""
    known = [set(each.peer_urls) for each in other.members]
    return printable(_entries(each for each in one.members if set(each.peer_urls) not in known))


def _settings_differ(own: OtherCluster, others: Sequence[OtherCluster]) -> Finding:
    here, there = _name(own.node()), " and ".join(_name(each.node()) for each in others)
    sides = ((here, _only_in(own, others[0])), (there, _only_in(others[0], own)))
    details = [f" Only on {who}, it has {entries}." for who, entries in sides if entries]
    setting = "the setting initial-cluster" + ("" if details else "-token")
    text = f"The cluster cannot start, because {setting} on {here} differs from that on {there}."
    steps = (
        _RESTORED,
        Step(f'Make {setting} the same on all members, and leave initial-cluster-state at "new".'),
        Step(
            f"A member keeps the value of its first start. So stop each member that had a wrong one, {_ASIDE}, "
            "and start it again."
        ),
    )
    entries = (entry_for(each.node(), own.members) for each in others)
    ids = tuple(f"{each.id:x}" for each in entries if each is not None)
    return Finding(
        codes.INITIAL_SETTINGS_DIFFER, Severity.CRITICAL, text + "".join(details), steps, ids
    )


def _not_joined(
    stray: OtherCluster, running: OtherCluster, severity: Severity, about: Member | None
) -> Finding:
    """Explain how the node that answered for ``stray``, which has never served, joins ``running``."""
    node = stray.node()
    name, host = _located(node), _located(running.node())
    entry = entry_for(node, running.members)
    cause = _STARTED_EARLY
    if entry is not None and entry.name:
        cause = (
            "it was restored or first started with another initial-cluster or initial-cluster-token"
        )
    text = (
        f"{name} has founded a separate cluster instead of joining that of {host}, because {cause}."
    )
    steps = [_RESTORED]
    if entry is None:
        steps.append(
            Step(
                f"If {host} belongs to an unrelated cluster, skip the other steps, and correct the peer URL "
                "with which one cluster reaches the other."
            )
        )
    steps.append(Step(f"Stop {name}, and {_ASIDE}."))
    if entry is None:
        steps.append(_add_step(node, running))
    steps.append(_start_step(node, running))
    if entry is None and len(running.members) == 1:
        steps.append(
            Step(
                f"If they were meant to start a new cluster together, {host} has the wrong initial-cluster. Only if "
                f"it has no keys that you need, you can instead correct that, stop it, {_ASIDE}, and start it again."
            )
        )
    ids = () if about is None else (f"{about.id:x}",)
    return Finding(codes.MEMBER_NOT_JOINED, severity, text, tuple(steps), ids)


def _both_serve(
    stray: OtherCluster, running: OtherCluster, severity: Severity, about: Member
) -> Finding:
    """Report that ``running`` has added the URL of a node that serves ``stray``. Either may be the mistake."""
    node = stray.node()
    name, host = _located(node), _located(running.node())
    text = f"{name} was added to the cluster of {host}, but it serves a separate cluster with its own data."
    entry = entry_for(node, running.members) or node
    steps = [
        Step(
            f"If {name} should stay in its cluster, change nothing on it, and run "
            f"`zetcdctl member remove {entry.id:x}` against {host}."
        )
    ]
    if len(stray.members) == 1:
        move = (
            f"If it was meant to join, {_STARTED_EARLY}. Then save the keys that clients wrote to it, because they "
            f"will not be merged. Stop it, and {_ASIDE}."
        )
        steps += [Step(move), _start_step(node, running)]
    else:
        steps.append(
            Step("If it was meant to move, first remove it from the cluster that it serves now.")
        )
    return Finding(codes.MEMBER_NOT_JOINED, severity, text, tuple(steps), (f"{about.id:x}",))


def _start_step(node: Member, running: OtherCluster) -> Step:
    entry = entry_for(node, running.members)
    peers = [each for each in running.members if each.name not in ("", node.name) and each != entry]
    listed = printable(json.dumps(_entries([*peers, node]), ensure_ascii=False))
    return Step(
        f'Start {_located(node)} with initial-cluster-state = "existing" and initial-cluster = {listed}.'
    )


def _add_step(node: Member, running: OtherCluster) -> Step:
    """Put the command into the text. zetcdctl would aim a step's command at its endpoints, which may be the node's."""
    name, host = _name(node), _located(running.node())
    urls = shlex.quote(printable(f"--peer-urls={','.join(node.peer_urls)}"))
    namesake = next((each for each in running.members if each.name == node.name), None)
    if namesake is not None:
        return Step(
            f"The cluster has a member named {name} at another URL. Correct the name or the URL. Only if that "
            f"member has moved here, run `zetcdctl member update {namesake.id:x} {urls}` against {host}."
        )
    typed = "-- " * name.startswith("-") + shlex.quote(name)
    return Step(
        f"Run `zetcdctl member add --learner {urls} {typed}` against {host}. Promote the learner once it has joined."
    )


def _not_founding(view: ClusterView) -> Iterator[Finding]:
    """Report the initial members that wait to be sent a log, while the others wait for them to found the cluster."""
    reports = {each.id: each for each in (*view.reports, view.own)}
    if not all(
        (report := reports.get(each.id))
        and report.is_recovering
        and report.condition.repair.part != Part.LOG
        for each in view.members
    ):
        return
    for member in view.members:
        if reports[member.id].has_empty_log and member.id != view.own.id:
            name = _name(member)
            text = (
                f'{name} waits to join a running cluster, because it started with initial-cluster-state = "existing", '
                "with join, or after founding-until. The other members wait for it to start a new one."
            )
            steps = (
                Step(
                    f"If this cluster is new, stop {name}, {_ASIDE}, and start it without that setting."
                ),
                Step(
                    "Otherwise, check that the disks are mounted, or restore the same backup on every member. See "
                    "`zetcd manual backups`."
                ),
            )
            yield Finding(
                codes.MEMBER_NOT_FOUNDING, Severity.CRITICAL, text, steps, (f"{member.id:x}",)
            )
