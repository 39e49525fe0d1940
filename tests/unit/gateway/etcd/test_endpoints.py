"""Tests that the version, health, liveness and readiness endpoints match etcd's bodies and status codes."""

from __future__ import annotations

import gzip
import json
import re
import sys
from collections.abc import Sequence
from dataclasses import dataclass, field, replace

import pytest

from tests.unit.gateway.etcd.stage import EtcdStage
from tests.unit.gateway.transport.http.browser import Browser, request_of
from zetcd.commands.etcd.settings import Settings
from zetcd.commands.etcd.translation import translate
from zetcd.config import config_from_table
from zetcd.errors import NoLeader, ZetcdError
from zetcd.gateway.etcd.console_files import FOLDER
from zetcd.gateway.etcd.debug import PPROF_PATHS, ProcessInfo, vars_response
from zetcd.gateway.etcd.endpoints import Endpoints, endpoints
from zetcd.gateway.etcd.outbox import Outbox
from zetcd.gateway.etcd.replies import EtcdReplies
from zetcd.gateway.pending import Pending
from zetcd.gateway.transport.grpc import Transport
from zetcd.gateway.transport.http import (
    HttpOptions,
    HttpRequest,
    HttpResponse,
    HttpTransport,
    ListenerKind,
)
from zetcd.health.serving import ServingState
from zetcd.messages.cluster import AlarmType
from zetcd.messages.kv import RangeRequest, RangeResponse, ResponseHeader
from zetcd.messages.node import LeaderInfo, MetricSample, MetricsResponse, Role
from zetcd.telemetry.metrics import CONTENT_TYPE, sample

TEXT = "text/plain; charset=utf-8"
FILES = sorted(each for each in FOLDER.glob("*.*") if each.suffix != ".py")
OWN = {"Host": "127.0.0.1:2379"}


@dataclass
class Member:
    """A fake member whose state is set by the test. Reads remain pending until the test completes them."""

    has_leader: bool = True
    missing: tuple[str, ...] = ()
    has_cluster_version: bool = True
    is_learner: bool = False
    is_recovering: bool = False
    is_apply_busy: bool = False
    is_audit_blocked: bool = False
    store_index: int | None = 0
    on: tuple[AlarmType, ...] = ()
    replies: EtcdReplies = field(default_factory=lambda: EtcdReplies(Outbox(Transport([]))))
    reads: list[Pending] = field(default_factory=list)
    scrapes: list[int] = field(default_factory=list)

    @property
    def serving_state(self) -> ServingState:
        standing = ServingState()
        standing.record_store(self.store_index)
        leader = int(self.has_leader)
        standing.record_raft(
            LeaderInfo(1, leader, Role.FOLLOWER, self.is_learner, self.missing, self.is_recovering)
        )
        return standing

    def alarms(self) -> tuple[AlarmType, ...]:
        return self.on

    def read(self, request_id: int, request: RangeRequest, asker: Endpoints) -> None:
        pending = Pending(asker, request_id, request, started=0.0, deadline=1.0)
        self.replies.open(pending)
        self.reads.append(pending)

    def request_metrics(self, request_id: int) -> float:
        self.scrapes.append(request_id)
        return 2.0

    def hides_addresses(self, requested: HttpRequest) -> bool:
        return False

    def variables(self, process: ProcessInfo, samples: Sequence[MetricSample]) -> HttpResponse:
        info = LeaderInfo(5, 0xB, Role.FOLLOWER)
        return vars_response(ProcessInfo(77, ("zetcd", "x")), 0xA, info, samples)

    def own_metrics(self) -> tuple[MetricSample, ...]:
        return (sample("etcd_server_version", 1, "3.6.14"),)


class Probe(Browser):
    """A test HTTP client that is connected to the endpoints of a fake member."""

    def __init__(
        self,
        member: Member,
        surface: ListenerKind = ListenerKind.CLIENT,
        *,
        has_debug: bool = False,
    ) -> None:
        super().__init__(surface)
        self.transport = HttpTransport({}, endpoints(has_debug=has_debug), replace(HttpOptions()))
        number = self.transport.connect(0.0, surface)
        assert number is not None
        self.number = number
        self.member = member
        self.endpoints = Endpoints(
            self.transport, member.replies, member, server_version="3.6.14", storage_version="3.6.0"
        )

    def ask(
        self, target: str, *errors: ZetcdError | None, method: str = "GET"
    ) -> tuple[int, dict[str, str], bytes]:
        """Send a request, complete the resulting reads in order and return the HTTP response."""
        (asked,) = self.say(request_of(method, target))
        assert isinstance(asked, HttpRequest)
        self.endpoints.handle(asked)
        given = list(errors)
        while self.member.reads:
            pending = self.member.reads.pop()
            error = given.pop(0) if given else None
            if error is None:
                self.member.replies.respond(
                    pending, RangeResponse(ResponseHeader(1, 1), (), False, 0)
                )
            else:
                self.member.replies.fail(pending, error)
        self.listen()
        return self.answer()


def test_a_member_that_is_loading_its_store_is_alive_and_not_ready() -> None:
    probe = Probe(Member(store_index=None))
    paths = ("/livez", "/health?serializable=true", "/readyz", "/health")
    assert [probe.ask(path, NoLeader())[0] for path in paths] == [200, 200, 503, 503]


def test_version() -> None:
    status, headers, body = Probe(Member()).ask("/version")
    assert (status, headers["content-type"]) == (200, "application/json")
    assert body == b'{"etcdserver":"3.6.14","etcdcluster":"3.6.0","storage":"3.6.0"}'


def test_the_version_of_the_cluster_is_known_once_it_was_decided() -> None:
    body = Probe(Member(has_leader=False)).ask("/version")[2]
    assert b'"etcdcluster":"3.6.0"' in body
    body = Probe(Member(has_leader=False, has_cluster_version=False)).ask("/version")[2]
    assert b'"etcdcluster":"not_decided"' in body


@pytest.mark.parametrize(
    "path", ["/version", "/health", "/livez", "/readyz", "/readyz/non_learner"]
)
@pytest.mark.parametrize("method", ["POST", "HEAD", "DELETE"])
def test_only_get(path: str, method: str) -> None:
    status, headers, body = Probe(Member()).ask(path, method=method)
    assert (status, headers["allow"]) == (405, "GET")
    assert body == (b"" if method == "HEAD" else b"Method Not Allowed\n")


@pytest.mark.parametrize(
    ("target", "member", "error", "status", "body"),
    [
        ("/health", Member(), None, 200, b'{"health":"true","reason":""}'),
        (
            "/health",
            Member(),
            NoLeader(),
            503,
            b'{"health":"false","reason":"RANGE ERROR:etcdserver: no leader"}\n',
        ),
        (
            "/health",
            Member(has_leader=False),
            None,
            503,
            b'{"health":"false","reason":"RAFT NO LEADER"}\n',
        ),
        (
            "/health?serializable=true",
            Member(has_leader=False),
            None,
            200,
            b'{"health":"true","reason":""}',
        ),
        (
            "/health",
            Member(on=(AlarmType.NOSPACE,)),
            None,
            503,
            b'{"health":"false","reason":"ALARM NOSPACE"}\n',
        ),
        (
            "/health?exclude=NOSPACE",
            Member(on=(AlarmType.NOSPACE,)),
            None,
            200,
            b'{"health":"true","reason":""}',
        ),
        (
            "/health?exclude=NOSPACE",
            Member(on=(AlarmType.NOSPACE, AlarmType.CORRUPT)),
            None,
            503,
            b'{"health":"false","reason":"ALARM CORRUPT"}\n',
        ),
        ("/livez", Member(has_leader=False, is_learner=True), None, 200, b"ok\n"),
        ("/livez?verbose", Member(), None, 200, b"[+]serializable_read ok\nok\n"),
        ("/livez/serializable_read", Member(), None, 200, b"ok\n"),
        ("/readyz", Member(), None, 200, b"ok\n"),
        (
            "/readyz/linearizable_read",
            Member(has_leader=False),
            None,
            503,
            b"[-]linearizable_read failed: etcdserver: no leader\n\n",
        ),
        (
            "/readyz/linearizable_read",
            Member(has_leader=False, missing=("b", "c")),
            None,
            503,
            b"[-]linearizable_read failed: etcdserver: no leader (waiting for b, c)\n\n",
        ),
        (
            "/readyz?verbose",
            Member(),
            None,
            200,
            (
                b"[+]data_corruption ok\n[+]serializable_read ok\n"
                b"[+]linearizable_read ok\n[+]non_learner ok\nok\n"
            ),
        ),
        (
            "/readyz?verbose&exclude=linearizable_read&exclude=nothing",
            Member(),
            None,
            200,
            b"[+]data_corruption ok\n[+]serializable_read ok\n[+]non_learner ok\nok\n",
        ),
        (
            "/readyz/data_corruption",
            Member(on=(AlarmType.CORRUPT,)),
            None,
            503,
            b"[-]data_corruption failed: alarm activated: CORRUPT\n\n",
        ),
        (
            "/readyz/non_learner",
            Member(is_learner=True),
            None,
            503,
            b"[-]non_learner failed: not supported for learner\n\n",
        ),
        (
            "/readyz/non_learner",
            Member(is_recovering=True),
            None,
            503,
            (
                b"[-]non_learner failed: this member has a new log and cannot vote "
                b"until a leader admits it to the quorum\n\n"
            ),
        ),
        (
            "/health",
            Member(is_recovering=True),
            None,
            503,
            b'{"health":"false","reason":"RAFT NO VOTE"}\n',
        ),
        (
            "/health?serializable=true",
            Member(is_recovering=True),
            None,
            200,
            b'{"health":"true","reason":""}',
        ),
        ("/livez", Member(is_recovering=True), None, 200, b"ok\n"),
        ("/readyz/non_learner?verbose", Member(), None, 200, b"[+]non_learner ok\nok\n"),
    ],
)
def test_health(
    target: str, member: Member, error: ZetcdError | None, status: int, body: bytes
) -> None:
    found = Probe(member).ask(target, error)
    assert (found[0], found[2]) == (status, body)
    assert found[1]["content-type"] == TEXT


@pytest.mark.parametrize(
    ("target", "body"),
    [
        ("/readyz/linearizable_read", b"[-]linearizable_read failed: etcdserver: no leader\n\n"),
        ("/health", b'{"health":"false","reason":"RANGE ERROR:etcdserver: no leader"}\n'),
    ],
)
def test_a_probe_that_waits_is_answered_when_the_leader_is_lost(target: str, body: bytes) -> None:
    probe = Probe(Member())
    (asked,) = probe.say(request_of("GET", target))
    assert isinstance(asked, HttpRequest)
    probe.endpoints.handle(asked)
    assert probe.member.reads
    probe.endpoints.leader_lost()
    probe.listen()
    assert probe.answer()[2] == body


def test_a_probe_does_not_wait_for_a_long_entry() -> None:
    probe = Probe(Member())
    (asked,) = probe.say(request_of("GET", "/health"))
    probe.endpoints.handle(asked)
    probe.member.is_apply_busy = True
    probe.endpoints.apply_became_busy()
    probe.listen()
    assert probe.answer()[0] == 200
    (asked,) = probe.say(request_of("GET", "/health"))
    probe.endpoints.handle(asked)
    assert [each.request.serializable for each in probe.member.reads] == [False, True]


def test_all_that_fails_is_said() -> None:
    member = Member(on=(AlarmType.CORRUPT,))
    status, headers, body = Probe(member).ask("/readyz", None, NoLeader())
    assert status == 503
    assert headers["x-content-type-options"] == "nosniff"
    assert body == (
        b"[-]data_corruption failed: alarm activated: CORRUPT\n[+]serializable_read ok\n"
        b"[-]linearizable_read failed: etcdserver: no leader\n[+]non_learner ok\n\n"
    )


def test_reads_are_as_the_check_wants_them() -> None:
    probe = Probe(Member())
    kinds = []
    for target in ("/health", "/health?serializable=true", "/health?serializable=1"):
        (asked,) = probe.say(request_of("GET", target))
        assert isinstance(asked, HttpRequest)
        probe.endpoints.handle(asked)
        request = probe.member.reads[0].request
        assert isinstance(request, RangeRequest)
        kinds.append(request.serializable)
        probe.endpoints.close(asked.token)
        assert probe.member.replies.pending_count == 0
        probe.member.reads.clear()
        probe = Probe(Member())
    assert kinds == [False, True, False]


def test_checks_are_counted() -> None:
    probe = Probe(Member(is_learner=True))
    probe.ask("/readyz")
    probe.ask("/health")
    metrics = probe.endpoints.metrics
    assert (metrics.success, metrics.failures) == (1, 0)
    assert metrics.last["readyz", "non_learner"] is False
    assert metrics.counts["readyz", "non_learner", "error"] == 1
    assert metrics.counts["readyz", "linearizable_read", "success"] == 1


def scrape(probe: Probe, method: str = "GET") -> int:
    """Start a metrics scrape and return the id of the request sent to the supervisor."""
    (asked,) = probe.say(request_of(method, "/metrics"))
    assert isinstance(asked, HttpRequest)
    probe.endpoints.handle(asked)
    return probe.member.scrapes[-1]


def test_metrics_are_those_of_the_node() -> None:
    probe = Probe(Member(), ListenerKind.METRICS)
    request_id = scrape(probe)
    assert probe.endpoints.wake_at() == 2.0
    probe.endpoints.node_metrics(MetricsResponse(request_id, (sample("etcd_mvcc_put_total", 3),)))
    probe.listen()
    status, headers, body = probe.answer()
    assert (status, headers["content-type"]) == (200, CONTENT_TYPE)
    assert b"\netcd_mvcc_put_total 3\n" in body
    assert b'\netcd_server_version{server_version="3.6.14"} 1\n' in body
    # A duplicate or late response is ignored.
    probe.endpoints.node_metrics(MetricsResponse(request_id, ()))
    assert probe.listen() == []


@pytest.mark.parametrize("method", ["POST", "HEAD", "PUT", "DELETE"])
def test_metrics_do_not_look_at_the_method(method: str) -> None:
    """The Prometheus handler that etcd uses also ignores the HTTP method."""
    probe = Probe(Member())
    probe.endpoints.node_metrics(MetricsResponse(scrape(probe, method), ()))
    probe.listen()
    status, headers, body = probe.answer()
    assert (status, headers["content-type"]) == (200, CONTENT_TYPE)
    assert (body == b"") == (method == "HEAD")


def test_the_metrics_listener_knows_nothing_of_options() -> None:
    probe = Probe(Member(), ListenerKind.METRICS)
    probe.endpoints.node_metrics(MetricsResponse(scrape(probe, "OPTIONS"), ()))
    probe.listen()
    status, _, body = probe.answer()
    assert status == 200
    assert b"etcd_server_version" in body
    status, headers, _ = probe.ask("/health", method="OPTIONS")
    assert (status, headers["allow"]) == (405, "GET")


def test_metrics_without_the_supervisor() -> None:
    probe = Probe(Member())
    scrape(probe)
    probe.endpoints.advance(1.9)
    assert probe.endpoints.wake_at() == 2.0
    probe.endpoints.advance(2.0)
    probe.listen()
    assert probe.answer()[0] == 503
    assert probe.endpoints.wake_at() == float("inf")


def test_a_scrape_that_is_given_up() -> None:
    probe = Probe(Member())
    probe.endpoints.close(scrape(probe))
    assert probe.endpoints.wake_at() == float("inf")


def test_the_metrics_listener_has_no_version() -> None:
    probe = Probe(Member(), ListenerKind.METRICS)
    assert probe.say(request_of("GET", "/version")) == []
    assert probe.answer()[0] == 404
    assert probe.ask("/livez")[0] == 200


# --- /debug -----------------------------------------------------------------------------------------


def test_variables_have_the_shape_of_expvar() -> None:
    member = Member()
    probe = Probe(member, has_debug=True)
    (asked,) = probe.say(request_of("GET", "/debug/vars"))
    assert isinstance(asked, HttpRequest)
    probe.endpoints.handle(asked)
    samples = (
        sample("os_fd_limit", 1024),
        sample("process_resident_memory_bytes", 300),
        sample("zetcd_actor_resident_memory_bytes", 200, "raft-0"),
        sample("etcd_server_proposals_committed_total", 9),
        sample("etcd_server_proposals_applied_total", 8),
    )
    probe.endpoints.node_metrics(MetricsResponse(member.scrapes[0], samples))
    probe.listen()
    status, headers, body = probe.answer()
    assert (status, headers["content-type"]) == (200, "application/json; charset=utf-8")
    assert body.decode() == (
        '{\n"cmdline": ["zetcd","x"],\n"file_descriptor_limit": 1024,\n'
        '"memstats": {"Sys":300,"ByActor":{"raft-0":200}},\n'
        '"raft.status": {"id":"a","term":5,"commit":9,"lead":"b","raftState":"StateFollower",'
        '"applied":8}\n}\n'
    )


def test_what_is_applied_has_been_committed() -> None:
    """The raft and apply actors report at different times, so the applied index can exceed the commit index."""
    samples = (
        sample("etcd_server_proposals_committed_total", 8),
        sample("etcd_server_proposals_applied_total", 9),
    )
    body = Member().variables(ProcessInfo(1, ()), samples).body
    assert json.loads(body)["raft.status"] == {
        "id": "a",
        "term": 5,
        "commit": 9,
        "lead": "b",
        "raftState": "StateFollower",
        "applied": 9,
    }


def test_there_are_no_profiles_and_that_is_said() -> None:
    probe = Probe(Member(), has_debug=True)
    status, _, body = probe.ask("/debug/pprof/profile?seconds=30")
    assert status == 501
    assert b"not a Go program" in body
    assert b"py-spy record --pid" in body
    status, _, body = probe.ask("/debug/pprof/")
    assert (status, body.split()[0]) == (200, b"/debug/pprof/cmdline")
    status, _, body = probe.ask("/debug/pprof/cmdline")
    assert (status, body.split(b"\0")[0]) == (200, sys.orig_argv[0].encode())
    assert probe.ask("/debug/pprof/symbol", method="POST")[0] == 501
    assert probe.ask("/debug/pprof/", method="HEAD")[0] == 200
    assert probe.ask("/debug/vars", method="POST")[0] == 405


@pytest.mark.parametrize("path", sorted(PPROF_PATHS))
def test_without_being_asked_for_and_for_monitoring_there_is_no_debugging(path: str) -> None:
    for probe in (Probe(Member()), Probe(Member(), ListenerKind.METRICS, has_debug=True)):
        assert probe.say(request_of("GET", path)) == []
        assert probe.status() == 404


# --- console --------------------------------------------------------------------------------------


def get(path, headers=OWN, method="GET", **options):
    stage = EtcdStage(http=HttpOptions(**{"console": "read", **options}))
    number = stage.connect(request_of(method, path, "", headers).encode())
    stage.finish()
    head, _, body = bytes(stage.heard[number]).partition(b"\r\n\r\n")
    first, *lines = head.decode().split("\r\n")
    found = dict(line.split(": ", 1) for line in lines)
    return int(first.split()[1]), {name.lower(): value for name, value in found.items()}, body


@pytest.mark.parametrize("file", FILES, ids=lambda file: file.name)
def test_a_file_is_served_small_with_the_policy_and_without_cors(file):
    asked = OWN | {"Accept-Encoding": "gzip", "Origin": "http://other.example"}
    status, headers, body = get(f"/console/{file.name}", asked)
    assert (status, gzip.decompress(body)) == (200, file.read_bytes())
    assert len(body) < 50_000
    assert "frame-ancestors 'none'" in headers["content-security-policy"]
    assert headers["cross-origin-resource-policy"] == "same-origin"
    assert "access-control-allow-origin" not in headers


def test_the_files_keep_their_budget_and_make_no_markup_from_text():
    texts = [each.read_text() for each in FILES if each.name != "kubernetes.json"]
    assert sum(len(each.encode()) for each in texts) <= 190_000
    forbidden = r"innerHTML|outerHTML|insertAdjacentHTML|\beval\(|style=|https?://(?!www\.w3\.org)"
    assert re.findall(forbidden, "".join(texts)) == []


def test_an_unchanged_file_is_not_sent_again_and_the_settings_say_the_mode():
    _, headers, body = get("/console/")
    assert body == (FOLDER / "index.html").read_bytes()
    assert get("/console/", OWN | {"If-None-Match": headers["etag"]})[::2] == (304, b"")
    assert get("/console/settings.json", console="edit")[2] == b'{"console":"edit"}'
    assert get("/console")[1]["location"] == "console/"


@pytest.mark.parametrize(
    ("path", "options"),
    [
        ("/console/", {"console": "off"}),
        ("/console/", {"has_json_gateway": False}),
        ("/console/__init__.py", {}),
        ("/console/..%2fconsole%2fmain.js", {}),
        ("/consoles", {}),
    ],
)
def test_what_is_not_there(path, options):
    assert get(path, **options)[0] == 404


def test_a_listener_for_metrics_has_no_console_and_files_cannot_be_posted():
    browser = Browser(ListenerKind.METRICS, console="read")
    browser.say(request_of("GET", "/console/", "", OWN))
    assert browser.answer()[0] == 404
    assert get("/console/", method="POST")[0] == 405


def test_a_name_that_is_not_known_to_be_the_members_is_told_what_to_set():
    status, _, body = get("/console/", {"Host": "ops.example"})
    assert status == 421
    assert b'host-whitelist = ["*", "ops.example"]' in body
    assert get("/console/", {"Host": "ops.example"}, host_whitelist=("*", "ops.example"))[0] == 200


@pytest.mark.parametrize(
    ("headers", "cors", "is_served"),
    [
        ({"Host": "any.example"}, "*", True),
        (OWN | {"Origin": "http://127.0.0.1:2379"}, "*", True),
        (OWN | {"Origin": "http://other.example", "Sec-Fetch-Site": "cross-site"}, "*", False),
        (OWN | {"Origin": "https://proxy.example", "Sec-Fetch-Site": "same-origin"}, "*", True),
        (OWN | {"Origin": "http://proxy.example"}, "http://proxy.example", True),
        # DNS rebinding: another site has pointed its host name at this member.
        ({"Host": "x.example", "Origin": "http://x.example"}, "*", False),
    ],
)
def test_the_consoles_calls_are_for_programs_and_own_pages(headers, cors, is_served):
    status, found, _ = get("/v3/zetcd/children", headers, "POST", cors=(cors,))
    assert status == (200 if is_served else 403)
    assert "access-control-allow-origin" not in found


def test_only_zetcds_own_configuration_has_a_console_by_default():
    assert config_from_table({}).console_url().endswith(":2379/console/")
    for given, mode in (({}, "off"), ({"zetcd-console": "edit"}, "edit")):
        config = config_from_table(translate(Settings(given)).table)
        assert (config.console, bool(config.console_url())) == (mode, mode != "off")
