"""Reads and writes the cluster state that is stored on the volume claims.

The operator's record is deleted along with the resource, but the claims remain. Every decision that affects the data is
therefore written to the claims before any pod acts on it, so that a new resource can pick up where the old one left
off.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from zetcd.operator.actions import MarkClaim, State, Step, step
from zetcd.operator.cluster import Cluster
from zetcd.operator.names import Names
from zetcd.operator.rules.versions import later_version_on, rejected_by_on
from zetcd.operator.spec import Restore, Template, digest_of, versions_among
from zetcd.operator.world import Claim, ObservedState


def incarnation_of(uid: str, order: Restore) -> str:
    """Return the incarnation that results from running a restore on the resource with the given uid."""
    return order.source.volumes.partition("-")[0] or digest_of(f"{uid}/{order.id}".encode())


def claim_in_use(observed: ObservedState) -> Claim | None:
    """Return a claim from the incarnation that most recently served clients, or None if that is unclear.

    Claims created by the 0.3.0 operator cannot be distinguished from copies, so they are trusted only by the resource
    that owns them.
    """
    names = Names.of(observed.name, observed.namespace, observed.spec.tls)
    pods = [each for each in observed.pods if not (each.restore or each.is_terminating)]
    mounted = {each.claim for each in pods}
    seeds = {each.claim for each in pods if each.founds and not each.is_voter}
    found = [
        each
        for each in observed.claims
        if each.has_data and not (each.superseded or each.is_copy or each.is_moved(names))
        if each.served
        or (each.owner == observed.uid and not each.peer_url and each.name not in seeds)
    ]
    # While a restore is switching incarnations, both the old and the new incarnation match. The new one has an
    # additional restore id.
    return max(
        found, key=lambda e: (len(e.restore_ids), e.name in mounted, e.created), default=None
    )


def survivor_in(observed: ObservedState, incarnation: str) -> str:
    """Return the survivor chosen for an unfinished forced recovery, or an empty string if there is none."""
    claims = (e for e in observed.claims if e.incarnation == incarnation and e.has_data)
    return next((each.member for each in claims if each.survivor), "")


def outdated_by_in(observed: ObservedState, incarnation: str) -> int:
    """Return the revision that an unfinished restore from these volumes must exceed, or 0 if there is none."""
    marks = (e.outdated_by for e in observed.claims if e.incarnation == incarnation and e.has_data)
    return max((int(each) for each in marks if each.isdecimal()), default=0)


def with_recorded_version(template: Template, claims: Iterable[Claim]) -> Template:
    """Return the template with its version set to the one recorded on the claims.

    A different version might reject the data even though it is intact.
    """
    versions = versions_among(each.version for each in claims)
    return replace(template, version=versions[-1]) if versions else template


def used_ids(claims: Iterable[Claim], *later: str) -> tuple[str, ...]:
    """Combine the restore ids recorded on the claims with those in ``later``.

    The result is ordered oldest first and has no duplicates.
    """
    ids = [
        each
        for claim in sorted(claims, key=lambda e: len(e.restore_ids))
        for each in claim.restore_ids
    ]
    return tuple(reversed(dict.fromkeys(reversed([*ids, *later]))))


def usable_volumes(cluster: Cluster) -> dict[str, list[Claim]]:
    """Return the sets of claims that can be restored, keyed by their name in ``restore.from.volumes``.

    The name of a set of copied claims is derived from their uids, so a restore request for that set does not match
    later copies of the same backup.
    """
    observed = cluster.world
    originals = dict[str, list[Claim]]()
    copies = dict[str, list[Claim]]()
    for each in observed.claims:
        if each.has_data and not each.is_moved(cluster.names):
            group = copies if cluster.is_copy(each) else originals
            group.setdefault(each.incarnation, []).append(each)
    # A copied volume is missing any votes and writes that were later recorded on the original, so copies and originals
    # must never be used together.
    taken = {e.incarnation for e in observed.claims if not (e.retired or cluster.is_copy(e))}
    taken |= {each.incarnation for each in observed.pods if each.is_running}
    return originals | {
        f"{name}-{digest_of(' '.join(sorted(each.uid for each in claims)).encode())}": claims
        for name, claims in copies.items()
        if name not in taken
    }


def write_marks(cluster: Cluster) -> Step | None:
    """Annotate each claim with the information needed to reuse it if the resource is recreated."""
    marks = []
    for claim in cluster.world.claims:
        wanted = {} if claim.is_lost or cluster.is_copy(claim) else _desired_marks(cluster, claim)
        if changes := {key: value for key, value in wanted.items() if getattr(claim, key) != value}:
            marks.append(MarkClaim(claim, changes))
    return step(State.UPDATING, "", *marks) if marks else None


def _desired_marks(cluster: Cluster, claim: Claim) -> dict[str, str | float]:
    record = cluster.record
    uid = cluster.world.uid
    order = cluster.restore
    is_current = claim.incarnation == record.incarnation
    wanted: dict[str, str | float] = {}
    if is_current or claim.owner == uid:
        url = claim.peer_url or cluster.names.peer_url(claim.member)
        wanted |= {"owner": uid, "known_uid": claim.uid, "peer_url": url}
    if not is_current:
        is_next = order is not None and claim.incarnation == incarnation_of(uid, order)
        if (record.founded or claim.owner == uid) and not (is_next or claim.superseded):
            wanted["superseded"] = cluster.now
    elif record.founded and not claim.retired:
        wanted |= {
            "served": "true",
            "restores": ",".join(record.restores),
            "skipped": record.skipped,
            "survivor": "true" if claim.member == record.survivor else "",
            "outdated_by": str(record.outdated_by or ""),
            "version": record.applied.version,
            "later_version": later_version_on(cluster, claim),
            "rejected_by": rejected_by_on(cluster, claim),
        }
    return wanted | ({"superseded": 0} if is_current else {})
