"""The operator's invariants, checked against the model's actual state rather than the operator's view of it."""

from __future__ import annotations

from tests.simulation.operator.model import BAD_CONFIG, Model
from tests.simulation.operator.store import has_quorum, voting
from zetcd.operator import actions as a
from zetcd.operator.world import ObservedState, Record

ONE_AT_A_TIME = "1 one change at a time, and no loss of quorum"
FOUNDS_ONCE = "2 a cluster is founded once"
VOLUMES = "3 no needed volume is deleted, and no former one serves again"
CONVERGES = "4 the spec is reached"
WRITES = "5 acknowledged writes survive"
PAUSED = "6 paused and refused specs change nothing"
TRUST = "7 members trust each other"
SAME_DATA = "8 no older or other data is served without a new order"
STATUS = "9 the status says what is"
UPDATES = "10 a version costs no intact volume"

_WHILE_PAUSED = (a.NewAuthority, a.WriteBundle, a.RefreshPod, a.DropAnnotation)


class Violation(AssertionError):
    pass


def check(condition, invariant: str, detail: object = "") -> None:
    if not condition:
        raise Violation(f"{invariant}: {detail}")


class Before:
    """The model's state immediately before an action."""

    def __init__(self, model: Model) -> None:
        history, connected = model.served, model.connected()
        self.history = history
        self.voters = history.voters if history else []
        self.voting = voting(history, connected) if history else []
        self.had_quorum = history is not None and has_quorum(history, connected)
        self.copies = _copies(model)
        self.claims = dict(model.claims)


def _copies(model: Model) -> int:
    """Count the members whose volumes contain every acknowledged write."""
    history = model.served
    disks = (model.disks[e.uid] for e in model.claims.values() if not (e.retired or e.is_lost))
    return sum(
        each.history is history
        and each.writes == history.writes
        and each.member_id in history.members
        for each in (disks if history else ())
    )


def _is_ordered_to_stop(model: Model, seen: ObservedState) -> bool:
    """Return whether the user asked to stop serving the current history, through hibernation or a restore."""
    record = model.record or seen.record
    if not record.founded and not any(map(model.has_served_data, model.claims.values())):
        return True  # The user deleted the previous resource's volumes to start from scratch.
    if record.served and record.served.later:
        return True  # The members must not serve until the user has chosen a history.
    is_recovering = bool(record.survivor or record.outdated_by)
    return seen.record.accepted.hibernated or is_recovering or _is_replaced(model, record)


def _is_replaced(model: Model, record: Record) -> bool:
    """Return whether a restore has switched away from the volumes that contain the served history."""
    claims = (e for e in model.claims.values() if model.disks[e.uid].history is model.served)
    return bool(record.restores) and all(each.incarnation != record.incarnation for each in claims)


def _check_start(model: Model, action: a.CreatePod, seen: ObservedState) -> None:
    """Check that a pod does not bootstrap over an earlier cluster's data or run another namespace's member."""
    disk = model.disks[action.claim.uid]
    own = disk.history.members.get(disk.member_id) if disk.history else None
    url = model.names.peer_url(action.claim.member)
    check(own is None or own.peer_urls == (url,), SAME_DATA, f"{url} starts as {own}")
    if action.join:
        return
    disks = (model.disks[each.uid] for each in model.claims.values() if not each.is_lost)
    check(not any(e.history and e.history.is_served for e in disks), SAME_DATA, "beside volumes")
    archived = {model.name_in_archive(each) for each in model.archived if each.is_served}
    check(archived <= set(seen.record.accepted.found_beside), SAME_DATA, "beside the archive")


def _check_update(model: Model, action: a.Action, seen: ObservedState) -> None:
    if not isinstance(action, a.MarkClaim):
        return
    disk, record = model.disks[action.claim.uid], seen.record
    history = disk.history
    if history is None or history is not model.served:
        return
    if "retired" in action.fields and disk.member_id in history.members and not record.survivor:
        is_bad = disk.failure or action.claim.is_lost or seen.alarms
        check(is_bad or not record.founded, UPDATES, action)


def check_action(model: Model, action: a.Action, seen: ObservedState, before: Before) -> None:
    """Check the invariants for an action that has just been performed."""
    retains = isinstance(action, a.OwnClaim) and action.claim.is_dependent
    is_first = isinstance(action, a.Save) and seen.record is None
    check(
        not seen.spec.paused or retains or is_first or isinstance(action, _WHILE_PAUSED),
        PAUSED,
        action,
    )
    if isinstance(action, a.CreatePod):
        check(action.template.config != BAD_CONFIG, PAUSED, action)
        check(action.join or not seen.record.founded, FOUNDS_ONCE, action)
        _check_start(model, action, seen)
    _check_update(model, action, seen)
    if isinstance(action, a.DeleteClaim):
        claim = before.claims[action.claim.name]
        check(
            claim.retired or claim.incarnation != (model.record or seen.record).incarnation,
            VOLUMES,
            action,
        )
    if isinstance(action, a.CreateClaim) and action.claim.member_id:
        ids = {f"{each.disk.member_id:x}" for each in model.processes.values()}
        check(action.claim.member_id not in ids, VOLUMES, f"refill beside a living pod: {action}")
    if before.history is None or seen.record is None or _is_ordered_to_stop(model, seen):
        return
    history, connected = before.history, model.connected()
    check(_copies(model) or not before.copies, WRITES, action)
    if len(before.voters) > 1 and before.had_quorum:
        check(has_quorum(history, connected), ONE_AT_A_TIME, action)
    if set(before.voting) - set(voting(history, connected)):
        check(before.voting == before.voters, ONE_AT_A_TIME, f"another voter is down: {action}")
    if isinstance(action, a.AddLearner):
        learners = [each for each in history.members.values() if each.is_learner]
        check(len(learners) == 1, ONE_AT_A_TIME, action)


def check_status(model: Model, status: dict) -> None:
    """Check the status from a reconcile pass against the model state from which it was computed."""
    true = {each["type"] for each in status.get("conditions", ()) if each["status"] == "True"}
    has_leader = any(each.disk.history and each.disk.history.leader for each in model.connected())
    check(has_leader or not true & {"Available", "Settled"}, STATUS, status)
    if "Settled" in true:
        spec, pods = model.spec, [model.pods[each["name"]] for each in status["members"]]
        check(len(pods) == spec.replicas and all(each.is_ready for each in pods), STATUS, status)
        running = {
            (e.version, e.image, e.config) for e in (model.orders[p.uid].template for p in pods)
        }
        check(running == {(spec.version, spec.image, spec.config)}, STATUS, status)


class Watcher:
    """Checks the model's invariants after each time step."""

    def __init__(self, model: Model) -> None:
        self._model = model
        self._started: set[str] = set()
        #: The restore requests that users have made, and the ids of those whose restored data has been served.
        self._orders, self.spent = {}, set()

    def note_order(self) -> None:
        if order := self._model.spec.restore:
            self._orders[order.id] = order

    def check_retained(self) -> None:
        check(not any(e.is_dependent for e in self._model.claims.values()), VOLUMES, "not retained")

    def check(self) -> None:
        model = self._model
        for pod in model.pods.values():
            if pod.uid in model.processes and pod.uid not in self._started:
                self._started.add(pod.uid)
                order = model.orders[pod.uid]
                check(not order.claim.retired, VOLUMES, f"{pod.name} starts on {pod.claim}")
            check(
                not (pod.founds and pod.is_voter), FOUNDS_ONCE, f"{pod.name} serves and may found"
            )
        ids = [
            (e.disk.history, e.disk.member_id) for e in model.processes.values() if e.disk.history
        ]
        check(len(ids) == len(set(ids)), VOLUMES, "two processes are the same member")
        labelled = (
            model.processes.get(e.uid)
            for e in model.pods.values()
            if e.is_voter and e.uid not in model.copied_pods
        )
        check(
            len({e.disk.history for e in labelled if e and e.disk.history}) <= 1,
            WRITES,
            "two histories serve",
        )
        bundles = [each.bundle for each in model.connected() if each.bundle]
        check(all(x.issuer in y.trusted for x in bundles for y in bundles), TRUST, bundles)
        self._check_history()

    def _check_history(self) -> None:
        """Check that clients see a different history only as the result of a previously unused restore request."""
        model, before = self._model, self._model.served
        history = model.write()
        if history is None or history is before:
            return
        volumes = {
            e.incarnation for e in model.claims.values() if model.disks[e.uid].history is history
        }
        orders = (e for e in self._orders.values() if e.source.volumes.partition("-")[0] in volumes)
        ids = [history.order, *(each.id for each in orders)]
        new = next((each for each in ids if each and each not in self.spent), None)
        is_harmless = history.is_newest and not history.is_served
        check(new or is_harmless, SAME_DATA, f"the history has changed; used orders: {ids}")
        is_move = new in self._orders and self._orders[new].bump_revision == 0
        check(is_move or not history.is_served, SAME_DATA, "old revisions and leases are back")
        self.spent.add(new)
        history.is_served = True
