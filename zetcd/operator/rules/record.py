"""Determines which spec is in effect, and maintains the operator's record, rebuilding it if it is missing."""

from __future__ import annotations

from msgspec.structs import replace

from zetcd.operator.actions import State, Step, notice, step
from zetcd.operator.cluster import Cluster, desired_template
from zetcd.operator.rules.annotation import from_annotation
from zetcd.operator.rules.volumes import (
    claim_in_use,
    incarnation_of,
    outdated_by_in,
    survivor_in,
    used_ids,
    with_recorded_version,
)
from zetcd.operator.spec import (
    Restore,
    digest_of,
    release_of,
    skips_releases,
    version_conflict,
    versions_among,
)
from zetcd.operator.world import ObservedState, Record, SpecRefusal


def refusal_of(observed: ObservedState) -> SpecRefusal | None:
    """Return the reason for rejecting the spec, or None if the spec is acceptable."""
    version, record = observed.spec.version, stored_record(observed)
    if record is not None and observed.spec == record.accepted:
        return None
    if record is not None and _has_stopped_for(observed, record):
        return observed.refusal
    # Ignore pods that cannot start, because they have not changed any data. This allows a mistyped version to be
    # corrected.
    others = {each.version for each in observed.pods if each.is_running and not each.restore}
    if in_use := record or claim_in_use(observed):
        claims = (e for e in observed.claims if e.incarnation == in_use.incarnation)
        others |= {each.version for each in claims if each.has_data and not each.is_copy}
    if record is not None and record.founded:
        others.add(record.applied.version)
    text = version_conflict(version, others)
    return SpecRefusal("VersionNotSupported", text) if text else observed.refusal


def _has_stopped_for(observed: ObservedState, record: Record) -> bool:
    """Return whether the spec's version skips releases, and all members were stopped when it was set."""
    version, accepted = observed.spec.version, record.accepted
    if not skips_releases(record.applied.version, version):
        return False
    if version == accepted.version:
        return True
    served = (each.version for each in observed.claims if each.incarnation == record.incarnation)
    is_latest = all(release_of(each) <= release_of(version) for each in versions_among(served))
    return accepted.hibernated and not observed.pods and is_latest


def with_accepted_spec(observed: ObservedState, refusal: SpecRefusal | None) -> Record | None:
    """Return the record, updated with the effective spec, or None if no spec has ever been accepted."""
    record = stored_record(observed)
    if refusal is not None or (record is not None and observed.spec.paused):
        return record
    record = record or _first_record(observed)
    old, new = record.accepted.restore, observed.spec.restore
    if old and new and not record.founded and old.id not in (new.id, *record.restores):
        # The previous restore may have been skipped as stale. Make sure that it does not run if its manifest is
        # reapplied.
        record = replace(record, restores=(old.id, *record.restores), skipped=old.id)
    return replace(record, accepted=observed.spec)


def stored_record(observed: ObservedState) -> Record | None:
    """Return the stored record.

    If there is none, use the record written by the 0.3.0 operator, unless the volumes show that it is stale.
    """
    if observed.record is not None or observed.annotation is None:
        return observed.record
    return from_annotation(observed, observed.annotation, _from_volumes(observed))


def _from_volumes(observed: ObservedState) -> Record:
    """Reconstruct the operator's record from the existing claims and pods."""
    first, in_use = digest_of(observed.uid.encode()), claim_in_use(observed)
    template = desired_template(
        observed, observed.spec, in_use.incarnation if in_use else first, None
    )
    record = Record(
        observed.uid, first, observed.spec, template, restores=used_ids(observed.claims)
    )
    if in_use is not None:
        return replace(
            record,
            incarnation=in_use.incarnation,
            applied=with_recorded_version(template, [in_use]),
            founded=True,
            survivor=survivor_in(observed, in_use.incarnation),
            outdated_by=outdated_by_in(observed, in_use.incarnation),
            skipped=in_use.skipped,
        )
    own = [each for each in observed.claims if each.owner == observed.uid]
    # The cluster must already have been bootstrapped if the Service routes to a pod, or if a volume is waiting for a
    # member id.
    grown = {e.incarnation for e in own if not e.member_id} | {
        e.incarnation for e in observed.pods if e.is_voter
    }
    if first in grown or any(each.served for each in own):
        # The cluster's volumes have been lost. Choose an unused incarnation name so that no member is started on an
        # older volume.
        lost = digest_of(" ".join([observed.uid, *sorted(each.uid for each in own)]).encode())
        is_former = any(each.superseded for each in own)
        return replace(record, incarnation=lost if is_former else first, founded=True)
    return record


def _first_record(observed: ObservedState) -> Record:
    """Return the initial record for a resource that is new or has lost its record."""
    record, order = _from_volumes(observed), observed.spec.restore
    if order is None or order.id in record.restores or _is_new(observed, order):
        return record
    # Running the restore again would discard everything that has been written since it first ran.
    has_run = any(
        e.member_id and e.incarnation == incarnation_of(e.owner, order) for e in observed.claims
    )
    is_done = has_run and not order.source.volumes
    return replace(
        record, restores=(order.id, *record.restores), skipped="" if is_done else order.id
    )


def _is_new(observed: ObservedState, order: Restore) -> bool:
    """Return whether to run a restore that is in the initial spec but is not recorded on any claim."""
    if order.source.survivor:
        return False  # No member has started yet, so there is no evidence of quorum loss.
    claims = [each for each in observed.claims if each.has_data and not each.superseded]
    if order.source.volumes in {each.incarnation for each in claims}:
        return True
    # Version 0.3.0 of the operator did not record restore ids on the claims.
    return any(each.served for each in claims) or all(each.peer_url for each in claims)


def skipped_restore(cluster: Cluster) -> Step | None:
    """Report that the restore requested in the spec was skipped."""
    order = cluster.spec.restore
    if order is None or order.id != cluster.record.skipped:
        return None
    text = (
        f"restore {order.id} was skipped because the request may be outdated: it was already in the spec when "
        "the resource was created"
    )
    advice = "Remove spec.restore to keep the current data, or give the restore a new id to replace the data"
    return notice(State.STUCK, f"{text}. {advice}")


def remember(cluster: Cluster) -> Step | None:
    """Record the member numbers and restore ids used so far, and the id that the cluster is archived under.

    Also clear the recorded activity, such as creating or restoring, if it has finished.
    """
    record, verdict = cluster.record, cluster.verdict
    is_complete = cluster.is_healthy and len(cluster.voters) == cluster.spec.replicas
    save = cluster.save(
        next_number=cluster.next_number,
        restores=used_ids(cluster.world.claims, *record.restores),
        cluster_id=verdict.cluster_id if verdict and cluster.leader else record.cluster_id,
        activity="" if is_complete and not record.outdated_by else record.activity,
    )
    return None if save.record == record else step(State.UPDATING, "", save)
