"""The ``zetcd standby prepare`` command."""

from __future__ import annotations

import os
from pathlib import Path

import click

from zetcd.commands.backup.options import print_note
from zetcd.commands.setup import DIR_OPTION, on_host
from zetcd.commands.standby.options import (
    endpoints_of,
    merge_credentials,
    source_of,
    with_credentials,
)
lazy from zetcd.commands.standby.etcd_process import find_etcd
lazy from zetcd.setup.standby.prepare import Preparation, PrepareOptions
lazy from zetcd.setup.standby.region import prepare_replicator
lazy from zetcd.standby import variables


@click.command("prepare")
@click.option(
    "--from",
    "urls",
    metavar="URLS",
    help="On a machine that was set up with init or join: the client URL of a member in the other region.",
)
@with_credentials
@click.option(
    "--restart",
    default="",
    metavar="UNIT",
    help="Restart etcd's systemd unit and take over etcd's old client port. Use this option after you have "
    "moved etcd to a new client port.",
)
@click.option(
    "--port-offset",
    type=click.IntRange(1, 65_000),
    help="Offset added to etcd's ports to get the standby's ports. Must be the same on every machine. "
    "Default: 100.",
)
@click.option(
    "--pid",
    type=click.IntRange(1, 2**22),
    help="Process id of etcd. Use this if multiple etcd processes are running on this machine.",
)
@DIR_OPTION
@click.option(
    "--dry-run", is_flag=True, help="Run the checks and show the configuration without applying it."
)
def prepare_command(
    *,
    urls: str | None,
    restart: str,
    port_offset: int | None,
    pid: int | None,
    directory: Path | None,
    dry_run: bool,
    **given: Path | str | None,
) -> None:
    """Set up a standby member alongside the local etcd member, or a replicator alongside a zetcd member.

    With --from, this command installs the replicator on a machine that was set up with init or join. Run it on every
    machine in both regions. To create the standby itself, use zetcd init --standby.

    Without --from, this command copies etcd's settings, lists any that cannot be carried over, and prints the next
    migration step. It never modifies etcd's files and is safe to rerun at any time. If you do not specify credentials,
    it uses those from the previous run, falling back to etcdctl's environment variables and then to etcd's own
    certificate.
    """
    if urls is not None and (restart or port_offset or pid or any(given.values())):
        raise click.UsageError("--from can only be combined with --dir and --dry-run")
    with on_host(directory, is_dry_run=dry_run) as host, host.locked():
        if urls is not None:
            prepare_replicator(host, endpoints_of(urls))
            return
        of_etcdctl = {name: os.environ.get(f"ETCDCTL_{name.upper()}", "") for name in given}
        values = merge_credentials(given, variables.read(host.directory, print_note), of_etcdctl)
        order = PrepareOptions(source_of((), values), pid or 0, port_offset or 0, restart)
        Preparation(host, order, find_etcd).run()
