"""Runs one reconcile task per resource.

A task wakes up when one of the resource's objects changes, or when the delay returned by `decide` has elapsed.
"""

from __future__ import annotations

import asyncio
import signal
from contextlib import suppress
from typing import Final

import httpx2
import msgspec
import structlog

from zetcd import __version__
from zetcd.errors import ExitCode, ZetcdError
from zetcd.operator.actions import Adopt, NewAuthority, State, Step, WriteBundle, WriteObject
from zetcd.operator.decide import decide
from zetcd.operator.effects import pki
from zetcd.operator.effects.act import ActionExecutor, write_event, write_status
from zetcd.operator.effects.kube import Kube, KubeError
from zetcd.operator.effects.lease import Lease
from zetcd.operator.effects.members import connect_members
from zetcd.operator.effects.observe import CACHED_KINDS, Observer, names_of, spec_of, with_reports
from zetcd.operator.manifests import Owner
from zetcd.operator.names import CLUSTER_LABEL
from zetcd.operator.report import status_without_cluster, with_failure
from zetcd.operator.spec import Json
from zetcd.operator.world import SpecRefusal, Timeouts
from zetcd.telemetry.log import configure_process

_WATCHED: Final = ("EtcdCluster", "Pod", "PersistentVolumeClaim", *CACHED_KINDS)
#: The minimum interval between reconcile passes for a resource. It allows a burst of changes to be handled in a single
#: pass.
_PAUSE_SECONDS: Final = 0.2
_RETRY_SECONDS: Final = 2.0
#: The maximum number of concurrent reconcile passes. For each member, a pass uses one thread and one connection.
_CONCURRENT_PASSES_MAX: Final = 32


def run(namespace: str, repository: str, waits: Timeouts) -> int:
    """Run the operator until it receives SIGTERM or SIGINT, and return the exit code."""
    configure_process(actor="operator")
    try:
        asyncio.run(Operator(namespace, repository, waits).run())
    except KubeError as error:
        structlog.get_logger().error("cannot start", error=str(error))
        return ExitCode.CONFIG
    return ExitCode.OK


class Operator:
    """The state shared by all reconcile tasks."""

    def __init__(self, namespace: str, repository: str, waits: Timeouts) -> None:
        """Create an operator for the resources in ``namespace``. An empty string selects all namespaces."""
        self.kube = Kube()
        self.repository = repository
        self.waits = waits
        self.lease = Lease(self.kube, namespace or self.kube.namespace)
        self.http = httpx2.AsyncClient(trust_env=False, verify=False)
        self.passes = asyncio.Semaphore(_CONCURRENT_PASSES_MAX)
        self._namespace = namespace
        self._reconcilers: dict[tuple[str, str], Reconciler] = {}
        self._tasks = asyncio.TaskGroup()

    async def run(self) -> None:
        """Watch and reconcile resources until a shutdown signal is received."""
        structlog.get_logger().info(
            "starting", version=__version__, namespace=self._namespace or "all"
        )
        main = asyncio.current_task()
        assert main is not None
        for number in (signal.SIGTERM, signal.SIGINT):
            asyncio.get_running_loop().add_signal_handler(number, main.cancel)
        with suppress(asyncio.CancelledError):
            async with self._tasks:
                self._tasks.create_task(self.lease.maintain())
                for kind in _WATCHED:
                    self._tasks.create_task(self._watch(kind))
        await self.lease.release()
        await self.http.aclose()
        await self.kube.close()

    async def _watch(self, kind: str) -> None:
        labels = "" if kind == "EtcdCluster" else CLUSTER_LABEL
        while True:
            try:
                async for metadata in self.kube.watch(kind, self._namespace, labels):
                    self._on_change(kind, metadata)
            except KubeError as error:
                hint = {"hint": "install the zetcd-crds chart"} if error.code == 404 else {}
                structlog.get_logger().warning("cannot watch", kind=kind, error=str(error), **hint)
            await asyncio.sleep(_RETRY_SECONDS)
            # Invalidate the caches, because the next watch will not report objects that were deleted before it started.
            for reconciler in self._reconcilers.values() if kind in CACHED_KINDS else ():
                reconciler.observer.invalidate()

    def _on_change(self, kind: str, metadata: Json) -> None:
        is_resource = kind == "EtcdCluster"
        name = (
            metadata["name"] if is_resource else metadata.get("labels", {}).get(CLUSTER_LABEL, "")
        )
        key = (metadata["namespace"], name)
        if is_resource and key not in self._reconcilers:
            self._reconcilers[key] = Reconciler(self, *key)
            self._tasks.create_task(self._run_reconciler(key))
        if reconciler := self._reconcilers.get(key):
            reconciler.changed.set()
            if kind in CACHED_KINDS:
                reconciler.observer.invalidate()

    async def _run_reconciler(self, key: tuple[str, str]) -> None:
        await self._reconcilers[key].run()
        del self._reconcilers[key]


class Reconciler:
    """Runs the reconcile loop (observe, decide, act) for one resource."""

    def __init__(self, operator: Operator, namespace: str, name: str) -> None:
        self._operator = operator
        self._kube = operator.kube
        self._namespace = namespace
        self._name = name
        self._log = structlog.get_logger().bind(namespace=namespace, cluster=name)
        self.observer = Observer(operator.kube, namespace, name)
        self.changed = asyncio.Event()
        #: The most recent message from each rule, used to avoid logging the same message repeatedly.
        self._reported: dict[str, str] = {}

    async def run(self) -> None:
        """Reconcile the resource until it is deleted."""
        while True:
            self.changed.clear()
            wait: float | None = _RETRY_SECONDS
            try:
                async with self._operator.passes:
                    wait = await self._reconcile() if self._operator.lease.term else _PAUSE_SECONDS
            except KubeError as error:
                self._log.warning("cannot check the cluster", error=str(error))
            except Exception:  # noqa: BLE001 - one cluster's defect must not stop the others
                self._log.exception(
                    "reconciliation failed with an internal error; other clusters are not affected"
                )
                wait = self._operator.waits.resync
            if wait is None and not self.changed.is_set():
                return
            await asyncio.sleep(_PAUSE_SECONDS)
            with suppress(TimeoutError):
                await asyncio.wait_for(self.changed.wait(), wait)

    async def _reconcile(self) -> float | None:
        """Run a reconcile pass and return the delay in seconds, or None if the resource no longer exists."""
        operator, term = self._operator, self._operator.lease.term
        async with self._kube.call_slots:
            resource = await self._kube.get("EtcdCluster", self._namespace, self._name)
            if resource is None:
                return None
            try:
                spec = spec_of(resource)
            except msgspec.ValidationError as error:
                refusal = SpecRefusal(
                    "SpecUnknown",
                    f"{error}; install the zetcd-crds version that matches the operator",
                )
                await write_status(
                    self._kube, resource, status_without_cluster(State.STUCK, "", refusal)
                )
                return operator.waits.resync
            owner = Owner(
                names_of(resource, spec), resource["metadata"]["uid"], operator.repository
            )
            secrets = await self.observer.secrets(owner.names)
            world = await self.observer.objects(resource, spec, owner, secrets, operator.waits)
            password = await self.observer.root_password(
                world.record.accepted if world.record else spec
            )
        files = pki.files_of(secrets.get(owner.names.client_secret))
        with connect_members(owner.names, files, password) as members:
            world = await with_reports(world, members, operator.http)
            steps, status, wait = decide(world)
            version = resource["metadata"]["resourceVersion"]
            hands = ActionExecutor(
                self._kube, members, owner, world, version=version, secrets=secrets
            )
            failures = [
                failure
                for each in steps
                if (failure := await self._execute_step(each, hands, resource, term))
            ]
        if operator.lease.term != term:
            return _PAUSE_SECONDS
        if failures:
            status = with_failure(status or resource.get("status", {}), *failures[-1])
        if status:
            await write_status(self._kube, resource, status)
        return _RETRY_SECONDS if failures else 0 if steps else wait

    async def _execute_step(
        self, step: Step, hands: ActionExecutor, resource: Json, term: int
    ) -> tuple[str, bool] | None:
        """Execute a step. On failure, return the error message and whether the failure is permanent."""
        text, failure = step.text, None
        try:
            for action in step.actions:
                if self._operator.lease.term != term:
                    return None
                if isinstance(action, (WriteObject, NewAuthority, WriteBundle, Adopt)):
                    self.observer.invalidate()
                await hands.perform(action)
        except (KubeError, ZetcdError) as error:
            code = error.code if isinstance(error, KubeError) else 0
            if code == 404:
                return None  # The object was deleted; the next pass will notice.
            is_taken = "already exists" in str(error) and "being deleted" not in str(error)
            text = f"step failed: {step.text or step.rule.replace('_', ' ')}: {error}"
            failure = (text, code in (400, 403, 422) or is_taken)
        if text and self._reported.get(step.rule) != text:
            (self._log.warning if failure else self._log.info)(text, rule=step.rule)
            with suppress(KubeError):
                await write_event(self._kube, resource, step.rule, text, is_warning=bool(failure))
        self._reported[step.rule] = text if failure else ""
        return failure
