"""Findings about events that affect all members at once: new addresses, and disks restored from backups."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from typing import Final

from zetcd.health.verdict import Finding, MemberHealth, Severity, Step, codes
from zetcd.health.verdict.repairs import is_repairing
from zetcd.health.verdict.roster import Roster
from zetcd.health.verdict.survivors import PLAN_STEP
from zetcd.health.words import argument, join_names, label
from zetcd.messages.request_text import printable

_NEW_ADDRESSES: Final = '"New addresses" in `zetcd manual troubleshooting`'
_OLD_COPIES: Final = '"Every machine from a backup" in `zetcd manual troubleshooting`'


def disaster_findings(roster: Roster) -> Iterator[Finding]:
    """Yield the causes of a lost quorum that one command on each machine can cure, and unrecorded addresses."""
    if roster.has_quorum:
        yield from _unrecorded_addresses(roster)
    elif roster.leader is None:
        yield from _lost_address(roster)
        yield from _outdated_logs(roster)


def format_locations(members: Sequence[MemberHealth]) -> str:
    """List members with the peer URLs at which they are expected."""
    return ", ".join(
        f"{label(each)} at {printable(' or '.join(each.peer_urls))}".removesuffix(" at ")
        for each in members
    )


def address_step() -> Step:
    """Return the hint for silent members that may have moved."""
    return Step(f"If their addresses have changed, see {_NEW_ADDRESSES}.")


def _lost_address(roster: Roster) -> Iterator[Finding]:
    address = roster.own.condition.lost_address
    # The members of a new cluster have no data yet, and a member that is heard is probably behind NAT.
    is_new = roster.own.is_recovering and not roster.own.is_outdated
    if not address or is_new or sum(each.answers for each in roster.members) > 1:
        return
    names = (argument(each, roster.members) for each in roster.members if each.name)
    steps = (
        Step(
            "If this machine is a clone, for example in a drill, shut it down, because it could join the original "
            'cluster and change its keys. See "Rehearse with disk images" in `zetcd manual backups`.'
        ),
        Step(
            "If the machines have new addresses, fill them in and run the same command on each machine. No data "
            "is lost:",
            f"zetcd readdress {' '.join(f'{name}=ADDRESS' for name in names)}",
        ),
        Step(f"For members that are started with etcd's flags, see {_NEW_ADDRESSES}."),
    )
    text = f"{printable(roster.own.name)} advertises {printable(address)}, but its machine does not have that address."
    yield Finding(codes.ADDRESS_LOST, Severity.CRITICAL, text, steps, (f"{roster.own.id:x}",))


def outdated_majority(roster: Roster) -> list[MemberHealth]:
    """Return the voters with outdated logs, if they are too many for the others to elect a leader."""
    reporting = [each for each in roster.voters if each.id in roster.reports]
    old = [e for e in reporting if roster.reports[e.id].is_outdated and not is_repairing(e, roster)]
    return old if len(roster.voters) - len(old) < roster.quorum else []


def _outdated_logs(roster: Roster) -> Iterator[Finding]:
    if not (old := outdated_majority(roster)):
        return
    text = (
        f"The logs of {join_names(old)} lack writes that these members have acknowledged. This happens when disks are "
        "restored from backups. No leader will be elected until you choose the data to continue from."
    )
    steps = (PLAN_STEP, Step(f"See {_OLD_COPIES}."))
    yield Finding(
        codes.LOGS_OUTDATED, Severity.CRITICAL, text, steps, tuple(each.id for each in old)
    )


def _unrecorded_addresses(roster: Roster) -> Iterator[Finding]:
    moved = {f"{key:x}": urls for report in roster.reports.values() for key, urls in report.moved}
    for member in roster.members:
        if member.id in moved and set(moved[member.id]).isdisjoint(member.peer_urls):
            urls = printable(",".join(moved[member.id]))
            text = f"The member list has {format_locations([member])}, but that member answers at {urls}."
            command = f"zetcdctl member update {member.id} --peer-urls={shlex.quote(urls)}"
            step = Step("Record the new address:", command)
            yield Finding(codes.ADDRESS_UNRECORDED, Severity.NOTE, text, (step,), (member.id,))
