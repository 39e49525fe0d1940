"""Commands for managing users."""

from __future__ import annotations

import click

from zetcd.commands.zetcdctl.cli import Cli, command, emit
from zetcd.commands.zetcdctl.exits import CtlError, bad_arguments
from zetcd.commands.zetcdctl.groups import CtlGroup
from zetcd.commands.zetcdctl.password import read_new_password
from zetcd.commands.zetcdctl.printer import AuthChanged, UserRoles
from zetcd.commands.zetcdctl.role import show_role
from zetcd.errors import AuthFailed, ZetcdError
from zetcd.messages.auth import (
    UserAddRequest,
    UserAddResponse,
    UserChangePasswordRequest,
    UserChangePasswordResponse,
    UserDeleteRequest,
    UserDeleteResponse,
    UserGetRequest,
    UserGetResponse,
    UserGrantRoleRequest,
    UserGrantRoleResponse,
    UserListRequest,
    UserListResponse,
    UserRevokeRoleRequest,
    UserRevokeRoleResponse,
)


@click.group("user", cls=CtlGroup, short_help="User related commands")
def user() -> None:
    """Manage users and their roles."""


def _name(name: str, arguments: tuple[str, ...]) -> str:
    if len(arguments) != 1:
        raise bad_arguments(f"user {name} command requires user name as its argument")
    return arguments[0]


@command("add", short_help="Adds a new user")
@click.argument("arguments", nargs=-1, metavar="USER[:PASSWORD]")
@click.option(
    "--interactive/--no-interactive",
    default=True,
    help="prompt for the password and a confirmation; if false, read the password from stdin",
)
@click.option("--new-user-password", default="", help="password for the new user")
@click.option(
    "--no-password",
    is_flag=True,
    help="create a user without a password (certificate authentication only)",
)
@click.pass_obj
def add(
    cli: Cli,
    arguments: tuple[str, ...],
    *,
    interactive: bool,
    new_user_password: str,
    no_password: bool,
) -> None:
    """Create a user."""
    cli.check()
    cli.sends_password = not no_password
    name, password = _name("add", arguments), new_user_password
    if no_password:
        password = ""
    elif not password:
        name, separator, password = name.partition(":")
        if separator and not name:
            raise bad_arguments("empty user name is not allowed")
        if not separator:
            password = read_new_password(name, is_interactive=interactive)
        elif not password:
            raise bad_arguments("empty password: write one after the colon, or use --no-password")
    request = UserAddRequest(name, password, no_password)
    response = cli.client.call(request, UserAddResponse)
    cli.show(AuthChanged(f"User {name} created".encode(), response.header))


@command("delete", short_help="Deletes a user")
@click.argument("arguments", nargs=-1, metavar="USER")
@click.pass_obj
def delete(cli: Cli, arguments: tuple[str, ...]) -> None:
    """Delete a user."""
    cli.check()
    name = _name("delete", arguments)
    response = cli.client.call(UserDeleteRequest(name), UserDeleteResponse)
    cli.show(AuthChanged(f"User {name} deleted".encode(), response.header))


@command("get", short_help="Gets detailed information about a user")
@click.argument("arguments", nargs=-1, metavar="USER")
@click.option(
    "--detail", is_flag=True, help="show the permissions of each role granted to the user"
)
@click.pass_obj
def get(cli: Cli, arguments: tuple[str, ...], *, detail: bool) -> None:
    """Show the roles granted to a user."""
    cli.check()
    name = _name("get", arguments)
    response = cli.client.call(UserGetRequest(name), UserGetResponse)
    if not detail:
        cli.show(UserRoles(name, response))
        return
    emit(f"User: {name}\n".encode())
    for each in response.roles:
        emit(b"\n")
        show_role(cli, each)


@command("list", short_help="Lists all users")
@click.argument("arguments", nargs=-1, metavar="")
@click.pass_obj
def list_users(cli: Cli, arguments: tuple[str, ...]) -> None:
    """List the names of all users."""
    cli.check()
    if arguments:
        raise bad_arguments("user list command requires no arguments")
    cli.show(cli.client.call(UserListRequest(), UserListResponse))


@command("passwd", short_help="Changes a user's password")
@click.argument("arguments", nargs=-1, metavar="USER")
@click.option(
    "--interactive/--no-interactive",
    default=True,
    help="prompt for the password and a confirmation; if false, read the password from stdin",
)
@click.pass_obj
def passwd(cli: Cli, arguments: tuple[str, ...], *, interactive: bool) -> None:
    """Change a user's password."""
    cli.sends_password = True
    cli.check()
    name = _name("passwd", arguments)
    password = read_new_password(name, is_interactive=interactive)
    request = UserChangePasswordRequest(name, password)
    response = cli.client.call(request, UserChangePasswordResponse)
    cli.show(AuthChanged(b"Password updated", response.header))
    if _is_rejected(cli, name, password):
        raise CtlError(
            f"{name} cannot log in with this password. A user that was created without a password can only "
            "use a certificate. Create another user, for example with zetcd grant NAME --admin."
        )


def _is_rejected(cli: Cli, name: str, password: str) -> bool:
    """Return whether a login fails. As in etcd, a password change succeeds even if the user cannot have a password."""
    try:
        with cli.connect(cli.anonymous_options()) as client:
            client.authenticate(name, password)
    except ZetcdError as error:
        return isinstance(error, AuthFailed)
    return False


@command("grant-role", short_help="Grants a role to a user")
@click.argument("arguments", nargs=-1, metavar="USER ROLE")
@click.pass_obj
def grant_role(cli: Cli, arguments: tuple[str, ...]) -> None:
    """Grant a role to a user."""
    cli.check()
    if len(arguments) != 2:
        raise bad_arguments("user grant command requires user name and role name as its argument")
    name, role = arguments
    response = cli.client.call(UserGrantRoleRequest(name, role), UserGrantRoleResponse)
    cli.show(AuthChanged(f"Role {role} is granted to user {name}".encode(), response.header))


@command("revoke-role", short_help="Revokes a role from a user")
@click.argument("arguments", nargs=-1, metavar="USER ROLE")
@click.pass_obj
def revoke_role(cli: Cli, arguments: tuple[str, ...]) -> None:
    """Revoke a role from a user."""
    cli.check()
    if len(arguments) != 2:
        raise bad_arguments("user revoke-role requires user name and role name as its argument")
    name, role = arguments
    response = cli.client.call(UserRevokeRoleRequest(name, role), UserRevokeRoleResponse)
    cli.show(AuthChanged(f"Role {role} is revoked from user {name}".encode(), response.header))


for each_command in (add, delete, get, list_users, passwd, grant_role, revoke_role):
    user.add_command(each_command)
