"""Sets up members with the users, roles, keys and leases from `auth_cases`, plus four client types."""

from __future__ import annotations

import inspect
import itertools
import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from google.protobuf.message import Message

from bench.peers.build import BuildUnavailable, build_program
from tests.certificates import Authority
from tests.integration.cluster import Cluster, Node, wait_until
from tests.integration.etcd_api.auth_cases import (
    EMPTY,
    FOREIGN,
    KEYS,
    NO_LEASE,
    NOBODY,
    OK,
    OWN,
    ROLES,
    ROOT,
    STRANGER,
    USERS,
    WITHOUT_PASSWORD,
    Range,
    grant,
)
from tests.integration.etcd_api.auth_etcdctl import Etcdctl
from tests.integration.etcd_api.auth_ways import Grpc, Json, Native, Ports, Refused, Way, Who
from tests.ports import free_ports
from zetcd.gateway.etcd.proto import auth_pb2
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

#: A function that makes a call that must succeed and returns the response.
Admin = Callable[[str, Message], Any]

WAYS: tuple[type[Way], ...] = (Grpc, Json, Native, Etcdctl)
#: Building etcdctl for the first time takes minutes.
MARKS = [pytest.mark.integration, pytest.mark.timeout(2400)]
_NUMBERS = itertools.count()


def case[T: Callable[..., None]](*numbers: int, **left_out: str) -> Callable[[T], T]:
    """Tag a test with its case numbers, and run it once per client type if it uses the ``way`` fixture.

    ``left_out`` specifies the client types that do not support these cases, with a reason for each.
    """

    def decorate(test: T) -> T:
        vars(test).update(cases=numbers, left_out=left_out)
        if "way" not in inspect.signature(test).parameters:
            return test
        kinds = [kind for kind in WAYS if kind.__name__.lower() not in left_out]
        return pytest.mark.parametrize("way", kinds, indirect=True)(test)

    return decorate


def rounds(short: int, whole: int) -> range:
    """Return the rounds to run in a race test. Set ``ZETCD_ALL_ROUNDS=1`` to run all of them."""
    return range(whole if os.environ.get("ZETCD_ALL_ROUNDS") else short)


def new_name() -> str:
    return f"new{next(_NUMBERS)}"


def set_up(admin: Admin) -> None:
    """Create the keys, leases, roles and users, and enable authentication. Each password is the user name."""
    renew_keys(admin)
    for role, ranges in ROLES.items():
        admin("Auth.RoleAdd", pb.AuthRoleAddRequest(name=role))
        for each in ranges:
            admin("Auth.RoleGrantPermission", grant(role, *each))
    for user, roles in (USERS | {WITHOUT_PASSWORD: ("ra",)}).items():
        options = auth_pb2.UserAddOptions(no_password=user == WITHOUT_PASSWORD)
        admin("Auth.UserAdd", pb.AuthUserAddRequest(name=user, password=user, options=options))
        for role in roles:
            admin("Auth.UserGrantRole", pb.AuthUserGrantRoleRequest(user=user, role=role))
    admin("Auth.AuthEnable", pb.AuthEnableRequest())


def renew_keys(admin: Admin) -> None:
    """Create the keys and leases that the test cases expect, and revoke all other leases."""
    leases = {each.ID for each in admin("Lease.LeaseLeases", pb.LeaseLeasesRequest()).leases}
    for lease in leases - {FOREIGN, OWN, EMPTY}:
        try:
            admin("Lease.LeaseRevoke", pb.LeaseRevokeRequest(ID=lease))
        except Refused as refused:
            # The lease may have expired since it was listed.
            if refused.status != NO_LEASE:
                raise
    for lease in {FOREIGN, OWN, EMPTY} - leases:
        admin("Lease.LeaseGrant", pb.LeaseGrantRequest(TTL=100_000, ID=lease))
    lease_of = {b"bar": FOREIGN, b"foo": OWN}
    puts = [pb.PutRequest(key=key, value=b"1", lease=lease_of.get(key, 0)) for key in KEYS]
    admin("KV.Txn", pb.TxnRequest(success=[pb.RequestOp(request_put=put) for put in puts]))


def caller(way: Way, user: str) -> Who:
    """Return the credentials for a user that appears in the test cases."""
    if user in (NOBODY, STRANGER):
        return Who(token="x.1" if user else "")
    return Who(user, user) if isinstance(way, Etcdctl) else way.log_in(user)


def without_login(way: Way, user: str, token: str) -> Who:
    """Return credentials without a password. etcdctl does not accept a token, so it uses a certificate."""
    return Who(certificate=user) if isinstance(way, Etcdctl) else Who(token=token)


class Scene:
    """A cluster in which each member has a plaintext port and a TLS port that requires client certificates."""

    def __init__(self, directory: Path, size: int = 1, extra: str = "", cost: int = 4) -> None:
        self.authority = Authority(directory / "keys")
        server = self.authority.issue("server", addresses=("127.0.0.1",))
        for name in (ROOT, "al"):
            self.authority.issue(name)
        settings = f"""bcrypt-cost = {cost}
{extra}
[client-transport-security]
cert-file = "{server.certificate}"
key-file = "{server.key}"
trusted-ca-file = "{self.authority.file}"
client-cert-auth = true
"""
        self.cluster = Cluster(directory, size, settings)
        #: The member to call unless a test specifies another one.
        self.node = self.cluster.nodes[0]
        self._tls_ports = dict(zip(self.cluster.nodes, free_ports(size), strict=True))
        for node, port in self._tls_ports.items():
            plain = f'"http://127.0.0.1:{node.client_port}"'
            both = f'{plain}, "https://127.0.0.1:{port}"'
            node.config_path.write_text(node.config_path.read_text().replace(plain, both))

    @contextmanager
    def running(self, *, has_users: bool = False) -> Iterator[Scene]:
        """Start the members, and create the users unless they already exist."""
        with ExitStack() as stack:
            # Only register the cluster's cleanup. Entering its context would wait for a read that is not allowed
            # without a user or a key.
            stack.push(self.cluster)
            for node in self.cluster.nodes:
                node.start()
            for node in self.cluster.nodes:
                self.wait_serving(node)
            if not has_users:
                set_up(self.admin)
            yield self

    def wait_serving(self, node: Node) -> None:
        def is_serving() -> bool:
            node.assert_running()
            return self.way(Grpc, node).get(Who(certificate=ROOT), b"foo") == OK

        wait_until(is_serving, f"{node.name} serves")

    def ports(self, node: Node) -> Ports:
        return Ports(node.client_port, self._tls_ports.get(node, 0), node.native_port)

    def way[W: Way](self, kind: type[W], node: Node | None = None) -> W:
        return kind(self.ports(node or self.node), self.authority.directory)

    def ways(self, node: Node | None = None) -> list[Way]:
        """Return one client of each available type, so that they can all share a single wait or restart."""
        try:
            build_program("etcdctl")
        except BuildUnavailable:
            return [self.way(kind, node) for kind in WAYS if kind is not Etcdctl]
        return [self.way(kind, node) for kind in WAYS]

    def admin(self, method: str, request: Message, node: Node | None = None) -> Any:
        """Make a call as root, using a certificate so that it works even if a test invalidates tokens."""
        return self.way(Grpc, node).call(Who(certificate=ROOT), method, request)

    def write(self, key: bytes) -> int:
        """Write a key and return the revision."""
        return int(self.admin("KV.Put", pb.PutRequest(key=key)).header.revision)

    def status(self, node: Node) -> Any:
        return self.admin("Maintenance.Status", pb.StatusRequest(), node)

    def leader_first(self) -> list[Node]:
        def follows(node: Node) -> bool:
            status = self.status(node)
            return bool(status.leader != status.header.member_id)

        return sorted(self._tls_ports, key=follows)


def new_user(way: Way, *ranges: Range) -> Who:
    """Create a user and a role with the same name, and log in as that user."""
    root, name = caller(way, ROOT), new_name()
    way.call(root, "Auth.RoleAdd", pb.AuthRoleAddRequest(name=name))
    for each in ranges:
        way.call(root, "Auth.RoleGrantPermission", grant(name, *each))
    way.call(root, "Auth.UserAdd", pb.AuthUserAddRequest(name=name, password=name))
    way.call(root, "Auth.UserGrantRole", pb.AuthUserGrantRoleRequest(user=name, role=name))
    return caller(way, name)


def as_root(way: Way) -> Admin:
    return partial(way.call, caller(way, ROOT))


def auth_revision(admin: Admin) -> int:
    revision: int = admin("Auth.AuthStatus", pb.AuthStatusRequest()).authRevision
    assert revision
    return revision


def revoke(role: str, key: bytes) -> pb.AuthRoleRevokePermissionRequest:
    return pb.AuthRoleRevokePermissionRequest(role=role, key=key)
