"""A fast path for ``get KEY``, and for ``endpoint health`` over the etcd API.

Scripts and probes repeat these commands, and importing click, pyzmq and msgspec takes longer than the rest of the
command, so this path avoids them. It handles only the success case. If it encounters an unsupported flag, an error, an
alarm or a slow member, it prints nothing and falls back to the regular client. This is safe because reads can be
retried.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
lazy from typing import Final

from zetcd.commands.output import emit
from zetcd.commands.zetcdctl.exits import Exit
from zetcd.commands.zetcdctl.quick_arguments import QuickCommand
lazy from zetcd.commands.zetcdctl.quick_grpc import QuickClient
lazy from zetcd.commands.zetcdctl.quick_native import read

#: The timeout for each step of the native protocol. If the member takes longer, the command falls back to the full
#: client, which supports failover.
TIMEOUT_SECONDS: Final = 0.5
#: The timeout for all steps with all etcd API endpoints together. It is the most that a fallback can waste.
GRPC_SECONDS: Final = 0.1


def quick_get(arguments: Sequence[str], environment: Mapping[str, str]) -> int | None:
    """Run a simple command and return its exit code, or None if the full client is needed."""
    try:
        lines = _lines(QuickCommand(arguments, environment))
    except OSError, ValueError, IndexError, RecursionError:
        return None
    except KeyboardInterrupt:
        return Exit.INTERRUPTED
    try:
        emit(b"".join(each + b"\n" for each in lines))
    except OSError as error:
        if not isinstance(error, BrokenPipeError):
            sys.stderr.write(f"Error: {error}\n")
        return Exit.IO
    return Exit.SUCCESS


def _lines(command: QuickCommand) -> list[bytes]:
    """Return the lines to print. Only the module for the command's protocol is imported."""
    if command.scheme == "tcp":
        pair = read(*command.addresses[0], command.key, TIMEOUT_SECONDS)
    else:
        client = QuickClient(command, GRPC_SECONDS)
        if command.is_health:
            return [client.health(*address, name) for name, address in command.names.items()]
        pair = client.read(*command.addresses[0], command.key)
    return pair[1:] if command.is_value_only else pair
