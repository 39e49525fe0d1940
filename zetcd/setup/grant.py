"""Implements ``zetcd grant``, which gives an application or a person access to key prefixes or to the whole cluster.

The command creates a user, a role of the same name, and a directory containing the credentials.

gRPC clients log in with a certificate. Native clients, JSON clients and the console log in with a password. Both
methods identify a user in the store, so granting or revoking access does not change any files on the members.

The JSON API rejects certificates that name a user, but the members require a certificate on every TLS connection. JSON
clients therefore get a second certificate, which has no common name and grants no permissions.
"""

from __future__ import annotations

import json
import secrets
import shlex
import time
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

from zetcd.client import Client
from zetcd.client.directory import native_url
from zetcd.client.requests import prefix_end
from zetcd.common.keys import authority
from zetcd.common.presence import exists, matching
from zetcd.core.auth.grants import ROOT
from zetcd.errors import ExitCode
from zetcd.messages.auth import Permission, PermissionType
from zetcd.messages.cluster import Member
from zetcd.setup import admin
from zetcd.setup.credentials import client_variables, environment_text, key_to_certify
from zetcd.setup.host import FileMode, Host
from zetcd.setup.member_config import check_name
from zetcd.setup.report import SetupError, print_line
from zetcd.setup.rotate import require_new_ca_trusted
from zetcd.setup.secret import DAY_SECONDS, ClusterSecret, Stage, own_secret

#: The file that records which application owns the credentials in a directory.
_OWNER_FILE = "owner"


class Grant(NamedTuple):
    """Describes the access to grant to an application."""

    name: str
    #: The key prefixes. An administrator has none.
    prefixes: tuple[bytes, ...]
    is_read_only: bool
    days: int
    directory: Path

    @property
    def permissions(self) -> list[Permission]:
        """The permissions to grant to the application's role."""
        kind = PermissionType.READ if self.is_read_only else PermissionType.READWRITE
        return [Permission(kind, each, prefix_end(each)) for each in self.prefixes]


def grant(host: Host, order: Grant) -> None:
    """Grant an application access, or renew its certificate."""
    check_name("NAME", order.name)
    if b"" in order.prefixes:
        raise SetupError(
            "--prefix must not be empty; specify a key prefix such as /shop/", ExitCode.USAGE
        )
    secret, output = own_secret(host), Host(order.directory, is_system=False)
    with admin.connect_as_root(secret) as client, output.locked():
        members = client.member_list().members
        if secret.stage is Stage.BEGIN:
            require_new_ca_trusted(secret, members)
        has_user = order.name in client.user_list().users
        has_role = order.name in client.role_list().roles
        _check_name_is_free(client, order, has_user=has_user, has_role=has_role)
        _claim(output, f"{order.name} at {secret.label}\n")
        # Create the user before the role, so that a role without a matching user indicates revoked access rather than
        # an interrupted run.
        if not has_user:
            client.user_add(order.name, _new_password(output))
        if not has_role:
            client.role_add(order.name)
        client.user_grant_role(order.name, order.name)
        for wanted in order.permissions:
            client.role_grant_permission(order.name, wanted.type, wanted.key, wanted.range_end)
        if not order.prefixes:
            client.user_grant_role(order.name, ROOT)
        expires = _write_files(output, secret, order, members)
    _print_summary(order, members, expires)


def _check_name_is_free(client: Client, order: Grant, *, has_user: bool, has_role: bool) -> None:
    """Reject a name that is already in use, unless this command created it with the same permissions."""
    name = order.name
    if has_role and not has_user:
        raise SetupError(
            f"role {name} exists, but there is no user with that name, so the user's access may have been "
            "revoked. Recreating the user would make the old certificates valid again; choose a different name"
        )
    if not has_user:
        return
    permissions = client.role_get(name).permissions if has_role else ()
    is_admin = ROOT in client.user_get(name).roles
    wanted = order.permissions
    is_same = all(each in permissions for each in wanted) if wanted else is_admin and has_role
    is_partial = not is_admin and all(each in wanted for each in permissions)
    is_unfinished = is_partial and exists(order.directory / _OWNER_FILE)
    if name == ROOT or not (is_same or is_unfinished):
        raise SetupError(
            f"the name {name} is already in use with different permissions; choose another name, or change the "
            "permissions with zetcdctl role grant-permission"
        )


def _claim(output: Host, owner: str) -> None:
    file = output.directory / _OWNER_FILE
    is_own = exists(file) and file.read_bytes() == owner.encode()
    if not is_own and matching(output.directory, "[!.]*"):
        raise SetupError(
            f"{output.directory} already contains other files; specify a new directory with --out"
        )
    output.write(file, owner, FileMode.ADMINISTRATOR)


def _new_password(output: Host) -> str:
    password = secrets.token_hex(24)
    output.write(output.directory / "password", password, FileMode.ADMINISTRATOR)
    return password


def _write_files(
    output: Host, secret: ClusterSecret, order: Grant, members: Sequence[Member]
) -> float:
    """Write the credential files and return the certificate's expiry time."""
    issuer, now = secret.newest.clients.pair(), time.time()
    expires = min(now + order.days * DAY_SECONDS, authority.expiry(issuer.certificate))
    for name, user in (("client.crt", order.name), ("anonymous.crt", "")):
        path = output.directory / name
        key = key_to_certify(path, issuer)
        issued = authority.issue(issuer, authority.Subject(user), key, now, expires)
        certificate = authority.certificate_pem(issued.certificate)
        output.write_pair(path, certificate, authority.key_pem(key), FileMode.EVERYBODY)
    variables = client_variables(admin.client_urls(members), Path(), "client")
    for name, content in {
        "ca.crt": admin.client_authorities(secret.generations),
        "members.pub": "".join(each.native_public for each in secret.generations),
        "client.env": environment_text(variables),
    }.items():
        output.write(output.directory / name, content, FileMode.EVERYBODY)
    return expires


def _how_to_add_password(order: Grant) -> str:
    """The cluster stores only a hash, and a new password would lock out the running application."""
    file = shlex.quote(str(order.directory / "password"))
    return (
        "This directory has no password, because only a user's first grant writes it. Copy it from that directory:\n"
        f"  cp FIRST_DIRECTORY/password {file}\n"
        "If it is lost, set a new one, which locks out clients that use the old one, and save it in that file:\n"
        f"  zetcdctl user passwd {order.name}"
    )


def _print_summary(order: Grant, members: Sequence[Member], expires: float) -> None:
    verb = "read" if order.is_read_only else "read and write"
    prefixes = " or ".join(repr(each.decode(errors="replace")) for each in order.prefixes)
    access = f"{verb} keys with the prefix {prefixes}" if prefixes else "administer the cluster"
    has_password = exists(order.directory / "password")
    calls = (
        "One call does both"
        if has_password
        else "Once you have added it (see below), one call does both"
    )
    password = (
        "Use the password stored in the file 'password'. It does not expire."
        if has_password
        else _how_to_add_password(order)
    )
    urls, path = admin.client_urls(members), json.dumps(str(order.directory), ensure_ascii=False)
    print_line(
        f"\nUser {order.name} can now {access}. The credentials are in {order.directory}.\n"
        f"  etcd clients: {','.join(urls)}\n"
        "    use ca.crt, client.crt and client.key\n"
        "  JSON clients, such as Patroni: the same URLs\n"
        "    use ca.crt, anonymous.crt and anonymous.key, and log in with the password\n"
        f"  native clients: {','.join(map(native_url, urls))}\n"
        f"    use members.pub, and log in with the password. {calls}:\n"
        f"    Python: Client.from_directory({path})\n"
        f"    Go: zetcd.FromDirectory({path}, zetcd.Config{{}})\n"
        f"    TypeScript: Client.fromDirectory({path})\n"
        "  the console: run zetcdctl console, and sign in with the password\n"
        f"{password}\n"
        f"The certificates expire on {datetime.fromtimestamp(expires, UTC):%Y-%m-%d}; "
        "run this command again to renew them.\n"
        f"To revoke the access, run: zetcdctl user delete {order.name}"
    )
