"""The ``defrag`` command, which releases free pages in each member's store to the file system."""

from __future__ import annotations

import sys
import time

import click

from zetcd.commands.zetcdctl.cli import Cli, command
from zetcd.commands.zetcdctl.endpoint import endpoints_of
from zetcd.common.go_text import duration_text
from zetcd.errors import ZetcdError


@command("defrag", short_help="Defragments the storage of the members at the given endpoints")
@click.option("--cluster", is_flag=True, help="use all endpoints from the cluster member list")
@click.pass_obj
def defrag(cli: Cli, *, cluster: bool) -> None:
    """Defragment each endpoint's store, one at a time.

    Members keep serving requests during defragmentation.
    """
    cli.check()
    failures = 0
    for url in endpoints_of(cli, is_cluster=cluster):
        started = time.monotonic()
        try:
            with cli.client_of(url) as client:
                client.defragment()
        except ZetcdError as error:
            failures += 1
            took = duration_text(time.monotonic() - started)
            sys.stderr.write(f"Failed to defragment etcd member[{url}]. took {took}. ({error})\n")
        else:
            took = duration_text(time.monotonic() - started)
            sys.stdout.write(f"Finished defragmenting etcd member[{url}]. took {took}\n")
    if failures:
        raise click.exceptions.Exit(1)
