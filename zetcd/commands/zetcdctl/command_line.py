"""Dispatches zetcdctl commands and maps errors to exit codes."""

from __future__ import annotations

import sys
from contextlib import suppress
from importlib import import_module
from typing import Final

import click

from zetcd.commands.flag_parser import EmptyValue
from zetcd.commands.zetcdctl.cli import Cli, global_options
from zetcd.commands.zetcdctl.exits import CtlError, Exit
from zetcd.commands.zetcdctl.groups import CtlGroup
from zetcd.errors import AuthFailed, NotConnected, ZetcdError
lazy from zetcd.commands.zetcdctl.quick_grpc import SentWrite

#: Maps each command name to the module and attribute that implement it. Modules are imported on first use.
_COMMANDS: Final = {
    "alarm": "alarm:alarm",
    "auth": "auth:auth",
    "check": "check:check",
    "children": "browse:children",
    "compaction": "keys:compaction",
    "completion": "about:completion",
    "console": "console:console",
    "defrag": "defrag:defrag",
    "del": "keys:delete",
    "downgrade": "downgrade:downgrade",
    "du": "browse:du",
    "elect": "lock:elect",
    "endpoint": "endpoint:endpoint",
    "get": "keys:get",
    "help": "about:show_help",
    "history": "browse:history",
    "lease": "lease:lease",
    "limit": "limit:limit",
    "lock": "lock:lock",
    "make-mirror": "mirror:make_mirror",
    "member": "member:member",
    "move-leader": "member:move_leader",
    "options": "about:options",
    "overview": "browse:overview",
    "put": "keys:put",
    "role": "role:role",
    "snapshot": "snapshot:snapshot",
    "status": "status:status",
    "top": "top:top",
    "txn": "txn:txn",
    "user": "user:user",
    "version": "about:version",
    "watch": "watch:watch",
}


class LazyGroup(CtlGroup):
    """The top-level zetcdctl command group, which imports each command on demand."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(_COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Return the command with the given name, or None if it does not exist."""
        place = _COMMANDS.get(cmd_name)
        if place is None:
            return None
        module, attribute = place.split(":")
        found: click.Command = getattr(
            import_module(f"zetcd.commands.zetcdctl.{module}"), attribute
        )
        return found


@click.pass_context
def _start(context: click.Context) -> None:
    context.obj = context.obj or Cli()


root: Final = LazyGroup(
    "zetcdctl",
    callback=_start,
    params=list(global_options(with_environment=True)),
    help="A simple command line client for zetcd.",
    context_settings={"help_option_names": ["-h", "--help"]},
)


def run(
    arguments: list[str], spent_seconds: float = 0.0, sent_write: SentWrite | None = None
) -> int:
    """Run zetcdctl with the given arguments and return the exit code. The other two come from the fast path."""
    cli = Cli(spent_seconds=spent_seconds, sent_write=sent_write)
    try:
        result = root.main(arguments, prog_name="zetcdctl", standalone_mode=False, obj=cli)
    except CtlError as error:
        return _end(str(error), error.code)
    except (NotConnected, AuthFailed) as error:
        return _end(str(error), Exit.BAD_CONNECTION)
    except ZetcdError as error:
        return _end(str(error), Exit.ERROR)
    except click.exceptions.NoArgsIsHelpError as error:
        sys.stdout.write(f"{error.format_message()}\n")
        return Exit.SUCCESS
    except click.ClickException as error:
        code = Exit.BAD_ARGUMENTS if isinstance(error.__cause__, EmptyValue) else Exit.ERROR
        return _end(_format_usage_error(error), code)
    except KeyboardInterrupt, click.Abort:
        return Exit.INTERRUPTED
    except BrokenPipeError:
        return Exit.IO
    except OSError as error:
        return _end(str(error), Exit.IO)
    finally:
        cli.close()
    return result if isinstance(result, int) else Exit.SUCCESS


def _format_usage_error(error: click.ClickException) -> str:
    """Format a usage error to match etcdctl's wording."""
    if isinstance(error, click.NoSuchOption):
        name = error.option_name
        is_long = name.startswith("--")
        return (
            f"unknown flag: {name}"
            if is_long
            else f"unknown shorthand flag: {name[1:]!r} in {name}"
        )
    if isinstance(error, click.BadParameter) and isinstance(error.param, click.Option):
        flag = max(error.param.opts, key=len)
        return f'invalid argument for "{flag}" flag: {error.message}'
    return error.format_message()


def _end(message: str, code: int) -> int:
    # The error may be that stdout cannot be written.
    with suppress(OSError):
        sys.stdout.flush()
    sys.stderr.write(f"Error: {message}\n")
    return code
