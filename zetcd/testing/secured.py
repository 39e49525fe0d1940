"""Configures a test cluster's members as ``zetcd init`` does, so that ``zetcd grant`` works on them."""

from __future__ import annotations

import contextlib
import io
import time
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from zetcd.commands.local import LocalNode
from zetcd.commands.temporary_nodes import reserve_address
from zetcd.config import config_from_table
from zetcd.setup.credentials import write_credentials
from zetcd.setup.host import FileMode, Host
from zetcd.setup.member_config import MemberAddress, config_text, settings_of
from zetcd.setup.secret import ArchiveAccess, new_secret

_HOST: Final = "127.0.0.1"
#: A member listens on this many consecutive ports.
_PORTS: Final = 4
#: How often to look for such ports before giving up.
_ATTEMPTS: Final = 100


def configure_secured(size: int, directory: Path, stack: contextlib.ExitStack) -> list[LocalNode]:
    """Write the configuration, certificates and keys of each member."""
    places = [MemberAddress(f"node{each}", _HOST, _reserve_ports(stack)) for each in range(size)]
    founding = {
        "initial-cluster": ",".join(f"{e.name}=https://{_HOST}:{e.port + 1}" for e in places),
        "initial-cluster-token": directory.name,
        "log-format": "console",
        "raft": {"founding-wait": 0.0},
    }
    urls = tuple(f"https://{_HOST}:{each.port}" for each in places)
    secret = replace(new_secret(ArchiveAccess("", ""), time.time()), endpoints=urls)
    nodes = []
    for place in places:
        host = Host.of(directory / place.name)
        settings = settings_of(host, place, _HOST, ()) | founding
        config = config_from_table(settings)
        # Setup lists the files that it writes, but the keeper's output carries its replies.
        with contextlib.redirect_stdout(io.StringIO()), host.locked():
            host.write(host.config_file, config_text(settings), FileMode.MEMBER)
            write_credentials(host, secret, config, time.time())
            replace(secret, cluster_id=config.cluster_id()).save(host)
        nodes.append(LocalNode(config, host.config_file))
    return nodes


def _reserve_ports(stack: contextlib.ExitStack) -> int:
    """Reserve consecutive ports, and return the first."""
    for _ in range(_ATTEMPTS):
        with contextlib.suppress(OSError, OverflowError), contextlib.ExitStack() as attempt:
            first = int(reserve_address(attempt).rpartition(":")[2])
            for port in range(first + 1, first + _PORTS):
                reserve_address(attempt, port)
            stack.push(attempt.pop_all())
            return first
    raise OSError(f"cannot reserve {_PORTS} consecutive ports on {_HOST}")
