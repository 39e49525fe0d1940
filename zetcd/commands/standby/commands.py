"""The ``zetcd standby`` command group."""

from __future__ import annotations

import click

from zetcd.commands.standby.preparing import prepare_command
from zetcd.commands.standby.running import run_command
from zetcd.commands.standby.taking_over import cutover_command, promote_command


@click.group(
    name="standby", commands=[prepare_command, run_command, cutover_command, promote_command]
)
def standby_group() -> None:
    """Replicate an etcd or zetcd cluster and take over from it.

    Run these commands on a member's host, either as root or as the user that runs the member.
    """
