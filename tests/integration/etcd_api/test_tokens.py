"""Tests which simple tokens and JSON web tokens are accepted, and when they become invalid."""

from __future__ import annotations

import base64
import hmac
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import jwt
import pytest

from tests.certificates import Authority
from tests.integration.cluster import Cluster, wait_until
from tests.integration.etcd_api.auth_cases import (
    BAD_LOGIN,
    BAD_TOKEN,
    DENIED,
    OK,
    READWRITE,
    ROOT,
    Status,
)
from tests.integration.etcd_api.auth_etcdctl import NO_TOKEN
from tests.integration.etcd_api.auth_scene import (
    MARKS,
    Scene,
    as_root,
    auth_revision,
    caller,
    case,
    new_user,
    without_login,
)
from tests.integration.etcd_api.auth_ways import (
    Grpc,
    Native,
    Watches,
    Way,
    Who,
)
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.proto import v3lock_pb2

pytestmark = MARKS

OLD = ("INVALID_ARGUMENT", "etcdserver: revision of auth store is old")
_JWT = "jwt,sign-method=ES256"
_KINDS = {
    "simple": "simple",
    "jwt": _JWT + ",pub-key={0}/issuer.pem,priv-key={0}/issuer-key.pem",
    "public key only": _JWT + ",pub-key={0}/issuer.pem",
}
_SHORT_SECONDS = 3


@pytest.fixture(scope="module")
def keys(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a directory that contains the keys of the trusted issuer and of a second issuer."""
    authority = Authority(tmp_path_factory.mktemp("issuers"))
    for name in ("issuer", "other"):
        authority.issue(name)
    return authority.directory


@pytest.fixture(scope="module")
def scenes(tmp_path_factory: pytest.TempPathFactory, keys: Path) -> Iterator[dict[str, Scene]]:
    """Yield one member for each token type."""
    with ExitStack() as stack:

        def started(option: str) -> Scene:
            extra = f'auth-token = "{option.format(keys)}"'
            return stack.enter_context(
                Scene(tmp_path_factory.mktemp("tokens"), extra=extra).running()
            )

        yield {kind: started(option) for kind, option in _KINDS.items()}


@pytest.fixture
def scene(scenes: dict[str, Scene], kind: str) -> Scene:
    return scenes[kind]


def claims_of(scene: Scene, user: str, **changes: object) -> dict[str, object]:
    """Return valid claims with the given overrides. A value of None removes the claim."""
    good = {"username": user, "revision": auth_revision(scene.admin), "exp": time.time() + 3600}
    return {name: value for name, value in (good | changes).items() if value is not None}


def signed(claims: dict[str, object], keys: Path, issuer: str = "issuer") -> str:
    return jwt.encode(claims, (keys / f"{issuer}-key.pem").read_text(), "ES256")


def wait_ended(scene: Scene, lease: int) -> None:
    """Wait for a lease to expire, without logging in or using a token."""
    question = pb.LeaseTimeToLiveRequest(ID=lease)
    wait_until(
        lambda: not scene.admin("Lease.LeaseTimeToLive", question).grantedTTL, "the lease ends"
    )


@case(27)
@pytest.mark.parametrize("kind", _KINDS)
def test_leases_end_without_anybody_logged_in(scene: Scene, keys: Path, kind: str) -> None:
    def root_of(way: Way) -> Who:
        if kind == "public key only":
            return without_login(way, ROOT, signed(claims_of(scene, ROOT), keys))
        return caller(way, ROOT)

    def attaches(way: Way, key: bytes) -> bool:
        root = root_of(way)
        lease = way.call(root, "Lease.LeaseGrant", pb.LeaseGrantRequest(TTL=1)).ID
        return way.put(root, key, lease) == OK

    for number, way in enumerate(scene.ways()):
        wait_until(partial(attaches, way, b"foo/%d" % number), "a put comes before the lease's end")
    question = pb.RangeRequest(key=b"foo", range_end=b"fop")
    wait_until(lambda: scene.admin("KV.Range", question).count == 1, "the leases end")
    for way in scene.ways():
        left = way.call(root_of(way), "KV.Range", question)
        assert [each.key for each in left.kvs] == [b"foo"]


@case(33, 49)
def test_a_watch_outlives_its_token(tmp_path: Path) -> None:
    def begins(way: Way) -> bool:
        al = caller(way, "al")
        watches = stack.enter_context(way.watches(al))
        watching[way] = al, watches
        watches.add(b"foo", b"", revision)
        return watches.next() == b"foo"

    watching: dict[Way, tuple[Who, Watches]] = {}
    extra = f"auth-token-ttl = {_SHORT_SECONDS}"
    with Scene(tmp_path, extra=extra).running() as scene, ExitStack() as stack:
        revision = scene.write(b"foo")
        for way in scene.ways():
            wait_until(partial(begins, way), "a watch begins before the token's end")
        # Polling with the token would renew it. Instead, wait for a lease with a longer TTL to expire.
        wait_ended(
            scene, scene.admin("Lease.LeaseGrant", pb.LeaseGrantRequest(TTL=_SHORT_SECONDS + 1)).ID
        )
        # Adding a role makes the gateways reauthorize their watches.
        scene.admin("Auth.RoleAdd", pb.AuthRoleAddRequest(name="other"))
        revision = scene.write(b"foo")
        for way, (al, watches) in watching.items():
            assert watches.next() == b"foo", way
            watches.add(b"foo", b"", revision)
            assert watches.next() == BAD_TOKEN, way
            assert (
                way.ask(al, "Auth.Authenticate", pb.AuthenticateRequest(name="al", password="al"))
                == OK
            )


def test_a_watch_ends_when_the_key_of_its_token_is_withdrawn(tmp_path: Path, keys: Path) -> None:
    public = tmp_path / "public.pem"
    public.write_text((keys / "issuer.pem").read_text() + (keys / "other.pem").read_text())
    extra = f'auth-token = "{_JWT},pub-key={public}"'
    with Scene(tmp_path, extra=extra).running() as scene, ExitStack() as stack:
        revision, watching = scene.write(b"foo"), {}
        for kind in (Grpc, Native):
            for issuer in ("issuer", "other"):
                who = Who(token=signed(claims_of(scene, "al"), keys, issuer))
                watches = watching[kind, issuer] = stack.enter_context(scene.way(kind).watches(who))
                watches.add(b"foo", b"", revision)
                assert watches.next() == b"foo"
        public.write_text((keys / "issuer.pem").read_text())
        for kind in (Grpc, Native):
            assert watching[kind, "other"].next() == BAD_TOKEN
        scene.write(b"foo")
        for kind in (Grpc, Native):
            assert watching[kind, "issuer"].next() == b"foo"


def test_a_waiter_whose_token_has_expired_gets_the_lock_when_it_calls_again(
    scenes: dict[str, Scene], keys: Path
) -> None:
    scene = scenes["jwt"]
    queue = pb.RangeRequest(key=b"expired/", range_end=b"expired0")
    lease = scene.admin("Lease.LeaseGrant", pb.LeaseGrantRequest(TTL=3600)).ID
    scene.write(b"expired/holder")
    way = scene.way(Grpc)

    def waits() -> bool:
        if not asked or asked[-1][1].done():
            who = Who(token=signed(claims_of(scene, ROOT, exp=time.time() + _SHORT_SECONDS), keys))
            request = v3lock_pb2.LockRequest(name=b"expired", lease=lease)
            asked.append((who, pool.submit(way.ask, who, "Lock.Lock", request)))
        return scene.admin("KV.Range", queue).count == 2

    asked = []
    with ThreadPoolExecutor(1) as pool:
        wait_until(waits, "the waiter is queued before its token expires")
        who, answer = asked[-1]
        wait_until(lambda: way.get(who, b"foo") == BAD_TOKEN, "its token expires")
        scene.admin("KV.DeleteRange", pb.DeleteRangeRequest(key=b"expired/holder"))
        assert answer.result() == BAD_TOKEN
    (waiting,) = scene.admin("KV.Range", queue).kvs
    scene.admin("Lock.Lock", v3lock_pb2.LockRequest(name=b"expired", lease=lease))
    assert list(scene.admin("KV.Range", queue).kvs) == [waiting], "it has kept its place"


@case(54, 55, 56)
@pytest.mark.parametrize(
    ("kind", "changed", "deleted"), [("simple", BAD_TOKEN, BAD_TOKEN), ("jwt", OLD, DENIED)]
)
def test_a_new_password_and_a_deletion_end_tokens(
    way: Way, changed: Status, deleted: Status
) -> None:
    def assert_shut_out(who: Who, status: Status) -> None:
        # etcdctl does not store tokens, so each command logs in again.
        assert {way.get(who, b"/pw"), way.put(who, b"/pw")} == {status if who.token else BAD_LOGIN}
        assert way.try_login(who.name, who.password) == BAD_LOGIN

    root, user = as_root(way), new_user(way, (READWRITE, b"/pw", b""))
    assert way.put(user, b"/pw") == OK
    root("Auth.UserChangePassword", pb.AuthUserChangePasswordRequest(name=user.name, password="2"))
    assert_shut_out(user, changed)
    user = way.log_in(user.name, "2")
    assert way.put(user, b"/pw") == OK
    root("Auth.UserDelete", pb.AuthUserDeleteRequest(name=user.name))
    assert_shut_out(user, deleted)
    # A new user with the same name does not inherit the token.
    root("Auth.UserAdd", pb.AuthUserAddRequest(name=user.name, password="3"))
    root("Auth.UserGrantRole", pb.AuthUserGrantRoleRequest(user=user.name, role=user.name))
    assert_shut_out(user, changed)


@case(84, 85, etcdctl=NO_TOKEN)
@pytest.mark.parametrize("kind", ["jwt", "public key only"])
def test_which_web_tokens_are_believed(scene: Scene, way: Way, keys: Path) -> None:
    claims, later = partial(claims_of, scene, "al"), int(time.time()) + 3600
    text = jwt.encode(claims(), bytes(32), "HS256").rpartition(".")[0]
    by_public_key = hmac.digest((keys / "issuer.pem").read_bytes(), text.encode(), "sha256")
    bad = {
        "no signature": jwt.encode(claims(), "", "none"),
        "the public key as secret": f"{text}.{base64.urlsafe_b64encode(by_public_key).decode().rstrip('=')}",
        "another issuer": signed(claims(), keys, "other"),
        "no user": signed(claims(username=None), keys),
        "no revision": signed(claims(revision=None), keys),
        "a revision that is no number": signed(claims(revision=True), keys),
        "expired": signed(claims(exp=1), keys),
        "not valid yet": signed(claims(nbf=later), keys),
        "dots": "." * 1000,
    }
    actors = scene.node.actors()
    for what, token in bad.items():
        assert way.get(Who(token=token), b"foo") == BAD_TOKEN, what
    assert way.get(Who(token=signed(claims(aud="others", iat=later), keys)), b"foo") == OK
    assert scene.node.actors() == actors


@case(86)
@pytest.mark.parametrize(
    ("option", "named"),
    [
        ("jwt,sign-method=none,pub-key={0}/issuer.pem", "sign-method"),
        (_JWT + ",pub-key", "is missing a value"),
        (_KINDS["jwt"] + ",pub-key={0}/other.pem", "specified more than once"),
        (_KINDS["jwt"] + ",ttl=soon", "invalid auth options: ttl"),
        (_JWT, "missing key data"),
        (_JWT + ",pub-key={0}/absent.pem", "No such file"),
        (_JWT + ",pub-key={0}/other.pem,priv-key={0}/issuer-key.pem", "don't match"),
        (
            "jwt,sign-method=RS256,pub-key={0}/issuer.pem",
            "wrong type of key for the configured sign-method",
        ),
    ],
)
def test_a_member_does_not_start_with_bad_options(
    tmp_path: Path, keys: Path, option: str, named: str
) -> None:
    """This test is independent of the client type, because the member never starts listening."""
    (node,) = Cluster(tmp_path, size=1, extra=f'auth-token = "{option.format(keys)}"').nodes
    code, said = node.run_refused()
    assert code == 3, said
    assert "auth-token" in said
    assert named in said
