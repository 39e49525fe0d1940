"""Tests callers that are identified by a client certificate or, in the native protocol, by a key."""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import partial

import pytest

from tests.integration.etcd_api.auth_cases import (
    BAD_LOGIN,
    BAD_TOKEN,
    DENIED,
    NOT_LOGGED_IN,
    OK,
    ROOT,
    WITHOUT_PASSWORD,
    Status,
)
from tests.integration.etcd_api.auth_etcdctl import Etcdctl
from tests.integration.etcd_api.auth_scene import (
    MARKS,
    Scene,
    caller,
    case,
    new_name,
)
from tests.integration.etcd_api.auth_ways import (
    Grpc,
    Json,
    Way,
    Who,
)
from tests.waiting import wait_until
from zetcd.client import Client, ClientOptions
from zetcd.client.options import TlsOptions
from zetcd.commands.zetcdctl.main import run
from zetcd.common.keys.curve import write_keys
from zetcd.errors import PermissionDenied
from zetcd.gateway.etcd.proto import auth_pb2
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

pytestmark = MARKS

_NOT_IN_JSON = "a certificate never names the caller: case 81"
_ONLY_JSON = "a certificate names the caller: case 78"
_NAMES = (ROOT, "al", WITHOUT_PASSWORD, "stranger", "kube")


@pytest.fixture(scope="module")
def scene(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Scene]:
    """Yield a member whose native port is encrypted."""
    directory = tmp_path_factory.mktemp("certificates")
    keys = directory / "keys"
    extra = f'native-key-file = "{keys}/members.key"\nnative-client-keys-file = "{keys}/clients"'
    scene = Scene(directory, extra=extra)
    for name in ("members", *_NAMES):
        write_keys(keys, name)
    (keys / "clients").write_text("".join((keys / f"{name}.pub").read_text() for name in _NAMES))
    for name in _NAMES:
        scene.authority.issue(name)
    scene.authority.issue("no-name", subject="O=root")
    scene.authority.issue("two-names", subject="CN=al,CN=root")
    with scene.running():
        options = auth_pb2.UserAddOptions(no_password=True)
        scene.admin("Auth.UserAdd", pb.AuthUserAddRequest(name="kube", options=options))
        scene.admin("Auth.UserGrantRole", pb.AuthUserGrantRoleRequest(user="kube", role=ROOT))
        yield scene


@case(78, json=_NOT_IN_JSON)
@pytest.mark.parametrize(
    ("name", "own", "foreign"),
    [
        ("al", OK, DENIED),
        (WITHOUT_PASSWORD, OK, DENIED),
        (ROOT, OK, OK),
        ("stranger", DENIED, DENIED),
    ],
)
def test_a_certificate_says_who_it_is(way: Way, name: str, own: Status, foreign: Status) -> None:
    who = Who(certificate=name)
    assert (way.get(who, b"foo"), way.put(who, b"foo"), way.put(who, b"bar")) == (own, own, foreign)


@case(78, native="a key has exactly one name")
@pytest.mark.parametrize("name", ["no-name", "two-names"])
def test_a_certificate_without_one_name_stands_for_nobody(way: Way, name: str) -> None:
    """zetcd treats the caller as not logged in, which prompts a client that has a password to log in.

    etcd returns "permission denied" for a certificate without a name, and that error does not trigger a login.
    """
    assert way.put(Who(certificate=name), b"foo") == NOT_LOGGED_IN
    assert way.put(caller(way, "al")._replace(certificate=name), b"foo") == OK


@case(79, 80, json=_NOT_IN_JSON)
def test_a_token_wins_over_a_certificate(scene: Scene, way: Way) -> None:
    al = scene.way(Grpc).log_in("al")._replace(certificate=ROOT)
    assert (way.put(al, b"foo"), way.put(al, b"bar")) == (OK, DENIED)
    # etcdctl cannot be given a token, so use a wrong password as the closest equivalent.
    expected = BAD_LOGIN if isinstance(way, Etcdctl) else BAD_TOKEN
    assert way.put(al._replace(token="x.1", password="wrong"), b"foo") == expected


@case(81, grpc=_ONLY_JSON, native=_ONLY_JSON, etcdctl=_ONLY_JSON)
def test_json_calls_cannot_count_on_a_certificate(way: Way) -> None:
    for who in (Who(), caller(way, "al"), Who(token="x.1")):
        status, text = way.put(who._replace(certificate=ROOT), b"foo")
        assert status == "400"
        assert text.startswith("CommonName of client sending a request against gateway")


@case(21, 93)
def test_the_calls_of_kube_apiserver(way: Way) -> None:
    # The JSON gateway requires a token, so JSON calls are made by another user that has the root role.
    who = caller(way, "adm") if isinstance(way, Json) else Who(certificate="kube")
    kube, key = partial(way.call, who), b"/registry/pods/" + new_name().encode()
    lease = kube("Lease.LeaseGrant", pb.LeaseGrantRequest(TTL=600)).ID
    create = pb.TxnRequest(
        compare=[pb.Compare(key=key, target=pb.Compare.MOD, mod_revision=0)],
        success=[pb.RequestOp(request_put=pb.PutRequest(key=key, value=b"pod", lease=lease))],
        failure=[pb.RequestOp(request_range=pb.RangeRequest(key=key))],
    )
    revision = kube("KV.Txn", create).header.revision
    page = pb.RangeRequest(
        key=b"/registry/pods/", range_end=b"/registry/pods0", limit=500, revision=revision
    )
    with way.watches(who) as watches:
        watches.add(page.key, page.range_end, revision)
        assert watches.next() == key
    assert (key, lease) in [(each.key, each.lease) for each in kube("KV.Range", page).kvs]
    kube("KV.Compact", pb.CompactionRequest(revision=revision))
    kube("Maintenance.Status", pb.StatusRequest())


def test_the_verdict_needs_no_user_even_with_a_certificate_of_nobody(scene: Scene) -> None:
    way = scene.way(Json)
    authority, key, certificate = map(str, way.tls_files(Who(certificate="stranger")))
    options = ClientOptions(tls=TlsOptions(ca_file=authority, cert_file=certificate, key_file=key))
    with Client(f"https://127.0.0.1:{way.ports.tls}", options=options, timeout=60) as client:
        assert client.health().voters == 1
        with pytest.raises(PermissionDenied):
            client.get(b"foo")


def test_the_console_logs_in_beside_a_certificate_and_never_by_it(scene: Scene) -> None:
    way = scene.way(Json)

    def ask(path: str, body: str, **headers: str) -> tuple[int, dict]:
        with way.connect(Who(certificate=ROOT)) as connection:
            origin = f"https://127.0.0.1:{way.ports.tls}"
            connection.request("POST", f"/v3/{path}", body, {"Origin": origin, **headers})
            answer = connection.getresponse()
            return answer.status, json.load(answer)

    assert ask("kv/range", '{"key": "Zm9v"}')[1]["message"] == NOT_LOGGED_IN[1]
    token = ask("auth/authenticate", '{"name": "al", "password": "al"}')[1]["token"]
    assert ask("kv/range", '{"key": "Zm9v"}', Authorization=token)[0] == 200


def test_addresses_need_a_token_or_a_certificate(scene: Scene) -> None:
    way = scene.way(Json)
    token = way.log_in("al").token

    def ask(who: Who, path: str, method: str = "GET") -> str:
        with way.connect(who) as connection:
            headers = {"Authorization": who.token} if who.token else {}
            connection.request(method, path, headers=headers)
            return connection.getresponse().read().decode()

    wait_until(lambda: "peer_urls" in ask(Who(), "/health/cluster"), "the member has a verdict")
    known = (Who(token=token), Who(certificate="stranger"))
    for who in (Who(), Who(token="x.1"), *known):
        assert scene.node.name in (verdict := ask(who, "/health/cluster"))
        assert ("127.0.0.1" in verdict) == (who in known)
        assert (len(json.loads(ask(who, "/debug/vars"))["cmdline"]) > 1) == (who in known)
    for who in (Who(), known[0]):
        overview = json.loads(json.loads(ask(who, "/v3/zetcd/overview", "POST"))["overview"])
        assert bool(overview["verdict"]["members"][0]["peer_urls"]) == (who in known)
        options = ClientOptions(token=who.token)
        with Client(f"http://127.0.0.1:{way.ports.plain}", options=options, timeout=60) as client:
            assert bool(client.health().members[0].peer_urls) == (who in known)


def test_status_logs_in_to_show_addresses(scene: Scene, capfd: pytest.CaptureFixture[str]) -> None:
    way = scene.way(Json)
    token = way.log_in("al").token

    def peer_urls(*flags: str) -> list[str]:
        at = f"--endpoints=http://127.0.0.1:{way.ports.plain}"
        assert run([at, *flags, "--command-timeout=60s", "status", "-w", "json"]) == 0
        return json.loads(capfd.readouterr().out)["members"][0]["peer_urls"]

    assert peer_urls("--user=al:al")
    assert peer_urls(f"--auth-jwt-token={token}")
    # The verdict still appears if there is no login, or if it fails.
    assert peer_urls() == peer_urls("--user=al") == peer_urls("--user=al:wrong") == []
