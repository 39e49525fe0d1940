"""Applies the operator's actions to the model, enforcing the preconditions of the apiserver and of zetcd."""

from __future__ import annotations

from msgspec.structs import replace

from tests.simulation.operator.model import Model
from tests.simulation.operator.store import Disk, History, Refused, voting
from zetcd.health.verdict import quorum_of
from zetcd.messages.cluster import Member
from zetcd.operator import actions as a
from zetcd.operator.rules.certificates import AUTHORITY_SECONDS, LEAF_SECONDS
from zetcd.operator.world import ARCHIVE_CHECK, Authority, Bundle, ObservedState, Pod


def require(condition, why: str) -> None:
    if not condition:
        raise Refused(why)


def perform(model: Model, action: a.Action, seen: ObservedState) -> None:
    """Apply an action to the model. ``seen`` is the state on which the operator based its decision."""
    if hasattr(action, "via"):
        _on_members(model, action)
    elif isinstance(action, (a.CreatePod, a.CreateJob)):
        _create_pod(model, action)
    elif isinstance(action, a.CreateCheck):
        _create_check(model, action)
    elif isinstance(action, a.DropAnnotation):
        require(model.uid == seen.uid, "another uid")
        model.annotation = None
    elif hasattr(action, "pod"):
        _on_pod(model, action)
    elif hasattr(action, "claim"):
        _on_claim(model, action)
    elif isinstance(action, a.Save):
        require(
            (model.uid, model.spec, model.record) == (seen.uid, seen.spec, seen.record), "conflict"
        )
        model.record = action.record
    elif isinstance(action, a.WriteObject):
        model.objects[action.kind, action.name] = action.spec
    else:
        _on_secrets(model, action, seen)
    model.elect()


def _on_secrets(model: Model, action, seen: ObservedState) -> None:
    observed = {
        "main-ca": seen.authority,
        "main-members": seen.member_bundle,
        "main-client": seen.client_bundle,
    }
    name = getattr(action, "secret", "main-ca")
    old = model.secrets.get(name)
    require(old == observed[name], "conflict")
    if isinstance(action, a.NewAuthority):
        after = max(seen.member_bundle.trusted if seen.member_bundle else [0])
        model.secrets[name] = Authority(
            max(seen.now + AUTHORITY_SECONDS, after + 1), action.generation
        )
    elif action.issues:
        issued = {"issuer": seen.authority.expires, "expires": seen.now + LEAF_SECONDS}
        model.secrets[name] = Bundle(
            trusted=action.trusted, names=action.names, changed=seen.now, **issued
        )
    else:
        model.secrets[name] = replace(old, trusted=action.trusted, changed=seen.now)


def _on_claim(model: Model, action) -> None:
    name, claim = action.claim.name, model.claims.get(action.claim.name)
    if isinstance(action, a.CreateClaim):
        require(claim is None, "it exists")
        uid = f"claim-{next(model.serial)}"
        model.claims[name], model.disks[uid] = (
            replace(action.claim, uid=uid, created=model.now),
            Disk(),
        )
        return
    require(claim is not None and claim.uid == action.claim.uid, "another uid")
    match action:
        case a.MarkClaim():
            model.claims[name] = replace(claim, **action.fields)
        case a.OwnClaim():
            model.claims[name] = replace(claim, is_dependent=action.is_dependent)
        case a.ResizeClaim():
            require(model.can_grow, "the class cannot grow volumes")
            grown = {"growing_to" if model.is_growth_stuck else "size": action.size}
            model.claims[name] = replace(claim, **{"growing_to": 0} | grown)
        case a.DeleteClaim():
            model.claims[name] = replace(claim, is_lost=True)


def _create_pod(model: Model, action) -> None:
    is_job = isinstance(action, a.CreateJob)
    pod = Pod(
        name=model.names.job if is_job else action.claim.member,
        uid=f"pod-{next(model.serial)}",
        claim=action.claim.name,
        incarnation=action.claim.incarnation,
        template=action.template.digest,
        version=action.template.version,
        restore=action.restore.id if is_job else "",
        founds=not is_job and not action.join,
        is_voter=not is_job and action.is_voter,
        is_closed=not is_job and action.is_closed,
        since=model.now,
    )
    require(pod.name not in model.pods, "it exists")
    model.pods[pod.name], model.orders[pod.uid] = pod, action


def _create_check(model: Model, action: a.CreateCheck) -> None:
    name, uid = model.names.check, f"pod-{next(model.serial)}"
    require(name not in model.pods, "it exists")
    marks = {"incarnation": action.incarnation, "template": action.template.digest}
    model.pods[name] = Pod(
        name=name, uid=uid, claim="", restore=ARCHIVE_CHECK, since=model.now, **marks
    )
    model.orders[uid] = action


def _on_pod(model: Model, action) -> None:
    name, pod = action.pod.name, model.pods.get(action.pod.name)
    require(pod is not None and pod.uid == action.pod.uid, "another uid")
    match action:
        case a.DisableBootstrap():
            model.change(name, founds=False)
        case a.LabelPod():
            model.change(name, is_voter=action.is_voter)
        case a.RefreshPod():
            model.change(name, certificates=action.certificates)
        case a.EvictPod():
            evict(model, pod)
        case a.DeletePod():
            model.change(name, is_terminating=True)


def evict(model: Model, pod: Pod) -> None:
    needed = model.objects.get(("PodDisruptionBudget", "main"), {}).get("minAvailable", 0)
    ready = [e for e in model.pods.values() if e.is_voter and e.is_ready and not e.is_terminating]
    require(pod not in ready or len(ready) > needed, "the budget forbids it")
    model.change(pod.name, is_terminating=True)


def _on_members(model: Model, action) -> None:
    """Apply a membership action, using weaker checks than zetcd so that operator bugs are not masked."""
    history = next((e.disk.history for e in model.connected() if e.name == action.via), None)
    require(history is not None and history.leader, "no leader")
    match action:
        case a.AddLearner():
            add_member(model, history, model.names.peer_url(action.member), is_learner=True)
        case a.Promote():
            member = history.members.get(action.member_id)
            is_there = any(e.disk.member_id == action.member_id for e in model.connected())
            require(member is not None and member.is_learner and is_there, "not in sync")
            history.members[member.id] = replace(member, is_learner=False)
        case a.RemoveMember():
            require(action.member_id in history.members, "no such member")
            del history.members[action.member_id]
        case a.MoveLeader():
            require(action.member_id in voting(history, model.connected()), "bad transferee")
            history.leader = action.member_id
        case a.EnableAuth():
            history.root_secret = model.spec.auth.root_password.name
        case a.Disarm():
            history.alarms = [each for each in history.alarms if each != action.alarm]


def add_member(model: Model, history: History, url: str, *, is_learner: bool) -> None:
    require(all(url not in each.peer_urls for each in history.members.values()), "the URL exists")
    enough = len(voting(history, model.connected())) >= quorum_of(len(history.voters) + 1)
    require(is_learner or enough, "unhealthy cluster")
    number = next(model.serial)
    history.members[number] = Member(number, "", (url,), (), is_learner)
