"""Models Kubernetes with a single EtcdCluster, including API objects, the scheduler, kubelets and a client.

The model's only purpose is to run `decide` against many states quickly. The operator's behavior on a real cluster is
tested in tests/kubernetes.
"""

from __future__ import annotations

from itertools import count

from msgspec.structs import replace

from tests.simulation.operator import store
from tests.simulation.operator.store import Disk, History, Process
from zetcd.config.membership_id import cluster_id_of, member_id_of
from zetcd.core.archive.choice import FolderFacts, FolderReport, Reason
from zetcd.health.words import timestamp
from zetcd.messages.cluster import Member
from zetcd.operator.names import Names
from zetcd.operator.spec import Point, Spec, release_of
from zetcd.operator.world import (
    ARCHIVE_CHECK,
    Archive,
    Claim,
    MemberReport,
    Node,
    ObservedState,
    Pod,
    SpecRefusal,
)

START = 1_800_000_000
#: An image that cannot be pulled, an invalid configuration, and a mark that does not exist in any archive.
BAD_IMAGE, BAD_CONFIG, BAD_MARK = "missing", "nonsense", "missing"


class Model:
    def __init__(self, spec: Spec, nodes: int = 9) -> None:
        self.now, self.spec, self.record, self.uid = START, spec, None, "resource-1"
        #: The annotation in which operator version 0.3.0 stored its record.
        self.annotation = None
        #: The model restores with the releases around the last change of formats, which it needs for its upgrades.
        self.oldest_restoring = "0.3.0"
        #: Whether restores make their folder the archive's default, as they do since 0.14.0.
        self.records_choices = True
        self.names = Names("main", "prod", spec.tls.mode != "Disabled")
        self.nodes = {f"node{number}": Node(zone=f"zone{number % 3}") for number in range(nodes)}
        self.pods: dict[str, Pod] = {}
        self.claims: dict[str, Claim] = {}
        self.objects, self.secrets = {}, {}
        #: Disks are keyed by claim UID. Processes, creation actions and mounts are keyed by pod UID.
        self.disks: dict[str, Disk] = {}
        self.processes: dict[str, Process] = {}
        self.orders, self.mounts = {}, {}
        self.histories: list[History] = []
        #: The history that a client wrote to most recently.
        self.served: History | None = None
        #: Maps each archived history to the time of its latest change.
        self.archived: dict[History, float] = {}
        #: Maps each archived history to the time of its first change.
        self.began: dict[History, float] = {}
        #: The history that has taken the archive over last, and when.
        self.choice: tuple[History | None, float] = None, 0
        #: The UIDs of pods restored by a backup tool. Nothing prevents these pods from running until they are
        #: explicitly stopped.
        self.copied_pods: set[str] = set()
        #: Whether claims accept a larger storage request without their volumes actually growing.
        self.is_growth_stuck = False
        self.can_grow, self.free_bytes, self.key_digests = True, 0, {}
        self.archive = Archive(proved=START, window_start=START)
        self.serial = count(1)

    # --- the operator's view ----------------------------------------------------------------------

    def is_up(self, node: str) -> bool:
        return node in self.nodes and not self.nodes[node].unreachable_since

    def connected(self) -> list[Process]:
        """Return the members that are reachable and not terminating."""
        pods = (e for e in self.pods.values() if e.uid in self.processes and not e.is_terminating)
        return [self.processes[each.uid] for each in pods if self.is_up(each.node)]

    def observe(self) -> ObservedState:
        incarnation, connected = self.record and self.record.incarnation, self.connected()
        asked = [
            e for e in connected if e.disk.history and self.pods[e.name].incarnation == incarnation
        ]
        led = next((each.disk.history for each in asked if each.disk.history.leader), None)
        if all(self._denies(each) or self.pods[each.name].is_closed for each in asked):
            led = None
        places = {each.node for each in (*self.pods.values(), *self.claims.values()) if each.node}
        return ObservedState(
            now=self.now,
            name="main",
            namespace=self.names.namespace,
            uid=self.uid,
            spec=self.spec,
            oldest_restoring=self.oldest_restoring,
            refusal=SpecRefusal("ConfigInvalid", "not TOML")
            if self.spec.config == BAD_CONFIG
            else None,
            record=self.record,
            annotation=self.annotation
            if self.annotation and self.annotation.uid == self.uid
            else None,
            key_digests=self.key_digests,
            pods=tuple(self.pods.values()),
            claims=tuple(self.claims.values()),
            nodes={each: self.nodes.get(each, Node(exists=False)) for each in places},
            objects=dict(self.objects),
            authority=self.secrets.get("main-ca"),
            member_bundle=self.secrets.get("main-members"),
            client_bundle=self.secrets.get("main-client"),
            answers={each.name: self._answer(each, connected) for each in asked},
            members=tuple(led.members.values()) if led else None,
            alarms=tuple(led.alarms) if led else (),
            lacks_authentication=bool(led and self.record.accepted.auth and not led.root_secret),
        )

    def _denies(self, process: Process) -> bool:
        template, auth = (
            self.orders[self.pods[process.name].uid].template,
            self.record.accepted.auth,
        )
        has_password = process.disk.history.root_secret in ("", auth and auth.root_password.name)
        return not (has_password or (self.names.has_tls and template.client_auth))

    def _answer(self, process: Process, connected: list[Process]) -> MemberReport:
        bundle, disk = process.bundle, process.disk
        return MemberReport(
            verdict=store.verdict_of(process, connected, self.now),
            revision=disk.writes + 1,
            raft_index=disk.writes,
            file_bytes=disk.history.store_bytes + self.free_bytes,
            used_bytes=disk.history.store_bytes,
            archive=self.archive,
            is_denied=self._denies(process) and not self.pods[process.name].is_closed,
            leaf_expires=bundle.expires if bundle else 0,
            authority_expires=max(bundle.trusted) if bundle else 0,
        )

    # --- background activity ----------------------------------------------------------------------

    def tick(self, seconds: float, is_slow=lambda: False) -> None:
        """Advance the clock and move each pod one step through its lifecycle, unless its kubelet is slow."""
        self.now += seconds
        for pod in list(self.pods.values()):
            if not is_slow():
                self._kubelet(pod)
        mounted = {each.claim for each in self.pods.values() if each.node}
        self.claims = {n: e for n, e in self.claims.items() if not e.is_lost or n in mounted}
        self.elect()
        for pod in list(self.pods.values()):
            disk = self.processes[pod.uid].disk if pod.uid in self.processes else Disk()
            is_ready = self.is_up(pod.node) and bool(disk.history and disk.history.leader)
            is_ready = is_ready and disk.member_id in disk.history.voters and not disk.is_recovering
            disk.repair_seconds = max(disk.repair_seconds - seconds, 0)
            is_ready = is_ready and not disk.repair_seconds
            if is_ready and self.spec.backup and pod.uid not in self.copied_pods:
                if disk.history.takes_over and disk.history not in self.archived:
                    self.choice = disk.history, self.now
                self.archived[disk.history] = self.now
                self.began.setdefault(disk.history, self.now)
            if is_ready != pod.is_ready:
                self.change(pod.name, is_ready=is_ready, since=self.now)

    def elect(self) -> None:
        connected = self.connected()
        for each in self.histories:
            store.advance(each, connected)

    def write(self, *, is_direct: bool = False) -> History | None:
        """Send a write through the Service or to the members' own URLs, and return the history that acknowledged it."""
        for each in self.connected():
            pod, history = self.pods[each.name], each.disk.history
            is_routed = is_direct or (pod.is_voter and pod.is_ready)
            is_endpoint = is_routed and not pod.is_closed and pod.uid not in self.copied_pods
            if is_endpoint and history and history.leader and not history.alarms:
                history.writes += 1
                self.served = history
                self.elect()
                return history
        return None

    def has_served_data(self, claim: Claim) -> bool:
        """Return whether a volume contains the history that clients wrote to most recently."""
        history = self.disks[claim.uid].history
        return history is not None and history is self.served and not claim.is_lost

    def name_in_archive(self, history: History) -> str:
        is_alone = [each.cluster_id for each in self.archived].count(history.cluster_id) == 1
        return f"{history.cluster_id:016x}" + ("" if is_alone else f"-{history.id:x}")

    @property
    def changed_last(self) -> History | None:
        return max(self.archived, key=self.archived.get, default=None)

    def add_copy(self, claim: Claim, disk: Disk | None) -> None:
        """Restore a claim from a backup. The copy counts as a separate history because it lacks later writes."""
        uid, disk = f"claim-{next(self.serial)}", disk or Disk()
        self.claims[claim.name] = replace(claim, uid=uid, created=self.now, is_dependent=False)
        self.disks[uid], disk.node = disk, ""
        if (history := disk.history) and history not in self.histories:
            history.id, history.order, history.is_newest = next(self.serial), "", False
            self.histories.append(history)

    def add_copied_pod(self, pod: Pod, order) -> None:
        uid, state = f"pod-{next(self.serial)}", {"is_running": False, "is_ready": False}
        self.pods[pod.name] = replace(pod, uid=uid, node="", since=self.now, **state)
        self.orders[uid] = order
        self.copied_pods.add(uid)

    def change(self, name: str, **fields) -> None:
        self.pods[name] = replace(self.pods[name], **fields)

    def remove_pod(self, name: str) -> None:
        self.processes.pop(self.pods.pop(name).uid, None)

    def _kubelet(self, pod: Pod) -> None:
        order = self.orders[pod.uid]
        if (pod.node and pod.node not in self.nodes) or (pod.is_terminating and not pod.node):
            self.remove_pod(pod.name)
        elif not pod.node:
            self._schedule(pod)
        elif not self.is_up(pod.node) or (pod.is_finished and not pod.is_terminating):
            return
        elif pod.is_terminating:
            self.remove_pod(pod.name)
        elif order.template.image == BAD_IMAGE:
            self.change(pod.name, obstacle="ErrImagePull: not found")
        elif pod.restore == ARCHIVE_CHECK:
            self._run_check(pod)
        elif pod.restore:
            self._run_job(pod, order, self.disk_of(pod))
        else:
            self._run_member(pod, order, self.disk_of(pod))

    def default_among(self, histories) -> History | None:
        chosen, since = self.choice
        if len(histories) == 1:
            return next(iter(histories))
        others = (self.archived[each] for each in histories if each is not chosen)
        return chosen if chosen in histories and max(others) <= since else None

    def _run_check(self, pod: Pod) -> None:
        folders = tuple(
            FolderFacts(
                name=self.name_in_archive(each),
                cluster_id=f"{each.cluster_id:016x}",
                history_id=f"{each.id:016x}",
                last_entry=each.writes,
                last_revision=each.writes,
                began_time=timestamp(int(self.began.get(each, time))),
                last_time=timestamp(int(time)),
            )
            for each, time in sorted(self.archived.items(), key=lambda pair: pair[1])
        )
        default = self.default_among(self.archived)
        name = self.name_in_archive(default) if default else ""
        report = FolderReport(name, Reason.CHOSEN if default else Reason.UNCHOSEN, name, 0, folders)
        self.change(pod.name, is_finished=True, exit_code=0, archived=report)

    def disk_of(self, pod: Pod) -> Disk:
        return self.mounts[pod.uid]

    def _schedule(self, pod: Pod) -> None:
        if pod.restore == ARCHIVE_CHECK:
            self.change(pod.name, node=next(filter(self.is_up, self.nodes)))
            return
        if pod.claim not in self.claims or self.claims[pod.claim].is_lost:
            self.change(pod.name, obstacle="the claim is not found")
            return
        disk = self.mounts[pod.uid] = self.disks[self.claims[pod.claim].uid]
        may_share = pod.restore or self.orders[pod.uid].template.spread.hosts != "Required"
        taken = {e.node for e in self.pods.values() if not (e.restore or may_share)}
        free = (e for e in self.nodes if self.is_up(e) and e not in taken and disk.node in ("", e))
        if node := next(free, ""):
            disk.node = node
        self.change(pod.name, node=node, obstacle="" if node else "no node is available")

    def _run_member(self, pod: Pod, order, disk: Disk) -> None:
        if disk.history is None and pod.founds:
            self.found(disk, pod.name, pod.incarnation).is_newest = True
        elif disk.history is None:
            self._join(pod, order, disk)
        is_removed = disk.history and disk.member_id not in disk.history.members
        failure = disk.failure or (is_removed and (10, "it was removed"))
        needed = disk.needs_version or (disk.history.needs_version if disk.history else "")
        if needed and release_of(pod.version) < release_of(needed):
            failure = (4, "its log format is not supported")
        if failure := failure or (disk.history is None and (11, "cannot join the cluster")):
            self.processes.pop(pod.uid, None)
            ended = {"exit_code": failure[0], "error": failure[1], "restarts": pod.restarts + 1}
            self.change(pod.name, is_running=False, **ended)
            return
        if pod.uid not in self.processes:
            self.change(pod.name, started=self.now)
        process = self.processes.setdefault(
            pod.uid, Process(pod.name, disk, order.template.quota_bytes, pod.version)
        )
        process.bundle = self.secrets.get("main-members", process.bundle)
        self.change(pod.name, is_running=True, address="10.0.0.1")

    def found(self, disk: Disk, name: str, token: str, writes: int = 0) -> History:
        url = self.names.peer_url(name)
        number = member_id_of([url], token)
        members = {number: Member(number, name, (url,))}
        history = History(next(self.serial), cluster_id_of([number]), members, writes)
        self.histories.append(history)
        disk.history, disk.member_id, disk.writes = history, number, writes
        return history

    def _join(self, pod: Pod, order, disk: Disk) -> None:
        asked = (
            e.disk.history for e in self.connected() if e.name in order.join and e.disk.history
        )
        for history in asked:
            for each in history.members.values():
                if each.peer_urls == (self.names.peer_url(pod.name),):
                    disk.history, disk.member_id = history, each.id
                    disk.is_recovering, disk.writes = True, -1

    def _run_job(self, pod: Pod, order, disk: Disk) -> None:
        if order.restore.source.survivor:
            code, error = self._force(disk, order.restore.id)
        else:
            code, error = self._restore(disk, order.claim, order.restore)
        if not code:
            disk.history.takes_over = self.records_choices and order.replaces
        self.change(pod.name, is_finished=True, exit_code=code, error=error)

    def _force(self, disk: Disk, order: str) -> tuple[int, str]:
        old = disk.history
        if old is None or disk.member_id not in old.members or disk.is_recovering or disk.failure:
            return 7, "it fails."
        own = old.members[disk.member_id]
        members = {own.id: Member(own.id, own.name, own.peer_urls)}
        disk.history = History(next(self.serial), old.cluster_id, members, disk.writes, order=order)
        disk.history.needs_version, disk.history.forced_from = disk.needs_version, old
        self.histories.append(disk.history)
        return 0, ""

    def _restore(self, disk: Disk, claim: Claim, order) -> tuple[int, str]:
        named, source = order.source.cluster.lstrip("0"), None
        if order.source.archive:
            found = [
                each
                for each in self.archived
                if named in ("", f"{each.cluster_id:x}", self.name_in_archive(each).lstrip("0"))
            ]
            if (source := self.default_among(found)) is None:
                return 1, "name one with --cluster." if found else "there is no archive."
        if order.at.mark == BAD_MARK:
            return 1, "it fails."
        if disk.history is None:
            history = self.found(
                disk, claim.member, claim.incarnation, source.writes if source else 0
            )
            is_end = source is self.changed_last and order.at == Point()
            history.order = order.id
            history.is_newest = not any(map(self.has_served_data, self.claims.values())) and (
                is_end or self.served not in self.archived
            )
        return 0, ""
