"""Runs the operator's `decide` against the model, either one pass at a time or as a complete seeded run."""

from __future__ import annotations

import json
import re
import shlex
from contextlib import suppress
from random import Random

import msgspec
from msgspec.structs import replace

from tests.simulation.operator import faults
from tests.simulation.operator.calls import perform
from tests.simulation.operator.invariants import (
    CONVERGES,
    Before,
    Watcher,
    check,
    check_action,
    check_status,
)
from tests.simulation.operator.model import BAD_MARK, Model
from tests.simulation.operator.store import Refused
from zetcd.operator.decide import Decision, decide
from zetcd.operator.spec import Backup, Point, Restore, Source, Spec, Spread, Storage, template_of

SPEC = Spec("0.3.0", Storage("8Gi"), backup=Backup("s3://bucket/prod"))
#: The maximum number of non-idle passes allowed for converging on the spec, plus an extra allowance per requested
#: member.
PASSES_MAX, PASSES_PER_MEMBER = 40, 10


class Run:
    def __init__(self, spec: Spec = SPEC, nodes: int = 9, seed: int = 0) -> None:
        self.model, self.random = Model(spec, nodes), Random(seed)
        self.status = {}
        #: A transcript with one line per operator message or injected fault.
        self.lines: list[str] = []
        self.performed = []
        #: The probability that an API call is lost or delayed, and that a kubelet skips a tick.
        self.unrest = 0.0
        self.watcher, self.late = Watcher(self.model), []
        #: The manifests and the namespace backup saved by the user's tools.
        self.exports, self.namespace_backup = [], None
        #: The version that the status has last asked the user to return to.
        self.required_version = ""

    def edit(self, **fields) -> None:
        self.model.spec = replace(self.model.spec, **fields)

    def order_restore(self, mark: str | None = None, cluster: str = "") -> None:
        """Request a restore from the archive, or from a snapshot if there is no archive."""
        name = f"order-{next(self.model.serial)}"
        mark = self.random.choice(["", "good", BAD_MARK]) if mark is None else mark
        order = Restore(name, Source(cluster=cluster), Point(mark=mark))
        if self.model.spec.backup is None or not self.model.archived:
            order = Restore(name, Source(snapshot="etcd.db", claim="files"))
        self.say(f"> restore {msgspec.json.encode(order).decode()}")
        self.edit(restore=order)

    def say(self, line: str) -> None:
        if self.lines[-1:] != [line]:
            self.lines.append(line)

    def one_pass(self, seconds: float = 2) -> Decision:
        self.watcher.note_order()
        seen = self.model.observe()
        decision = decide(seen)
        check_status(self.model, decision.status)
        self.status = decision.status or self.status
        for each in decision.steps:
            if each.text and each.text != self.status.get("next"):
                self.say(f"{'':12}{each.rule}: {each.text}")
        if decision.status:
            rule = decision.status.get("rule")
            said = f"{rule}: " * bool(rule) + decision.status.get("next", "")
            self.say(f"{decision.status['state']:12}{said}".rstrip())
        late, self.late = self.late, []
        for action, world in late:
            with suppress(Refused):
                self._perform(action, world)
        self._act(decision, seen)
        self.model.tick(seconds, lambda: self.random.random() < self.unrest)
        self.watcher.check()
        return decision

    def _act(self, decision: Decision, seen) -> None:
        for step in decision.steps:
            with suppress(Refused):
                for action in step.actions:
                    if self.random.random() < self.unrest / 2:
                        # Simulate an operator crash, or a timed-out call that takes effect after the operator's next
                        # observation.
                        self.late += [(action, seen)] * self.random.randrange(2)
                        return
                    self._perform(action, seen)

    def _perform(self, action, seen) -> None:
        before = Before(self.model)
        perform(self.model, action, seen)
        self.performed.append(action)
        check_action(self.model, action, seen, before)

    def passes(self, seconds: float, step: float = 5) -> None:
        end = self.model.now + seconds
        while self.model.now < end:
            self.one_pass(step)

    def settle(self, state: str = "Ready", *, follows_advice: bool = False) -> int:
        """Run until the operator is idle in the given state, and return the number of passes that took action."""
        acted, waited, order = 0, 0, self.model.spec.restore
        while True:
            decision = self.one_pass(min(2 << waited, 300))
            if not decision.steps and self.status["state"] == state:
                return acted
            acted, waited = (acted + 1, 0) if decision.steps else (acted, waited + 1)
            limit = PASSES_MAX + PASSES_PER_MEMBER * self.model.spec.replicas
            # Allow twice as many passes if a restore recommended by the status is rebuilding the cluster.
            limit *= 1 if self.model.spec.restore == order else 2
            check(acted <= limit and waited < 20, CONVERGES, self.status.get("next"))
            if follows_advice and waited > 3:
                self.follow_advice()

    def type_command(self, text: str) -> None:
        """Apply the ``kubectl patch`` command contained in an operator message."""
        patch = json.loads(shlex.split(text.partition(" -p ")[2])[0])
        self.say(f"> restore {json.dumps(patch[0]['value'])}")
        self.edit(restore=msgspec.convert(patch[0]["value"], Restore))
        if patch[1:]:
            self.edit(found_beside=tuple(patch[1]["value"]))
        # This counts as a new restore request, even if an earlier resource used the same id.
        self.watcher.spent.discard(self.model.spec.restore.id)

    def follow_advice(self) -> None:
        """Perform the manual action that the status recommends, if any."""
        text, choices = self.status.get("next", ""), self.status.get("recoveryChoices", ())
        if commands := [each["command"] for each in choices if " -p " in each.get("command", "")]:
            self.type_command(self.random.choice(commands))
        elif "bring back" in str(choices):
            faults.nodes_return(self)
        elif "delete and recreate the resource" in str(choices):
            self.order_restore()
        elif " from an earlier " in text and " To " in text:
            self.choose(self.random.choice(text.split(" To ")[1:]))
        elif "--force" in text:
            self.say(f"> {text.rpartition(': ')[2]}")
            for name in sorted(set(text.rpartition(": ")[2].split()) & set(self.model.pods)):
                self.model.remove_pod(name)
        elif "was skipped" in text:
            self.edit(restore=None)
        elif text.startswith("restore") and self.status["state"] == "Stuck":
            self._restore_the_newest()
        elif "no node is available" in text and self.model.spec.spread.hosts == "Required":
            self.edit(spread=Spread(hosts="Preferred"))
        elif needed := re.search(r"Set spec.version to (\d+\.\d+\.\d+)", text):
            self.edit(version=needed[1])
            self.required_version = needed[1]
        elif damaged := re.search(r"To rebuild the member .* delete pvc (\S+)-volume-", text):
            with suppress(Refused):
                faults.delete_claim(self, damaged[1])
        elif "can make the update irreversible" in text and self.random.random() < 0.5:
            self.restart_waiting_members()
        elif "revert the spec" in text and self.model.record:
            self._take_back(text.partition("revert the spec. ")[2].partition(" ")[0])
        elif "version" in text and "was rejected" in text and self.model.record:
            self.edit(version=self.model.record.accepted.version)

    def restart_waiting_members(self) -> None:
        """Run the status's commands that give the spec's version to the members whose data requires it."""
        text, claims = self.status["next"].rpartition("irreversible, run: ")[2], self.model.claims
        self.say(f"> {text}")
        if marked := re.search(r"annotate pvc (.+) zetcd.dev/template=(\S+) --overwrite && ", text):
            for name in claims.keys() & marked[1].split():
                claims[name] = replace(claims[name], template=marked[2])
        for name in self.model.pods.keys() & text.rpartition("delete pod ")[2].split():
            faults.delete_pod(self, name)

    def _take_back(self, failing: str) -> None:
        """Revert an update. If it changed only the placement, treat the member's failure as unrelated."""
        old, spec = self.model.record.applied, self.model.spec
        if spec.version == self.required_version and len(self.model.pods) == 1:
            # The only member has failed on both versions.
            self._restore_the_newest()
            return
        self.edit(version=old.version, image=old.image, config=old.config)
        if self.model.spec == spec and spec.spread != old.spread and failing in self.model.pods:
            faults.annotate(self, failing)

    def choose(self, way: str) -> None:
        """Carry out one of the options that the operator offers when it finds an earlier cluster's data."""
        if "--type merge" in way:
            self.say(f"> {way}")
            names = json.loads(shlex.split(way)[-1])["spec"]["foundBeside"]
            self.edit(found_beside=tuple(names))
        elif " -p " in way:
            self.type_command(way)
        elif "foundBeside" in way:
            self.say(f"> {way}")
            # This setting also confirms a restore request that was on hold.
            self.watcher.spent -= {self.model.spec.restore and self.model.spec.restore.id}
            self.edit(found_beside=tuple(json.loads(way.partition("foundBeside: ")[2])))
        else:
            self.say("> delete the claims")
            claims = self.model.claims
            self.model.claims = {name: replace(e, is_lost=True) for name, e in claims.items()}

    def _restore_the_newest(self) -> None:
        last = self.model.changed_last
        self.order_restore("", self.model.name_in_archive(last) if last else "")


def check_reached(run: Run) -> None:
    """Check that the model's actual state matches the spec, without relying on the reported status."""
    model, spec = run.model, run.model.spec
    pods = [each for each in model.pods.values() if model.is_up(each.node)]
    check(model.write() is not None, CONVERGES, "no write works")
    check(
        len(model.served.members) == len(model.served.voters) == spec.replicas, CONVERGES, "members"
    )
    check(
        len(pods) == spec.replicas and all(e.is_ready and e.is_voter for e in pods), CONVERGES, pods
    )
    check({each.template for each in pods} == {template_of(spec).digest}, CONVERGES, "templates")


def live(run: Run, rounds: int = 8) -> int:
    """Inject random faults, then return the number of non-idle passes needed to converge on the spec."""
    run.unrest = run.random.choice([0, 0.1, 0.3])
    run.edit(replicas=run.random.choice([1, 3, 3, 3, 5]))
    run.edit(backup=run.random.choice([SPEC.backup] * 4 + [None]))
    run.edit(storage=Storage("8Gi", when_deleted=run.random.choice(["Retain"] * 3 + ["Delete"])))
    share_of_tools = run.random.choice([0, 0.3, 0.7])
    run.model.records_choices = run.random.random() < 0.7
    for _ in range(rounds):
        for _ in range(run.random.choice([1, 2, 5, 15, 15, 40])):
            run.one_pass(run.random.choice([1, 2, 10, 30, 120]))
        faults.one(run, share_of_tools)
        if run.random.random() < 0.3:
            run.follow_advice()
    run.say("> the faults end")
    run.unrest, order = 0, run.model.spec.restore
    run.edit(paused=False, hibernated=False, image="", config="")
    if order is not None and order.at.mark == BAD_MARK:
        run.edit(restore=None)
    faults.remove_unknown(run)
    run.passes(10)
    acted = run.settle(follows_advice=True)
    check_reached(run)
    order = run.model.spec.restore
    if order and not (order.source.volumes or order.source.survivor):
        ran = order.id in {each.order for each in run.model.histories}
        check(ran, CONVERGES, f"restore {order.id} has not run")
    return acted
