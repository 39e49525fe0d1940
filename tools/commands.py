"""Generates docs/commands.md from the ``--help`` text of the `zetcd` and `zetcdutl` commands."""

from __future__ import annotations

import inspect
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import click

from zetcd.commands.main import main
from zetcd.commands.zetcdutl.main import root

FILE: Final = Path(__file__).parents[1] / "docs" / "commands.md"
_HEAD: Final = """# Commands

<!-- `python -m tools` writes this page from the commands' help. -->

`zetcd` runs members and manages backups.
`zetcdutl` works on snapshot files and on the files of a stopped member, as etcdutl does.
Separate pages cover the [`zetcdctl`](zetcdctl.md) client, the flags of [`zetcd etcd`](etcd-flags.md),
and the [exit codes](troubleshooting.md#exit-codes).
"""
#: This command takes etcd's flags, which are documented on a separate page.
_WITHOUT_OPTIONS: Final = "zetcd etcd"


def text() -> str:
    """Return the whole page."""
    found = [*_contexts(main, "zetcd"), *_contexts(root, "zetcdutl")]
    overview = ["| Command | Description |", "| --- | --- |"]
    for each in found:
        path, summary = each.command_path, _help(each.command).partition("\n\n")[0]
        overview.append(f"| [`{path}`](#{path.replace(' ', '-')}) | {_cell(summary)} |")
    return "\n\n".join([_HEAD.rstrip(), "\n".join(overview), *map(_chapter, found)]) + "\n"


def _contexts(
    command: click.Command, name: str, parent: click.Context | None = None
) -> Iterator[click.Context]:
    """Yield a context for every visible leaf command."""
    context = click.Context(command, parent, name, **command.context_settings)
    if not isinstance(command, click.Group):
        yield context
        return
    for each in command.list_commands(context):
        child = command.get_command(context, each)
        if child is not None and not child.hidden:
            yield from _contexts(child, each, context)


def _chapter(context: click.Context) -> str:
    command, path = context.command, context.command_path
    usage = " ".join([path, *command.collect_usage_pieces(context)])
    blocks = [f"## {path}", f"```\n{usage}\n```", _help(command)]
    options = (each for each in command.params if isinstance(each, click.Option))
    records = filter(None, (each.get_help_record(context) for each in options))
    rows = [f"| `{_cell(flags)}` | {_cell(meaning)} |" for flags, meaning in records]
    if rows and path != _WITHOUT_OPTIONS:
        blocks.append("\n".join(["| Option | Meaning |", "| --- | --- |", *rows]))
    return "\n\n".join(blocks)


def _help(command: click.Command) -> str:
    return inspect.cleandoc(command.help or "").replace("\b\n", "")


def _cell(words: str) -> str:
    return " ".join(words.split()).replace("|", "\\|").replace("<", "\\<")
