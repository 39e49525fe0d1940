"""A fast path for ``get KEY``, and over the etcd API for ``endpoint health`` and the everyday ``put`` and ``del``.

Scripts and probes repeat these commands, and importing click, pyzmq and msgspec takes longer than the rest of the
command, so this path avoids them. It handles only the success case. If it encounters an unsupported flag, an error, an
alarm or a slow member, it prints nothing and leaves the command to the regular client.

That client repeats a read from the start. A write that has been sent must not be repeated, so the client gets its
connection instead (see `sent_write`). Native writes always take the regular client, because they need its fence.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
lazy from typing import Final

from zetcd.commands.output import emit
from zetcd.commands.zetcdctl.exits import CtlError, Exit
from zetcd.commands.zetcdctl.quick_arguments import QuickCommand
lazy from zetcd.commands.zetcdctl.quick_grpc import QuickClient, SentWrite
lazy from zetcd.commands.zetcdctl.quick_native import read

#: The timeout for each step of the native protocol. If the member takes longer, the command falls back to the full
#: client, which supports failover. That client also takes over a write that has no response after this time.
TIMEOUT_SECONDS: Final = 0.5
#: The timeout for all other steps with all etcd API endpoints together. It is the most that a fallback can waste.
GRPC_SECONDS: Final = 0.1


def run_quickly(arguments: Sequence[str], environment: Mapping[str, str]) -> int | SentWrite | None:
    """Run a simple command and return its exit code.

    If the full client is needed, return the write that it must finish, or None if no write was sent.
    """
    try:
        command = QuickCommand(arguments, environment)
        lines = _lines(command)
    except OSError, ValueError, IndexError, RecursionError, CtlError:
        return None
    except KeyboardInterrupt:
        return Exit.INTERRUPTED
    if not isinstance(lines, list):
        return lines
    try:
        emit(b"".join(each + b"\n" for each in lines))
    except BrokenPipeError:
        return Exit.ERROR if command.is_write else Exit.IO
    except OSError as error:
        sys.stderr.write(f"Error: {error}\n")
        return Exit.IO
    return Exit.SUCCESS


def _lines(command: QuickCommand) -> list[bytes] | SentWrite:
    """Return the lines to print. Only the module for the command's protocol is imported."""
    if command.scheme == "tcp":
        pair = read(*command.addresses[0], command.key, TIMEOUT_SECONDS)
    else:
        client = QuickClient(command, GRPC_SECONDS)
        if command.is_write:
            return client.write(command, TIMEOUT_SECONDS)
        if command.name == "endpoint":
            return [client.health(*address, name) for name, address in command.names.items()]
        pair = client.read(*command.addresses[0], command.key)
    return pair[1:] if command.is_value_only else pair
