"""Decides which spec counts, and keeps the record current."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from zetcd.operator.actions import State, Step, step
from zetcd.operator.cluster import Cluster
from zetcd.operator.spec import digest_of, release_of, template_of
from zetcd.operator.world import Record, SpecRefusal, World

#: Earlier members give no health verdict.
_OLDEST_RELEASE: Final = (0, 3)


def refusal_of(world: World) -> SpecRefusal | None:
    """Return why the spec is not applied; None = it is."""
    version, record = world.spec.version, world.record
    if record is not None and world.spec == record.accepted:
        return None
    major, minor = release_of(version)
    if (major, minor) < _OLDEST_RELEASE:
        return SpecRefusal(
            "VersionNotSupported", f"version {version} is too old: write 0.3.0 or later"
        )
    # A pod that cannot start has changed no data, so a mistyped version can be taken back.
    running = {each.version for each in world.pods if each.is_running and not each.restore}
    for other in sorted(
        running | ({record.applied.version} if record and record.founded else set())
    ):
        (low_major, low), (high_major, high) = sorted([(major, minor), release_of(other)])
        if (high_major, high) not in ((low_major, low), (low_major, low + 1), (low_major + 1, 0)):
            text = f"version {version} cannot run beside {other}: change it one minor version at a time"
            return SpecRefusal("VersionNotSupported", text)
    return world.refusal


def accepted(world: World, refusal: SpecRefusal | None) -> Record | None:
    """Return the record with the spec that counts; None = no spec has ever been accepted."""
    if refusal is not None:
        return world.record
    return replace(world.record or _first_record(world), accepted=world.spec)


def _first_record(world: World) -> Record:
    """Return the record of a new resource, or of one whose annotation was removed."""
    keys = world.spec.encryption.keys.name if world.spec.encryption else ""
    template = template_of(world.spec, world.key_digests.get(keys, ""))
    record = Record(world.uid, digest_of(world.uid.encode()), world.spec, template)
    own = [each for each in world.claims if each.owner == world.uid and each.member_id]
    if not own:
        # Only a founded cluster has a pod in its service, or a volume that waits for a member id.
        served = {each.incarnation for each in world.pods if each.is_voter}
        grown = {each.incarnation for each in world.claims}
        return replace(record, founded=record.incarnation in served | grown)
    mounted = {each.claim for each in world.pods if not (each.restore or each.is_terminating)}
    in_use = max(own, key=lambda e: (e.name in mounted, not (e.retired or e.superseded), e.created))
    return replace(
        record,
        incarnation=in_use.incarnation,
        founded=len(own) > 1 or not any(each.founds and not each.is_voter for each in world.pods),
        # It may have been carried out, and a second time would undo all writes since.
        restores=(world.spec.restore.id,) if world.spec.restore else (),
    )


def remember(cluster: Cluster) -> Step | None:
    """Record the numbers that were used, the id under which the cluster is archived, and the end of an activity."""
    record, verdict = cluster.record, cluster.verdict
    is_complete = cluster.is_whole and len(cluster.voters) == cluster.spec.replicas
    save = cluster.save(
        next_number=cluster.next_number,
        cluster_id=verdict.cluster_id if verdict and cluster.leader else record.cluster_id,
        activity="" if is_complete else record.activity,
    )
    return None if save.record == record else step(State.UPDATING, "", save)
