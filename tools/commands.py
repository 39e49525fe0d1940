"""Generates docs/reference/commands.md and docs/reference/zetcdctl-commands.md from the commands' ``--help`` text."""

from __future__ import annotations

import inspect
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import click

from zetcd.commands.main import main
from zetcd.commands.zetcdctl.main import root as zetcdctl
from zetcd.commands.zetcdutl.program import utl

FILE: Final = Path(__file__).parents[1] / "docs/reference/commands.md"
_HEAD: Final = """# Commands

<!-- `python -m tools` writes this page from the commands' help. -->

`zetcd` runs members and manages backups.
`zetcdutl` works on snapshot files and on the files of a stopped member, as etcdutl does.
Separate pages cover the [`zetcdctl`](zetcdctl-commands.md) client, the flags of [`zetcd etcd`](etcd-flags.md),
and the [exit codes](../troubleshooting.md#exit-codes).
A command's section begins with a usage line only if it takes arguments besides its options.
"""
ZETCDCTL_FILE: Final = FILE.with_name("zetcdctl-commands.md")
_ZETCDCTL_HEAD: Final = """# zetcdctl commands

<!-- `python -m tools` writes this page from the commands' help. -->

Every command accepts the [global options](#global-options), and has a usage line here only if it takes arguments.
[zetcdctl.md](../coding/zetcdctl.md) explains endpoints, exit codes and the differences from etcdctl, and has examples.
"""
#: This command takes etcd's flags, which are documented on a separate page.
_WITHOUT_OPTIONS: Final = "zetcd etcd"
#: An option that has the same help in at least this many commands is described only once.
_COMMON_MIN: Final = 3

#: An option's flags and its help.
Option = tuple[str, str]


def text() -> str:
    """Return the page for `zetcd` and `zetcdutl`."""
    found = [*_contexts(main, "zetcd"), *_contexts(utl.root, "zetcdutl")]
    common = _common(found)
    note = "A command accepts only those common options that its section lists."
    return f"{_page(_HEAD, found, common)}\n## Common options\n\n{note}\n\n{_list(common)}\n"


def zetcdctl_text() -> str:
    """Return the page for `zetcdctl`."""
    shared = _list(_options(click.Context(zetcdctl, None, "zetcdctl")))
    page = _page(_ZETCDCTL_HEAD, list(_contexts(zetcdctl, "zetcdctl")), [])
    return f"{page}\n## Global options\n\n{shared}\n"


def _common(found: list[click.Context]) -> list[Option]:
    """Return the options to describe once. Of several meanings of the same flags, only the most frequent qualifies."""
    counts = Counter(option for each in found for option in _options(each))
    meanings: dict[str, str] = {}
    for (flags, meaning), count in counts.most_common():
        if count >= _COMMON_MIN and "required]" not in meaning:
            meanings.setdefault(flags, meaning)
    return sorted(meanings.items())


def _index(found: list[click.Context]) -> str:
    """Return a list with one line of links for each group of commands."""
    groups: dict[str, list[str]] = {}
    for each in found:
        group, _, name = each.command_path.rpartition(" ")
        groups.setdefault(group, []).append(f"[`{name}`](#{each.command_path.replace(' ', '-')})")
    return "\n".join(f"* `{group}`: {', '.join(links)}" for group, links in sorted(groups.items()))


def _page(head: str, found: list[click.Context], common: list[Option]) -> str:
    chapters = (_chapter(each, common) for each in found)
    return "\n\n".join([head.rstrip(), _index(found), *chapters]) + "\n"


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


def _chapter(context: click.Context, common: list[Option]) -> str:
    command, path = context.command, context.command_path
    pieces = command.collect_usage_pieces(context)
    arguments = " ".join(each for each in pieces if each != command.options_metavar).strip()
    usage = f"```\n{path} {arguments}\n```" if arguments else ""
    blocks = [f"## {path}", usage, _help(command)]
    options = _options(context) if path != _WITHOUT_OPTIONS else []
    blocks.append(_list([each for each in options if each not in common]))
    if named := [f"`{_short(each[0], common)}`" for each in options if each in common]:
        blocks.append(f"[Common options](#common-options): {', '.join(named)}.")
    return "\n\n".join(filter(None, blocks))


def _short(flags: str, common: list[Option]) -> str:
    """Return a common option's name, with its value only if another common option has the same name."""
    name = flags.partition(" ")[0]
    return name if sum(each.partition(" ")[0] == name for each, _ in common) == 1 else flags


def _options(context: click.Context) -> list[Option]:
    """Return a command's options, except the global options of zetcdctl's subcommands."""
    is_subcommand = context.command_path.startswith("zetcdctl ")
    shared = {each.name for each in zetcdctl.params} if is_subcommand else set()
    options = (each for each in context.command.params if isinstance(each, click.Option))
    records = (each.get_help_record(context) for each in options if each.name not in shared)
    return list(filter(None, records))


def _list(options: list[Option]) -> str:
    return "\n".join(f"* `{flags}`: {_line(meaning)}" for flags, meaning in options)


def _help(command: click.Command) -> str:
    return inspect.cleandoc(command.help or command.short_help or "").replace("\b\n", "")


def _line(words: str) -> str:
    return " ".join(words.split()).replace("<", "\\<")
