"""Resolves commands by their full name or an unambiguous prefix."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final

import click

from zetcd.commands.flag_commands import FlagGroup
from zetcd.commands.zetcdctl.cli import global_options
from zetcd.commands.zetcdctl.exits import CtlError

#: The maximum edit distance for an unknown command name to be considered a typo.
_DISTANCE_MAX: Final = 2
#: Newer commands whose names start with the same letters as older commands. An abbreviation that matches both still
#: resolves to the older command, so that existing scripts keep working.
_NEWER_COMMANDS: Final = (
    *(("zetcdctl", each) for each in ("status", "children", "history", "overview")),
    ("zetcdctl", "console"),
    ("member", "replace"),
)


class CtlGroup(FlagGroup):
    """A group of subcommands that also accepts the global flags."""

    def __init__(self, *arguments: Any, **settings: Any) -> None:  # noqa: ANN401 - click's own signature
        """Add the global flags, unless they are already defined, as they are on the root group."""
        super().__init__(*arguments, **settings)
        if not any(each.name == "endpoints" for each in self.params):
            self.params.extend(global_options(with_environment=False))

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List commands before options, because that is what users look for first."""
        self.format_commands(ctx, formatter)
        click.Command.format_options(self, ctx, formatter)

    def full_name(self, ctx: click.Context, typed: str) -> str | None:
        names = self.list_commands(ctx)
        if typed in names:
            return typed
        found = [each for each in names if typed and each.startswith(typed)]
        if len(found) > 1:
            found = [each for each in found if (self.name, each) not in _NEWER_COMMANDS]
        return found[0] if len(found) == 1 else None

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Look up the command specified by the first argument.

        Raises:
            CtlError: the name is unknown or ambiguous.
        """
        name = self.full_name(ctx, args[0])
        if name is None and ctx.resilient_parsing:
            return None, None, args  # Partial input is expected during shell completion.
        if name is None:
            raise CtlError(self._unknown(ctx, args[0]))
        return name, self.get_command(ctx, name), args[1:]

    def _unknown(self, ctx: click.Context, typed: str) -> str:
        path = ctx.command_path
        lines = [f'unknown command "{typed}" for "{path}"']
        meant = similar_commands(typed, self.list_commands(ctx))
        if meant:
            lines += ["", "Did you mean this?", *(f"\t{each}" for each in meant), ""]
        return "\n".join([*lines, f"Run '{path} --help' for usage."])


def similar_commands(typed: str, names: Iterable[str]) -> list[str]:
    """Suggest command names that start with ``typed`` or are spelled similarly.

    >>> similar_commands("gte", ["get", "put", "member"]), similar_commands("com", ["compaction", "completion"])
    (['get'], ['compaction', 'completion'])
    """
    return [
        each for each in names if each.startswith(typed) or _distance(typed, each) <= _DISTANCE_MAX
    ]


def _distance(one: str, other: str) -> int:
    """Return the edit distance between ``one`` and ``other``."""
    row = list(range(len(other) + 1))
    for count, letter in enumerate(one, 1):
        before, row[0] = row[0], count
        for place, wanted in enumerate(other, 1):
            cost = min(row[place] + 1, row[place - 1] + 1, before + (letter != wanted))
            before, row[place] = row[place], cost
    return row[-1]
