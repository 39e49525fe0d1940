"""Commands for managing roles and their permissions."""

from __future__ import annotations

import click

from zetcd.client import FROM_KEY, prefix_end
from zetcd.commands.zetcdctl.cli import Cli, command, raw_bytes
from zetcd.commands.zetcdctl.exits import bad_arguments
from zetcd.commands.zetcdctl.groups import CtlGroup
from zetcd.commands.zetcdctl.printer import AuthChanged, RolePermissions
from zetcd.commands.zetcdctl.simple import range_text
from zetcd.messages.auth import (
    Permission,
    PermissionType,
    RoleAddRequest,
    RoleAddResponse,
    RoleDeleteRequest,
    RoleDeleteResponse,
    RoleGetRequest,
    RoleGetResponse,
    RoleGrantPermissionRequest,
    RoleGrantPermissionResponse,
    RoleListRequest,
    RoleListResponse,
    RoleRevokePermissionRequest,
    RoleRevokePermissionResponse,
)


@click.group("role", cls=CtlGroup, short_help="Role related commands")
def role() -> None:
    """Manage roles and their permissions to read and write keys."""


def _name(name: str, arguments: tuple[str, ...]) -> str:
    if len(arguments) != 1:
        raise bad_arguments(f"role {name} command requires role name as its argument")
    return arguments[0]


@command("add", short_help="Adds a new role")
@click.argument("arguments", nargs=-1, metavar="ROLE")
@click.pass_obj
def add(cli: Cli, arguments: tuple[str, ...]) -> None:
    """Create a role."""
    cli.check()
    name = _name("add", arguments)
    response = cli.client.call(RoleAddRequest(name), RoleAddResponse)
    cli.show(AuthChanged(f"Role {name} created".encode(), response.header))


@command("delete", short_help="Deletes a role")
@click.argument("arguments", nargs=-1, metavar="ROLE")
@click.pass_obj
def delete(cli: Cli, arguments: tuple[str, ...]) -> None:
    """Delete a role and revoke it from all users."""
    cli.check()
    name = _name("delete", arguments)
    response = cli.client.call(RoleDeleteRequest(name), RoleDeleteResponse)
    cli.show(AuthChanged(f"Role {name} deleted".encode(), response.header))


@command("get", short_help="Gets detailed information about a role")
@click.argument("arguments", nargs=-1, metavar="ROLE")
@click.pass_obj
def get(cli: Cli, arguments: tuple[str, ...]) -> None:
    """Show a role's read and write permissions."""
    cli.check()
    show_role(cli, _name("get", arguments))


def show_role(cli: Cli, name: str) -> None:
    """Fetch a role and print its permissions."""
    cli.show(RolePermissions(name, cli.client.call(RoleGetRequest(name), RoleGetResponse)))


@command("list", short_help="Lists all roles")
@click.argument("arguments", nargs=-1, metavar="")
@click.pass_obj
def list_roles(cli: Cli, arguments: tuple[str, ...]) -> None:
    """List the names of all roles."""
    cli.check()
    if arguments:
        raise bad_arguments("role list command requires no arguments")
    cli.show(cli.client.call(RoleListRequest(), RoleListResponse))


# --- permissions ------------------------------------------------------------------------------------


@command("grant-permission", short_help="Grants a role access to a key or range")
@click.argument("arguments", nargs=-1, type=raw_bytes, metavar="ROLE TYPE KEY [ENDKEY]")
@click.option("--prefix", is_flag=True, help="grant access to all keys with the given prefix")
@click.option(
    "--from-key",
    is_flag=True,
    help="grant access to all keys greater than or equal to the given key",
)
@click.pass_obj
def grant(cli: Cli, arguments: tuple[bytes, ...], *, prefix: bool, from_key: bool) -> None:
    """Grant a role access to a key or a range of keys.

    TYPE is read, write or readwrite.
    """
    cli.check()
    if len(arguments) < 3:
        raise bad_arguments(
            "role grant command requires role name, permission type, and key [endkey] as its argument"
        )
    name, kind = _text(arguments[0]), _text(arguments[1])
    types = {each.name: each for each in PermissionType}
    if kind.upper() not in types:
        raise bad_arguments(f"invalid permission type: {kind}")
    key, end = _range(arguments[2:], is_prefix=prefix, is_from_key=from_key)
    permission = Permission(types[kind.upper()], key, end)
    request = RoleGrantPermissionRequest(name, permission)
    response = cli.client.call(request, RoleGrantPermissionResponse)
    cli.show(AuthChanged(f"Role {name} updated".encode(), response.header))


@command("revoke-permission", short_help="Revokes a role's access to a key or range")
@click.argument("arguments", nargs=-1, type=raw_bytes, metavar="ROLE KEY [ENDKEY]")
@click.option("--prefix", is_flag=True, help="revoke the permission for the given prefix")
@click.option(
    "--from-key",
    is_flag=True,
    help="revoke the permission for all keys greater than or equal to the given key",
)
@click.pass_obj
def revoke(cli: Cli, arguments: tuple[bytes, ...], *, prefix: bool, from_key: bool) -> None:
    """Revoke a permission from a role.

    Specify the key or range exactly as it was granted.
    """
    cli.check()
    if len(arguments) < 2:
        raise bad_arguments(
            "role revoke-permission command requires role name and key [endkey] as its argument"
        )
    name = _text(arguments[0])
    key, end = _range(arguments[1:], is_prefix=prefix, is_from_key=from_key)
    request = RoleRevokePermissionRequest(name, key, end)
    response = cli.client.call(request, RoleRevokePermissionResponse)
    typed = arguments[1]
    what = b"range " + range_text(typed, end) if end else b"key " + typed
    done = b"Permission of %s is revoked from role %s" % (what, arguments[0])
    cli.show(AuthChanged(done, response.header))


def _text(argument: bytes) -> str:
    return argument.decode("utf-8", "surrogateescape")


def _range(
    arguments: tuple[bytes, ...], *, is_prefix: bool, is_from_key: bool
) -> tuple[bytes, bytes]:
    """Return the key and range_end for a permission. An empty key refers to the start of the key space."""
    key = arguments[0]
    if is_prefix and is_from_key and (not key or len(arguments) == 1):
        raise bad_arguments("--from-key and --prefix flags are mutually exclusive")
    if not key:
        return b"\0", FROM_KEY if is_prefix or is_from_key else b""
    if len(arguments) == 1:
        end = prefix_end(key) if is_prefix else b""
        return key, FROM_KEY if is_from_key else end
    if is_prefix or is_from_key:
        flag = "--prefix" if is_prefix else "--from-key"
        raise bad_arguments(f"unexpected endkey argument with {flag} flag")
    return key, arguments[1]


for each in (add, delete, get, list_roles, grant, revoke):
    role.add_command(each)
