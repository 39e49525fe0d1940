"""A model of Kubernetes with one EtcdCluster: the objects, the scheduler, the kubelets and a client.

It only gives `decide` many worlds quickly. What the operator does on a real cluster is tested in tests/kubernetes.
"""

from __future__ import annotations

from itertools import count

from msgspec.structs import replace

from tests.simulation.operator import store
from tests.simulation.operator.store import Disk, History, Process
from zetcd.config.membership_id import member_id_of
from zetcd.messages.cluster import Member
from zetcd.operator.names import Names
from zetcd.operator.spec import Spec
from zetcd.operator.world import Archive, Claim, MemberAnswer, Node, Pod, SpecRefusal, World

START = 1_800_000_000
#: An image that cannot be pulled, a configuration that is refused, and a mark that no archive has.
BAD_IMAGE, BAD_CONFIG, BAD_MARK = "missing", "nonsense", "missing"


class Model:
    def __init__(self, spec: Spec, nodes: int = 9) -> None:
        self.now, self.spec, self.record, self.uid = START, spec, None, "resource-1"
        self.names = Names("main", "prod", spec.tls.mode != "Disabled")
        self.nodes = {f"node{number}": Node(zone=f"zone{number % 3}") for number in range(nodes)}
        self.pods: dict[str, Pod] = {}
        self.claims: dict[str, Claim] = {}
        self.objects, self.secrets = {}, {}
        #: Disks are by the uid of a claim; processes, orders and mounts by that of a pod.
        self.disks: dict[str, Disk] = {}
        self.processes: dict[str, Process] = {}
        self.orders, self.mounts = {}, {}
        self.histories: list[History] = []
        #: The last history that a client has written to.
        self.served: History | None = None
        self.can_grow, self.free_bytes, self.key_digests = True, 0, {}
        self.archive = Archive(proved=START, window_start=START)
        self.serial = count(1)

    # --- what the operator sees -------------------------------------------------------------------

    def is_up(self, node: str) -> bool:
        return node in self.nodes and not self.nodes[node].unreachable_since

    def connected(self) -> list[Process]:
        """Return the members that others reach, and that are not about to stop."""
        pods = (e for e in self.pods.values() if e.uid in self.processes and not e.is_terminating)
        return [self.processes[each.uid] for each in pods if self.is_up(each.node)]

    def observe(self) -> World:
        incarnation, connected = self.record and self.record.incarnation, self.connected()
        asked = [
            e for e in connected if e.disk.history and self.pods[e.name].incarnation == incarnation
        ]
        led = next((each.disk.history for each in asked if each.disk.history.leader), None)
        places = {each.node for each in (*self.pods.values(), *self.claims.values()) if each.node}
        return World(
            now=self.now,
            name="main",
            namespace="prod",
            uid=self.uid,
            spec=self.spec,
            refusal=SpecRefusal("ConfigInvalid", "not TOML")
            if self.spec.config == BAD_CONFIG
            else None,
            record=self.record,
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
        )

    def _answer(self, process: Process, connected: list[Process]) -> MemberAnswer:
        bundle, disk = process.bundle, process.disk
        return MemberAnswer(
            verdict=store.verdict_of(process, connected, self.now),
            revision=disk.writes + 1,
            raft_index=disk.writes,
            file_bytes=disk.history.store_bytes + self.free_bytes,
            used_bytes=disk.history.store_bytes,
            archive=self.archive,
            leaf_expires=bundle.expires if bundle else 0,
            authority_expires=max(bundle.trusted) if bundle else 0,
        )

    # --- what happens by itself -------------------------------------------------------------------

    def tick(self, seconds: float, is_slow=lambda: False) -> None:
        """Let time pass. Each pod takes one step of its life, unless its kubelet is slow."""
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
            if is_ready != pod.is_ready:
                self.change(pod.name, is_ready=is_ready, since=self.now)

    def elect(self) -> None:
        connected = self.connected()
        for each in self.histories:
            store.advance(each, connected)

    def write(self) -> History | None:
        """Write through the service; return the history that acknowledged it."""
        for each in self.connected():
            pod, history = self.pods[each.name], each.disk.history
            if pod.is_voter and pod.is_ready and history and history.leader and not history.alarms:
                history.writes += 1
                self.served = history
                self.elect()
                return history
        return None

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
        elif pod.restore:
            self._run_job(pod, order, self.disk_of(pod))
        else:
            self._run_member(pod, order, self.disk_of(pod))

    def disk_of(self, pod: Pod) -> Disk:
        return self.mounts[pod.uid]

    def _schedule(self, pod: Pod) -> None:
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
            self.found(disk, pod.name, pod.incarnation)
        elif disk.history is None:
            self._join(pod, order, disk)
        is_removed = disk.history and disk.member_id not in disk.history.members
        failure = disk.failure or (is_removed and (10, "it was removed"))
        if failure := failure or (disk.history is None and (11, "cannot join the cluster")):
            self.processes.pop(pod.uid, None)
            ended = {"exit_code": failure[0], "error": failure[1], "restarts": pod.restarts + 1}
            self.change(pod.name, is_running=False, **ended)
            return
        process = self.processes.setdefault(
            pod.uid, Process(pod.name, disk, order.template.quota_bytes)
        )
        process.bundle = self.secrets.get("main-members", process.bundle)
        self.change(pod.name, is_running=True, address="10.0.0.1")

    def found(self, disk: Disk, name: str, token: str, writes: int = 0) -> None:
        url = self.names.peer_url(name)
        number = member_id_of([url], token)
        history = History(next(self.serial), number, {number: Member(number, name, (url,))}, writes)
        self.histories.append(history)
        disk.history, disk.member_id, disk.writes = history, number, writes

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
        code, old = 0, disk.history
        is_member = old is not None and disk.member_id in old.members
        if order.restore.source.survivor and (not is_member or disk.is_recovering or disk.failure):
            code = 7
        elif order.restore.source.survivor:
            own = old.members[disk.member_id]
            members = {own.id: Member(own.id, own.name, own.peer_urls)}
            disk.history = History(next(self.serial), old.cluster_id, members, disk.writes)
            self.histories.append(disk.history)
        elif order.restore.at.mark == BAD_MARK:
            code = 1
        elif old is None:
            self.found(
                disk, order.claim.member, pod.incarnation, self.served.writes if self.served else 0
            )
        self.change(pod.name, is_finished=True, exit_code=code, error="it fails." if code else "")
