"""The ``zetcd standby run`` command."""

from __future__ import annotations

import os
import sys

import click

from zetcd.commands.standby.options import with_source
from zetcd.errors import ExitCode
lazy from zetcd.config import Config
lazy from zetcd.standby.run import Replicator
lazy from zetcd.standby.source import SourceOptions
lazy from zetcd.telemetry import log as telemetry


@click.command("run")
@with_source
def run_command(config: Config, source: SourceOptions) -> None:
    """Replicate changes from the source cluster to a standby.

    Run this command alongside every member. Start it before you take the snapshot of the source cluster. The command
    buffers up to 1 GiB of changes until the member has been restored from that snapshot. If the member's cluster is
    currently the primary, replication does not start until that cluster becomes a standby. The command runs until it
    receives SIGTERM or SIGINT.
    """
    telemetry.configure_process(
        level=config.log_level, log_format=config.log_format, node=config.name, actor="replicator"
    )
    config_file = click.get_current_context().params["config_file"]
    if not Replicator(config, config_file, source).run(os.environ.get("NOTIFY_SOCKET", "")):
        sys.exit(ExitCode.FAILED)
