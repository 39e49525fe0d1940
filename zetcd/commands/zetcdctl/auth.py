"""Commands for enabling and disabling authentication."""

from __future__ import annotations

from typing import Final

import click

from zetcd.commands.zetcdctl.cli import Cli, command, emit
from zetcd.commands.zetcdctl.exits import bad_arguments
from zetcd.commands.zetcdctl.groups import CtlGroup
from zetcd.errors import RootRoleNotExist
from zetcd.messages.auth import (
    AuthDisableRequest,
    AuthDisableResponse,
    AuthEnableRequest,
    AuthEnableResponse,
    AuthStatusRequest,
    AuthStatusResponse,
    RoleAddRequest,
    RoleAddResponse,
    UserGrantRoleRequest,
    UserGrantRoleResponse,
)

_ROOT: Final = "root"


@click.group("auth", cls=CtlGroup, short_help="Enable or disable authentication")
def auth() -> None:
    """Enable or disable authentication, or show its status."""


def _refuse_arguments(name: str, arguments: tuple[str, ...]) -> None:
    if arguments:
        raise bad_arguments(f"auth {name} command does not accept any arguments")


@command("enable", short_help="Enables authentication")
@click.argument("arguments", nargs=-1, metavar="")
@click.pass_obj
def enable(cli: Cli, arguments: tuple[str, ...]) -> None:
    """Enable authentication.

    The root user must already exist. It is granted the root role automatically if necessary.
    """
    cli.check()
    _refuse_arguments("enable", arguments)
    client = cli.client
    try:
        client.call(AuthEnableRequest(), AuthEnableResponse)
    except RootRoleNotExist:
        client.call(RoleAddRequest(_ROOT), RoleAddResponse)
        client.call(UserGrantRoleRequest(_ROOT, _ROOT), UserGrantRoleResponse)
        client.call(AuthEnableRequest(), AuthEnableResponse)
    emit(b"Authentication Enabled\n")


@command("disable", short_help="Disables authentication")
@click.argument("arguments", nargs=-1, metavar="")
@click.pass_obj
def disable(cli: Cli, arguments: tuple[str, ...]) -> None:
    """Disable authentication.

    Existing users and roles are preserved.
    """
    cli.check()
    _refuse_arguments("disable", arguments)
    cli.client.call(AuthDisableRequest(), AuthDisableResponse)
    emit(b"Authentication Disabled\n")


@command("status", short_help="Returns authentication status")
@click.argument("arguments", nargs=-1, metavar="")
@click.pass_obj
def status(cli: Cli, arguments: tuple[str, ...]) -> None:
    """Show whether authentication is enabled.

    The output also includes the auth revision, which counts changes to users and roles.
    """
    cli.check()
    _refuse_arguments("status", arguments)
    cli.show(cli.client.call(AuthStatusRequest(), AuthStatusResponse))


for each in (enable, disable, status):
    auth.add_command(each)
