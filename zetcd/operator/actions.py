"""Defines the actions that the operator can take.

An action on an object takes effect only if the object's uid has not changed since it was observed.
"""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

from zetcd.messages.cluster import AlarmMember
from zetcd.operator.spec import Json, Restore, Template
from zetcd.operator.world import Claim, Orphan, Pod, Record


class Action(Struct, frozen=True):
    """Base class for actions, each of which represents a single call to the apiserver or to a member."""


class Save(Action, frozen=True):
    """Save the operator's record, provided that the resource has not changed since it was read."""

    record: Record


class DropAnnotation(Action, frozen=True):
    """Remove the annotation in which version 0.3.0 of the operator stored its record."""


class WriteObject(Action, frozen=True):
    """Create a Service or the PodDisruptionBudget, or update the given spec fields if it already exists."""

    kind: str
    name: str
    spec: Json


class Adopt(Action, frozen=True):
    """Set the EtcdCluster resource as the owner of an object."""

    orphan: Orphan


class NewAuthority(Action, frozen=True):
    """Create new certificate authorities for clients and members, without adding them to the trust bundles yet."""

    generation: int


class WriteBundle(Action, frozen=True):
    """Write the Secret that contains either the member certificates or the client certificate."""

    secret: str
    trusted: tuple[float, ...]
    #: Whether to also issue new certificates signed by the latest certificate authority.
    issues: bool
    names: tuple[str, ...] = ()


class CreateClaim(Action, frozen=True):
    """Create a claim for a new, empty volume."""

    claim: Claim


class MarkClaim(Action, frozen=True):
    """Set annotations on a volume claim. The keys are `Claim` field names."""

    claim: Claim
    fields: dict[str, str | float]


class OwnClaim(Action, frozen=True):
    """Set whether Kubernetes deletes a volume claim when the EtcdCluster resource is deleted."""

    claim: Claim
    is_dependent: bool


class ResizeClaim(Action, frozen=True):
    """Request a volume expansion."""

    claim: Claim
    size: int


class DeleteClaim(Action, frozen=True):
    """Delete a volume claim."""

    claim: Claim


class CreatePod(Action, frozen=True):
    """Create a member pod that uses the given volume."""

    claim: Claim
    template: Template
    #: The members to join if the volume is empty. If none are listed, the pod bootstraps a new cluster.
    join: tuple[str, ...]
    is_voter: bool = False
    #: See `Pod.is_closed`.
    is_closed: bool = False


class CreateJob(Action, frozen=True):
    """Start a job that restores data into a volume, or recovers a single-member cluster from that volume."""

    claim: Claim
    template: Template
    restore: Restore
    #: The highest revision that the running members report, which the restored cluster must exceed.
    above: int = 0
    #: Whether the user has chosen the survivor, and so accepts the loss of any entries that are damaged in its log.
    accepts_loss: bool = False
    #: Whether the result replaces a cluster of this resource. A new resource may be a drill beside production.
    replaces: bool = True


class CreateCheck(Action, frozen=True):
    """Start a pod that lists the archive's folders."""

    template: Template
    incarnation: str


class DisableBootstrap(Action, frozen=True):
    """Disable bootstrapping on the first member, so that it rejoins the cluster if its volume is ever empty."""

    pod: Pod
    template: Template


class LabelPod(Action, frozen=True):
    """Update a pod's label to control whether the Service and the PodDisruptionBudget select it."""

    pod: Pod
    is_voter: bool


class RefreshPod(Action, frozen=True):
    """Annotate a pod to make the kubelet refresh the pod's mounted Secrets immediately."""

    pod: Pod
    certificates: float


class DeletePod(Action, frozen=True):
    """Delete a pod gracefully, bypassing the PodDisruptionBudget."""

    pod: Pod


class EvictPod(Action, frozen=True):
    """Evict a pod, subject to the PodDisruptionBudget."""

    pod: Pod


class AddLearner(Action, frozen=True):
    """Add a learner. For this action and those below, ``via`` specifies the member to send the request to."""

    via: str
    member: str


class Promote(Action, frozen=True):
    """Promote a learner to a voter."""

    via: str
    member_id: int


class RemoveMember(Action, frozen=True):
    """Permanently remove a member from the cluster."""

    via: str
    member_id: int


class MoveLeader(Action, frozen=True):
    """Transfer leadership to another member."""

    via: str
    member_id: int


class EnableAuth(Action, frozen=True):
    """Set the root password and enable authentication."""

    via: str


class Disarm(Action, frozen=True):
    """Disarm an alarm."""

    via: str
    alarm: AlarmMember


class Defragment(Action, frozen=True):
    """Defragment a member's store to release its free space."""

    via: str


class State(StrEnum):
    """The values shown in the STATE column of ``kubectl get zetcd``."""

    READY = "Ready"
    CREATING = "Creating"
    SCALING = "Scaling"
    UPDATING = "Updating"
    REPLACING = "Replacing"
    RESTORING = "Restoring"
    DEGRADED = "Degraded"
    NO_LEADER = "NoLeader"
    QUORUM_LOST = "QuorumLost"
    STUCK = "Stuck"
    HIBERNATED = "Hibernated"
    PAUSED = "Paused"
    DELETING = "Deleting"


class Step(Struct, frozen=True):
    """The result of a rule: either actions to take or a reason to wait.

    The actions run in order, stopping at the first failure.
    """

    state: State
    #: A human-readable description, shown in the NEXT column, in the log and in Kubernetes events.
    text: str
    actions: tuple[Action, ...] = ()
    #: Whether the step is purely informational. A notice has no actions and does not block later rules.
    is_notice: bool = False
    #: The name of the rule that produced this step. It is filled in by `decide`.
    rule: str = ""


def step(state: State, text: str, *actions: Action) -> Step:
    """Return a step that prevents later rules from running. If the step has no actions, the operator waits."""
    return Step(state, text, actions)


def notice(state: State, text: str) -> Step:
    """Return an informational step that takes no action."""
    return Step(state, text, is_notice=True)
