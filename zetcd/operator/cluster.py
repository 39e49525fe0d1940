"""Provides the view of a `ObservedState` that the rules work with.

The view collects each member's claim, pod, node and health data, and includes the quorum calculations.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from msgspec.structs import replace

from zetcd.config.membership_id import member_id_of
from zetcd.health.verdict import MemberHealth, Verdict, Writes, quorum_of
from zetcd.health.verdict.assessment import most_informed
from zetcd.health.verdict.repairs import REPAIRING
from zetcd.messages.cluster import Member
from zetcd.operator.actions import CreateClaim, MarkClaim, Save, State
from zetcd.operator.names import Names, number_of
from zetcd.operator.spec import Restore, Spec, Template, bytes_of, skips_releases, template_of
from zetcd.operator.world import (
    ARCHIVE_CHECK,
    Claim,
    MemberReport,
    Node,
    ObservedState,
    Pod,
    Record,
)


class Replica(NamedTuple):
    """A member managed by the operator. Any of its components, such as the claim or the pod, may be missing."""

    name: str
    claim: Claim | None
    pod: Pod | None
    #: The replica's entry in the cluster's member list.
    listed: Member | None
    health: MemberHealth | None
    response: MemberReport
    node: Node

    @property
    def is_voter(self) -> bool:
        """Whether the member is listed as a voter."""
        return self.listed is not None and not self.listed.is_learner

    @property
    def is_reachable(self) -> bool:
        """Whether the other members can reach this member."""
        return self.health is not None and self.health.answers

    @property
    def is_healthy(self) -> bool:
        """Whether both the leader and the kubelet consider the member healthy.

        Both the leader and the kubelet are consulted, because each detects certain failures sooner than the other.
        """
        is_up = self.pod is not None and self.pod.is_ready and not self.pod.is_terminating
        return is_up and self.health is not None and self.health.counts

    @property
    def is_node_down(self) -> bool:
        """Whether the member's Kubernetes node has been deleted or is unreachable."""
        return not self.node.exists or bool(self.node.unreachable_since)


def verdict_of(responses: Iterable[MemberReport]) -> Verdict | None:
    """Return the health verdict from the best-informed member, or None if no member responded."""
    verdicts = [each.verdict for each in responses if each.verdict is not None]
    return most_informed(verdicts) if verdicts else None


def leader_of(verdict: Verdict | None) -> str:
    """Return the leader's name, or an empty string if there is no leader with a quorum."""
    if verdict is None or verdict.writes not in (Writes.WORK, Writes.REFUSED):
        return ""
    return next((each.name for each in verdict.members if each.is_leader), "")


def desired_template(
    observed: ObservedState, spec: Spec, incarnation: str, applied: Template | None
) -> Template:
    """Return the desired template for a spec, limiting any quota increase to what the volumes can currently hold."""
    keys = spec.encryption.keys.name if spec.encryption else ""
    template = template_of(
        spec, observed.key_digests.get(keys, applied.keys_digest if applied else "")
    )
    sizes = (
        e.size
        for e in observed.claims
        if e.incarnation == incarnation and e.has_data and not e.is_copy
    )
    smallest = min(sizes, default=0)
    if not 0 < smallest < bytes_of(spec.storage.size):
        return template
    # As in the spec, the quota defaults to one sixth of the volume size and cannot exceed one fifth.
    fits = max(smallest // (5 if spec.quota else 6), applied.quota_bytes if applied else 0)
    return replace(template, quota_bytes=min(template.quota_bytes, fits))


class Cluster:
    """Information that is derived from a `ObservedState` and shared by multiple rules."""

    def __init__(self, observed: ObservedState, record: Record) -> None:
        """Build the cluster view from the objects in ``observed`` that belong to the volume set named in ``record``."""
        self.world = observed
        self.record = record
        self.spec = record.accepted
        self.now = observed.now
        self.waits = observed.waits
        self.names = Names.of(observed.name, observed.namespace, self.spec.tls)
        self.template = desired_template(observed, self.spec, record.incarnation, record.applied)
        self.job = next((e for e in observed.pods if e.restore not in ("", ARCHIVE_CHECK)), None)
        self.check = next((each for each in observed.pods if each.restore == ARCHIVE_CHECK), None)
        self.verdict = verdict_of(observed.answers.values())
        self.health = {each.id: each for each in self.verdict.members} if self.verdict else {}
        # The member list and the verdict are read separately, so the membership may have changed between the two reads.
        is_consistent = {f"{each.id:x}" for each in observed.members or ()} == set(self.health)
        #: The leader's name, or empty if it is not currently safe to change or restart any member.
        self.leader = leader_of(self.verdict) if is_consistent else ""
        self.members = (observed.members or ()) if self.leader else ()
        self.replicas = self._replicas()
        self.voters = [each for each in self.replicas if each.is_voter]
        own = {each.listed.id for each in self.replicas if each.listed}
        #: Members that were added manually. They count toward the quorum, and the operator never removes them.
        self.unknown = [each for each in self.members if each.id not in own]
        self.voter_count = sum(not each.is_learner for each in self.members)

    def _replicas(self) -> list[Replica]:
        observed, incarnation = self.world, self.record.incarnation
        claims = {
            each.member: each
            for each in observed.claims
            if each.incarnation == incarnation and not each.retired
            if not self.is_copy(each)
        }
        pods = {
            each.name: each
            for each in observed.pods
            if each.incarnation == incarnation and not each.restore
        }
        listed = {name: each for each in self.members if (name := self._name_of(each))}
        by_name = {each.name: each for each in self.health.values()}
        found = []
        for name in sorted({*claims, *listed}, key=number_of):
            claim = claims.get(name)
            pod = pods.get(name)
            row = listed.get(name)
            health = self.health.get(f"{row.id:x}") if row else by_name.get(name)
            node = observed.nodes.get((pod and pod.node) or (claim and claim.node) or "", Node())
            response = observed.answers.get(name, MemberReport())
            found.append(
                Replica(
                    name=name,
                    claim=claim,
                    pod=pod,
                    listed=row,
                    health=health,
                    response=response,
                    node=node,
                )
            )
        return found

    def is_copy(self, claim: Claim) -> bool:
        """Return whether a claim is a copied volume that has not been selected by a restore."""
        return claim.is_copy and claim.uid not in self.record.copies

    def bootstrap_member_id(self, member: str, incarnation: str) -> str:
        """Return the id of the member that bootstraps a cluster incarnation."""
        return f"{member_id_of([self.names.peer_url(member)], incarnation):x}"

    def _name_of(self, member: Member) -> str:
        """Return a member's name, or an empty string if its peer URL shows that it was added manually."""
        url = member.peer_urls[0] if member.peer_urls else ""
        name = url.partition("://")[2].partition(".")[0]
        is_own = name == f"{self.world.name}-{number_of(name)}" and url == self.names.peer_url(name)
        return name if is_own else ""

    @property
    def next_number(self) -> int:
        """The ordinal to assign to the next new member. Ordinals are never reused."""
        used = (*(each.member for each in self.world.claims), *map(self._name_of, self.members))
        return max([self.record.next_number, *(number_of(each) + 1 for each in used)])

    @property
    def restore(self) -> Restore | None:
        """The restore requested in the spec, if it is still pending."""
        order = self.spec.restore
        return order if order and order.id not in self.record.restores else None

    @property
    def is_healthy(self) -> bool:
        """Whether the cluster has a leader and all voters are healthy."""
        return bool(self.leader) and self._stable_voters_count("", 0) == self.voter_count

    @property
    def can_add(self) -> bool:
        """Whether a learner may be added. A cluster allows only one learner at a time."""
        return self.is_healthy and self.voter_count == len(self.members)

    @property
    def activity(self) -> State | None:
        """The high-level operation in progress. It is used only for status reporting."""
        if self.record.activity:
            return State(self.record.activity)
        if any(map(self.needs_replacement, self.voters)):
            return State.REPLACING
        if self.leader and len(self.voters) != self.spec.replicas:
            return State.SCALING
        return State.UPDATING if self.is_template_new else None

    @property
    def is_template_new(self) -> bool:
        """Whether the spec asks for a pod template that is not known to work yet."""
        return self.template != self.record.applied

    def needs_replacement(self, replica: Replica) -> bool:
        """Return whether a member that is still running needs to be replaced."""
        claim, wanted = replica.claim, self.spec.storage.class_name
        # If the only member of a cluster loses its claim, there is no peer to recover the data from. However, the
        # running member can still replicate its data to a replacement.
        is_doomed = (claim is None or claim.is_lost) and self.voter_count <= 2
        is_misplaced = claim is not None and wanted not in ("", claim.class_name)
        return is_doomed or is_misplaced or (replica.pod is not None and replica.pod.is_to_replace)

    def is_repairing(self, replica: Replica) -> bool:
        """Return whether a member is repairing its damaged files. Restarting the member would start the repair over."""
        findings = self.verdict.findings if self.verdict else ()
        ids = (e for each in findings if each.code == REPAIRING for e in each.members)
        return replica.response.is_repairing or (
            replica.health is not None and replica.health.id in ids
        )

    def is_steady(self, replica: Replica) -> bool:
        """Return whether a member is healthy and has been ready for at least the settling period."""
        return replica.is_healthy and self.is_stable_for(replica.pod, self.waits.settle)

    def is_stable_for(self, pod: Pod | None, seconds: float) -> bool:
        """Return whether a pod's readiness has been unchanged for at least ``seconds``."""
        return pod is not None and self.now - pod.since >= seconds

    def can_stop(self, replica: Replica) -> bool:
        """Return whether a member can be stopped without losing quorum or leaving two voters out of service at once."""
        return self._can_spare(replica, quorum_of(self.voter_count))

    def can_remove(self, replica: Replica) -> bool:
        """Return whether enough healthy voters would remain to form a quorum if this member were removed."""
        return self._can_spare(replica, quorum_of(self.voter_count - 1))

    def _can_spare(self, replica: Replica, needed: int) -> bool:
        if replica.health is not None and replica.health.votes:
            needed = max(needed, self.voter_count - 1)
        return self._stable_voters_count(replica.name, self.waits.settle) >= needed

    def _stable_voters_count(self, without: str, seconds: float) -> int:
        own = (each for each in self.voters if each.name != without and each.is_healthy)
        unknown = sum(self.health[f"{each.id:x}"].counts for each in self.unknown)
        return unknown + sum(self.is_stable_for(each.pod, seconds) for each in own)

    def via(self, without: str = "") -> str:
        """Return the voter to send requests to.

        The leader is preferred, provided that it is managed by the operator and is not excluded by ``without``.
        """
        names = [each.name for each in self.voters if each.is_healthy and each.name != without]
        return self.leader if self.leader in names or not names else names[0]

    def template_for(self, claim: Claim) -> Template:
        """Return the template for a member's next pod.

        Template changes are rolled out one member at a time, unless the two versions cannot run together.
        """
        applied = self.record.applied
        if claim.template != applied.digest or skips_releases(
            applied.version, self.template.version
        ):
            return self.template
        return applied

    def save(self, **changes: object) -> Save:
        """Return an action that updates the given fields in the operator's record."""
        return Save(replace(self.record, **changes))

    def new_claim(
        self, member: str = "", member_id: str = "", incarnation: str = ""
    ) -> CreateClaim:
        """Return an action that creates an empty volume. By default, it is for a new member with the next ordinal."""
        member = member or f"{self.world.name}-{self.next_number}"
        former = [number_of(each.name) for each in self.world.claims if each.member == member]
        claim = Claim(
            name=f"{member}-volume-{max(former, default=0) + 1}",
            member=member,
            incarnation=incarnation or self.record.incarnation,
            size=bytes_of(self.spec.storage.size),
            class_name=self.spec.storage.class_name,
            owner=self.world.uid,
            member_id=member_id,
            peer_url=self.names.peer_url(member),
            template=self.record.applied.digest,
        )
        return CreateClaim(claim)

    def retire(self, claim: Claim) -> MarkClaim:
        """Return an action that retires a volume so that it is never mounted again."""
        return MarkClaim(claim, {"retired": self.now})
