"""Provides click commands whose arguments are parsed by `zetcd.commands.flag_parser`."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final
lazy from difflib import get_close_matches

import click

from zetcd.commands import flag_parser
from zetcd.commands.flag_parser import CommandLine, Flag, FlagError, UnknownFlag, first_word
from zetcd.common.go_text import parse_int

#: The click types whose values are checked even if a later value replaces them.
_NUMERIC: Final = ("duration", "integer", "integer range", "number", "seconds")


class FlagOption(click.Option):
    """An option that states its type or the meaning of an empty value, because they do not follow from click's."""

    def __init__(
        self,
        *names: Any,  # noqa: ANN401 - click's own signature
        kind: str = flag_parser.TEXT,
        empty: str = flag_parser.KEPT,
        **settings: Any,  # noqa: ANN401
    ) -> None:
        super().__init__(*names, **settings)
        self.flag = Flag(str(self.name), kind, empty)


def integer(text: object) -> int:
    """Parse an integer whose prefix, such as ``0x``, selects the base. Help shows this function's name as the type."""
    return parse_int(str(text).strip(), 0)


class GoRange(click.IntRange):
    """A bounded `integer`."""

    def convert(
        self, value: object, param: click.Parameter | None, ctx: click.Context | None
    ) -> int:
        try:
            return int(super().convert(integer(value), param, ctx))
        except ValueError as error:
            self.fail(str(error), param, ctx)


def _spellings(option: click.Option) -> Iterator[tuple[str, Flag]]:
    assert not option.multiple, "a repeated flag must be a list"
    name = str(option.name)
    if isinstance(option, FlagOption):
        flag = option.flag
    elif name in ("data_dir", "wal_dir"):
        # An empty path would otherwise mean the current directory.
        flag = Flag(name, empty=flag_parser.DEFAULT)
    else:
        flag = Flag(name, flag_parser.SWITCH if option.is_flag else flag_parser.TEXT)
    yield from ((each, flag) for each in option.opts)
    yield from ((each, Flag(name, flag_parser.NEGATION)) for each in option.secondary_opts)


class FlagCommand(click.Command):
    """A command that reads its flags as etcd's tools do."""

    def flag_table(self, ctx: click.Context) -> dict[str, Flag]:
        """Return the command's flags by their spellings."""
        options = (each for each in self.get_params(ctx) if isinstance(each, click.Option))
        return dict(pair for each in options for pair in _spellings(each))

    def read_line(self, ctx: click.Context, args: list[str]) -> CommandLine:
        """Parse ``args``, and report mistakes as click does."""
        table = self.flag_table(ctx)
        try:
            return flag_parser.parse(args, table)
        except FlagError as error:
            if ctx.resilient_parsing:
                return CommandLine()  # Partial input is expected during shell completion.
            if isinstance(error, UnknownFlag):
                meant = get_close_matches(str(error), table)
                raise click.NoSuchOption(str(error), possibilities=meant) from None
            raise click.UsageError(str(error), ctx) from error

    def make_parser(self, ctx: click.Context) -> Any:  # noqa: ANN401 - click's parser is private
        """Return click's parser, changed so that it only distributes the arguments."""
        parser: Any = super().make_parser(ctx)
        distribute = parser.parse_args

        def parse_args(args: list[str]) -> tuple[object, ...]:
            line = self.read_line(ctx, args)
            options = {each.name: each for each in self.get_params(ctx)}
            for flag, value in line.replaced:
                if (option := options.get(flag.name)) and option.type.name in _NUMERIC:
                    option.type(value, option, ctx)
            found, extra, order = distribute(["--", *line.arguments])
            given = [options[each] for each in line.values if each in options]
            # An empty argument says nothing, so a command that expects none can ignore it.
            is_ignored = not (order or ctx.allow_extra_args or any(extra))
            return found | line.values, [] if is_ignored else extra, given + order

        parser.parse_args = parse_args
        return parser


class FlagGroup(FlagCommand, click.Group):
    """A group that passes all flags on to its subcommand, so that they are parsed together wherever they stand."""

    def full_name(self, ctx: click.Context, typed: str) -> str | None:
        """Expand a command name or unambiguous prefix to the full name. Return None if there is no unique match."""
        raise NotImplementedError

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Find the subcommand. If there is none, parse the flags, which may ask for help."""
        at = first_word(args, self.flag_table(ctx))
        if at < len(args) and (name := self.full_name(ctx, args[at])):
            before = args[: at - 1] if args[at - 1 : at] == ["--"] else args[:at]
            return super().parse_args(ctx, ["--", name, *before, *args[at + 1 :]])
        args = args[: at + 1]
        rest = super().parse_args(ctx, args)
        if ctx.parent and not (ctx.resilient_parsing or self.read_line(ctx, args).arguments):
            raise click.exceptions.NoArgsIsHelpError(ctx)
        return rest
