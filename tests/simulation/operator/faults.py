"""User actions, node failures and disk failures for a simulated cluster.

Each function takes the current run, and most also take a pod name.
"""

from __future__ import annotations

from contextlib import suppress

from msgspec.structs import replace

from tests.simulation.operator import gitops
from tests.simulation.operator.calls import add_member, evict, require
from tests.simulation.operator.model import BAD_CONFIG, BAD_IMAGE
from tests.simulation.operator.store import Refused, voting
from zetcd.messages.cluster import AlarmMember, AlarmType


def delete_pod(run, name):
    run.model.change(name, is_terminating=True)


def drain(run, name):
    evict(run.model, run.model.pods[name])


def kubelet_evicts(run, name):
    run.model.processes.pop(run.model.pods[name].uid, None)
    run.model.change(name, is_finished=True, is_running=False, is_ready=False, exit_code=137)


def _require_a_trace(model, claim):
    """Require the record or another volume to survive, since the resource would otherwise look new."""
    others = (e for e in model.claims.values() if e.name != claim and not e.is_lost)
    require(model.record or any(others), "nothing would be left")


def delete_claim(run, name):
    model, claim = run.model, run.model.pods[name].claim
    require(claim in model.claims, "it is gone")
    _require_a_trace(model, claim)
    model.claims[claim] = replace(model.claims[claim], is_lost=True)


def lose_volume(run, name):
    delete_claim(run, name)
    delete_pod(run, name)


def remove_claim_by_force(run, name):
    """Delete a claim while its pod is still running, as if its finalizer had been removed."""
    require(run.model.pods[name].node, "it has no volume yet")
    _require_a_trace(run.model, run.model.pods[name].claim)
    run.model.claims.pop(run.model.pods[name].claim, None)


def fail(run, name, code=4, error="the log is damaged"):
    require(run.model.pods[name].node, "it has no volume yet")
    run.model.disk_of(run.model.pods[name]).failure = (code, error)


def fail_writes(run, name):
    fail(run, name, 5, "Input/output error")


def crash_loop(run, name):
    fail(run, name, 6, "actors died too often")


def damage_store(run, name, seconds=None):
    """Inject store damage that the member detects and repairs on its own."""
    process = run.model.processes.get(run.model.pods[name].uid)
    require(process and process.disk.history, "it has no store")
    require(len(process.disk.history.voters) >= 3, "it has no others")
    process.disk.repair_seconds = seconds or run.random.choice([5, 60, 700])


def corrupt(run, name):
    process = run.model.processes.get(run.model.pods[name].uid)
    require(
        process and process.disk.history and len(process.disk.history.voters) >= 3, "no majority"
    )
    process.disk.history.alarms = [AlarmMember(process.disk.member_id, AlarmType.CORRUPT)]


def cut_node(run, name):
    model, node = run.model, run.model.pods[name].node
    require(model.is_up(node), "it is down")
    model.nodes[node] = replace(model.nodes[node], unreachable_since=model.now)
    model.nodes[f"node-{next(model.serial)}"] = replace(model.nodes[node], unreachable_since=0)


def delete_node(run, name):
    cut_node(run, name)
    del run.model.nodes[run.model.pods[name].node]


def annotate(run, name):
    run.model.change(name, is_to_replace=True)


def remove_by_hand(run, name):
    history, process = _whole(run), run.model.processes.get(run.model.pods[name].uid)
    require(
        process and process.disk.member_id in history.members and len(history.voters) > 2, "refused"
    )
    del history.members[process.disk.member_id]


def _whole(run):
    history = run.model.served
    require(
        history and voting(history, run.model.connected()) == history.voters, "unhealthy cluster"
    )
    return history


def add_by_hand(run):
    require(not run.late, "zetcd would refuse the learner of a late call, and the model does not")
    history = _whole(run)
    require(len(history.voters) == len(history.members) >= 3, "too many learners")
    add_member(run.model, history, "https://elsewhere:2380", is_learner=run.random.random() < 0.5)


def remove_unknown(run):
    for history in run.model.histories:
        history.members = {
            n: e for n, e in history.members.items() if "elsewhere" not in e.peer_urls[0]
        }


def nodes_return(run):
    run.model.nodes = {name: replace(e, unreachable_since=0) for name, e in run.model.nodes.items()}


def restart_all(run):
    for name in run.model.pods:
        delete_pod(run, name)


def delete_objects(run):
    run.model.objects.clear()
    run.model.secrets.pop(run.random.choice(["main-ca", "main-client"]), None)


def remove_record(run):
    require(run.model.spec.config != BAD_CONFIG and run.model.spec.image != BAD_IMAGE, "not now")
    require(
        any(e.member_id and not (e.is_lost or e.retired) for e in run.model.claims.values()),
        "nothing is left",
    )
    run.model.record = None


def restore(run):
    run.order_restore()


def edit_spec(run):
    spec, choose = run.model.spec, run.random.choice
    change = choose(
        [
            {"replicas": choose([1, 3, 5, 7])},
            {"replicas": choose([1, 3, 5])},
            {"version": choose(["0.3.0", "0.3.1", "0.4.0"]), "image": ""},
            {"image": choose(["", "other", BAD_IMAGE])},
            {"config": choose(["", "metrics = 'extensive'", BAD_CONFIG])},
            {"paused": not spec.paused},
            {"hibernated": not spec.hibernated},
            {"storage": replace(spec.storage, class_name=choose(["fast", "slow"]))},
            {"tls": replace(spec.tls, authority=spec.tls.authority + 1)},
            {"storage": replace(spec.storage, when_deleted=choose(["Retain", "Delete"]))},
        ]
    )
    run.say(f"> {change}")
    run.edit(**change)


def set_version_back(run):
    """Start an upgrade and revert it at a random point."""
    run.edit(version="0.4.0", image="")
    run.passes(run.random.randrange(300), 10)
    run.edit(version="0.3.0")


def undo(run):
    require(run.status.get("keptVolumes"), "there is nothing to undo")
    run.type_command(run.status["keptVolumes"][0]["command"])


def days_pass(run):
    run.one_pass(run.random.choice([1, 2, 61]) * 86_400)


_OF_A_POD = (
    *(delete_pod, drain, kubelet_evicts, delete_claim, lose_volume, fail, fail_writes, crash_loop),
    *(corrupt, cut_node, delete_node, annotate, remove_by_hand, remove_claim_by_force),
    damage_store,
)
_OTHERS = (
    *(add_by_hand, nodes_return, restart_all, delete_objects, remove_record),
    *(restore, restore, undo, undo, days_pass, set_version_back, *[edit_spec] * 9),
)


def one(run, share_of_tools=0.0):
    """Inject one random fault, if its preconditions are met."""
    is_tool = run.random.random() < share_of_tools
    fault = run.random.choice(gitops.FAULTS if is_tool else [*_OF_A_POD, *_OTHERS])
    members = [each.name for each in run.model.pods.values() if not each.restore]
    with suppress(Refused):
        require(members or fault not in _OF_A_POD, "there is no pod")
        arguments = [run.random.choice(members)] if fault in _OF_A_POD else []
        fault(run, *arguments)
        run.say(f"> {fault.__name__} {' '.join(arguments)}")
    run.model.elect()
