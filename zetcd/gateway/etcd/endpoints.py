"""The HTTP endpoints for version, health, readiness, metrics and variables.

Response bodies, status codes and check names match etcd's, because orchestrators and dashboards depend on them. Checks
that read from the store are generators. Each yields a read request and then receives an error, or None on success.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Mapping
from functools import partial
from typing import Final, cast

import msgspec

from zetcd.common.version import CLUSTER_VERSION
from zetcd.errors import NoLeader, ZetcdError
from zetcd.gateway.etcd.console_files import Console
from zetcd.gateway.etcd.debug import PPROF_PATHS, VARS, ProcessInfo, pprof_response, this_process
from zetcd.gateway.etcd.metrics import HealthMetrics
from zetcd.gateway.etcd.probed import ProbeTarget
from zetcd.gateway.etcd.replies import EtcdReplies
from zetcd.gateway.pending import Pending
from zetcd.gateway.transport.http import (
    HttpRequest,
    HttpResponse,
    HttpTransport,
    ListenerKind,
    Request,
)
from zetcd.gateway.transport.http.access import is_console_file
from zetcd.gateway.transport.http.writing import JSON, NO_SNIFF, TEXT, text_error
from zetcd.health import Verdict, Writes
from zetcd.health.serving import Obstacle, Requirement
from zetcd.health.verdict.redaction import without_addresses
from zetcd.messages.base import Message
from zetcd.messages.cluster import AlarmType
from zetcd.messages.kv import RangeRequest, RangeResponse
from zetcd.messages.node import MetricsResponse
from zetcd.telemetry.metrics import CONTENT_TYPE, exposition

#: The key that health probes read. It need not exist.
_PROBE_KEY: Final = b"health"
_METRICS: Final = "/metrics"
_VERDICT: Final = "/health/cluster"
_TOKEN: Final = "/console/token"  # noqa: S105 - a path
#: The only /readyz check that does not exist in etcd. It appears in the output only when it fails.
_STANDBY: Final = "standby"

Probe = Generator[RangeRequest, ZetcdError | None, HttpResponse]
_Reading = Generator[RangeRequest, ZetcdError | None, str]


# --- livez and readyz checks; each returns a failure reason, or "" on success -----------------------


def _check_requirement(member: ProbeTarget, need: Requirement) -> _Reading:
    yield from ()
    obstacle = member.serving_state.obstacle(need)
    return "" if obstacle is None else member.serving_state.explain(obstacle)


def _read(member: ProbeTarget, need: Requirement) -> _Reading:
    """Check that a key can be read. Fail immediately if the member is currently unable to serve requests."""
    if reason := (yield from _check_requirement(member, need)):
        return reason
    if need is Requirement.STATUS and not member.serving_state.has_store:
        # Loading a checkpoint can take minutes. The supervisor stops the member if the load makes no progress.
        return ""
    # A slow log entry stalls all members at once. If health probes waited for that entry, every member would be
    # restarted.
    serializable = need is not Requirement.QUORUM_NOW or member.is_apply_busy
    error = yield RangeRequest(_PROBE_KEY, limit=1, keys_only=True, serializable=serializable)
    return "" if error is None else error.text


def _is_uncorrupted(member: ProbeTarget) -> _Reading:
    yield from ()
    return "alarm activated: CORRUPT" if AlarmType.CORRUPT in member.alarms() else ""


def _is_primary(member: ProbeTarget) -> _Reading:
    yield from ()
    return (
        member.serving_state.explain(Obstacle.STANDBY)
        if member.serving_state.record.is_standby
        else ""
    )


_Check = Callable[[ProbeTarget], _Reading]
_CHECKS: Final[Mapping[str, Mapping[str, _Check]]] = {
    # A member that is catching up is considered alive, because restarting it would only lose its progress.
    "livez": {"serializable_read": lambda member: _read(member, Requirement.STATUS)},
    "readyz": {
        "data_corruption": _is_uncorrupted,
        "serializable_read": lambda member: _read(member, Requirement.LOCAL),
        "linearizable_read": lambda member: _read(member, Requirement.QUORUM_NOW),
        "non_learner": lambda member: _check_requirement(member, Requirement.VOTE),
        _STANDBY: _is_primary,
    },
}

_MONITORING: Final = frozenset(
    {
        "/health",
        _VERDICT,
        *(f"/{kind}" for kind in _CHECKS),
        *(f"/{kind}/{name}" for kind, checks in _CHECKS.items() for name in checks),
        _METRICS,
    }
)
#: Paths that accept any HTTP method, matching the behavior of etcd's Prometheus and pprof handlers.
_ANY_METHOD: Final = PPROF_PATHS | {_METRICS}


def endpoints(*, has_debug: bool = False) -> dict[ListenerKind, frozenset[str]]:
    """Return the paths that each kind of listener serves."""
    debug = PPROF_PATHS if has_debug else frozenset()
    return {
        ListenerKind.CLIENT: _MONITORING | {"/version", VARS} | debug,
        ListenerKind.METRICS: _MONITORING,
    }


def _wrong_method() -> HttpResponse:
    return text_error(405, "Method Not Allowed\n", (("Allow", "GET"),))


def check_response(
    request: Request, kind: str, names: tuple[str, ...], member: ProbeTarget, metrics: HealthMetrics
) -> Probe:
    """Run the checks in order, and report their results."""
    lines: list[str] = []
    is_good = True
    for name in names:
        reason = yield from _CHECKS[kind][name](member)
        metrics.record(kind, name, is_good=not reason)
        lines.append(f"[-]{name} failed: {reason}\n" if reason else f"[+]{name} ok\n")
        is_good = is_good and not reason
    text = "".join(lines)
    if not is_good:
        return text_error(503, text + "\n")
    told = text if request.has_query("verbose") else ""
    return HttpResponse(200, TEXT, f"{told}ok\n".encode(), NO_SNIFF)


def health_response(request: Request, member: ProbeTarget, metrics: HealthMetrics) -> Probe:
    """Report whether this member has no alarms, has a leader, can write its logs and can serve a read."""
    reason = yield from _health_problem(request, member)
    body = msgspec.json.encode({"health": "false" if reason else "true", "reason": reason})
    if reason:
        metrics.failures += 1
        return text_error(503, body.decode() + "\n")
    metrics.success += 1
    return HttpResponse(200, TEXT, body)


def _health_problem(request: Request, member: ProbeTarget) -> _Reading:
    excluded = request.query_values("exclude")
    for alarm in member.alarms():
        if alarm.name not in excluded:
            return f"ALARM {alarm.name}"
    # Older kubeadm manifests use this parameter in their liveness probe.
    is_liveness = request.query_values("serializable")[:1] == ("true",)
    need = Requirement.STATUS if is_liveness else Requirement.QUORUM_NOW
    if member.serving_state.obstacle(need) is Obstacle.NO_LEADER:
        return "RAFT NO LEADER"
    if not is_liveness and member.serving_state.obstacle(Requirement.VOTE) is Obstacle.NO_VOTE:
        return "RAFT NO VOTE"
    if not is_liveness and member.serving_state.sync_stall:
        return f"SYNC STALLED:{member.serving_state.sync_stall}"
    if not is_liveness and member.is_audit_blocked:
        return "AUDIT BLOCKED:the audit log is required but cannot be written"
    reason = yield from _read(member, need)
    return f"RANGE ERROR:{reason}" if reason else ""


def _verdict_response(node: MetricsResponse, *, hides_addresses: bool) -> HttpResponse:
    """Return the health verdict, with HTTP status 200 if the cluster can accept writes and 503 otherwise."""
    verdict = msgspec.json.decode(node.verdict, type=Verdict)
    body = msgspec.json.encode(without_addresses(verdict)) if hides_addresses else node.verdict
    return HttpResponse(200 if verdict.writes is Writes.WORK else 503, JSON, body + b"\n", NO_SNIFF)


class Endpoints:
    """Serves the HTTP endpoints and handles the results of the reads issued by health checks."""

    def __init__(
        self,
        http: HttpTransport,
        replies: EtcdReplies,
        member: ProbeTarget,
        *,
        server_version: str,
        storage_version: str,
    ) -> None:
        self._http = http
        self._console = Console(http.options.console)
        self._replies = replies
        self._member = member
        self._server_version = server_version
        self._storage_version = storage_version
        #: Probes that are waiting for a read to complete, keyed by the read's request id.
        self._waiting: dict[int, tuple[int, Probe]] = {}
        self._request_ids: dict[int, int] = {}
        #: The deadline and response builder for each request that is waiting for metrics from the supervisor.
        self._scrapes: dict[int, tuple[float, Callable[[MetricsResponse], HttpResponse]]] = {}
        self.metrics = HealthMetrics()

    def handle(self, requested: HttpRequest) -> None:
        request = requested.request
        if request.path == _TOKEN and request.method == "GET":
            self._http.respond(requested.token, self._renewed_token(request))
        elif is_console_file(request.path):
            self._http.respond(requested.token, self._console.respond(request))
        elif request.method != "GET" and request.path not in _ANY_METHOD:
            self._http.respond(requested.token, _wrong_method())
        elif request.path == _METRICS:
            self._scrape(requested.token, self._exposition)
        elif request.path == VARS:
            process = self._process(requested)
            self._scrape(
                requested.token, lambda node: self._member.variables(process, node.samples)
            )
        elif request.path == _VERDICT:
            hides = self._member.hides_addresses(requested)
            self._scrape(requested.token, partial(_verdict_response, hides_addresses=hides))
        elif request.path in PPROF_PATHS:
            self._http.respond(
                requested.token, pprof_response(request.path, self._process(requested))
            )
        elif request.path == "/version":
            self._http.respond(requested.token, self._version())
        else:
            self._resume_probe(requested.token, self._probe(request), None)

    def _renewed_token(self, request: Request) -> HttpResponse:
        # The console avoids Authorization, which a reverse proxy may be using.
        token = self._member.renew_token(
            request.header("grpc-metadata-token") or request.header("authorization")
        )
        if not token:
            return text_error(403, "the token is not valid or cannot be renewed\n")
        return HttpResponse(200, TEXT, token.encode(), (*NO_SNIFF, ("Cache-Control", "no-store")))

    def _process(self, requested: HttpRequest) -> ProcessInfo:
        return this_process(hides_addresses=self._member.hides_addresses(requested))

    def _version(self) -> HttpResponse:
        cluster = CLUSTER_VERSION if self._member.has_cluster_version else "not_decided"
        versions = {
            "etcdserver": self._server_version,
            "etcdcluster": cluster,
            "storage": self._storage_version,
        }
        return HttpResponse(200, JSON, msgspec.json.encode(versions))

    def _probe(self, request: Request) -> Probe:
        kind, _, name = request.path.removeprefix("/").partition("/")
        if kind == "health":
            return health_response(request, self._member, self.metrics)
        names = (name,) if name else tuple(_CHECKS[kind])
        if not name:
            excluded = list(request.query_values("exclude"))
            if not self._member.serving_state.record.is_standby:
                excluded.append(_STANDBY)
            names = tuple(each for each in names if each not in excluded)
        return check_response(request, kind, names, self._member, self.metrics)

    def _resume_probe(self, token: int, probe: Probe, error: ZetcdError | None) -> None:
        """Run a health probe until it issues a read or finishes."""
        try:
            request = next(probe) if error is None else probe.send(error)
        except StopIteration as end:
            self._request_ids.pop(token, None)
            response = end.value
            assert isinstance(response, HttpResponse)
            self._http.respond(token, response)
            return
        request_id = self._replies.inner_id()
        self._waiting[request_id] = (token, probe)
        self._request_ids[token] = request_id
        self._member.read(request_id, request, self)

    def leader_lost(self) -> None:
        """Fail any linearizable reads that probes are waiting on, so that the probes report the loss of the leader."""
        for request_id in list(self._waiting):
            pending = self._replies.find(request_id)
            if pending is not None and not cast(RangeRequest, pending.request).serializable:
                self._replies.fail(pending, NoLeader())

    def apply_became_busy(self) -> None:
        """Report success for probes that are blocked by a slow log entry. New probes do not wait for it either."""
        for request_id in list(self._waiting):
            pending = self._replies.find(request_id)
            if pending is not None and not cast(RangeRequest, pending.request).serializable:
                self._replies.close(pending)
                self._resume(pending, None)

    def close(self, token: int) -> None:
        """Discard a request whose client has disconnected."""
        self._scrapes.pop(token, None)
        request_id = self._request_ids.pop(token, None)
        if request_id is not None:
            del self._waiting[request_id]
            pending = self._replies.find(request_id)
            if pending is not None:
                self._replies.close(pending)

    # --- metrics ------------------------------------------------------------------------------------

    def _scrape(self, token: int, become: Callable[[MetricsResponse], HttpResponse]) -> None:
        self._scrapes[token] = (self._member.request_metrics(token), become)

    def _exposition(self, node: MetricsResponse) -> HttpResponse:
        text = exposition((*node.samples, *self._member.own_metrics()))
        return HttpResponse(200, CONTENT_TYPE, text)

    def node_metrics(self, message: MetricsResponse) -> None:
        """Respond to a pending request for metrics or variables using the supervisor's reply."""
        waiting = self._scrapes.pop(message.request_id, None)
        if waiting is not None:
            _, become = waiting
            self._http.respond(message.request_id, become(message))

    def advance(self, now: float) -> None:
        """Time out requests that are still waiting for the supervisor."""
        if not self._scrapes:
            return
        for token in [token for token, (until, _) in self._scrapes.items() if until <= now]:
            del self._scrapes[token]
            self._http.respond(token, text_error(503, "the supervisor is not responding\n"))

    def wake_at(self) -> float:
        if not self._scrapes:
            return float("inf")
        return min(until for until, _ in self._scrapes.values())

    # --- read results ---------------------------------------------------------------------------------

    def on_response(self, pending: Pending, response: Message) -> None:
        self._resume(pending, None)

    def part(self, pending: Pending, part: RangeResponse) -> bool:
        """Never called, because probes only read a single key."""
        raise AssertionError("unexpected partial response to a single-key probe")

    def failed(self, pending: Pending, error: ZetcdError) -> None:
        self._resume(pending, error)

    def _resume(self, pending: Pending, error: ZetcdError | None) -> None:
        waiting = self._waiting.pop(pending.request_id, None)
        if waiting is not None:
            self._resume_probe(*waiting, error)
