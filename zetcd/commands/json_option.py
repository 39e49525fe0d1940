"""Defines the two spellings with which a command is asked for JSON: ``--json`` and etcdctl's ``-w json``."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import click

#: The context key that stores the value of ``--write-out``.
_FORMAT: Final = "zetcd.write-out"


def json_option[Command: Callable[..., object]](text: str) -> Callable[[Command], Command]:
    """Return a decorator that adds both flags and passes ``is_json`` to the command. ``text`` is the help text."""
    flag = click.option("--json", "is_json", is_flag=True, callback=_is_json, help=text)
    write_out = click.option(
        "-w",
        "--write-out",
        type=click.Choice(["simple", "table", "json"]),
        is_eager=True,
        expose_value=False,
        callback=_record_format,
        help="json is the same as --json. The other formats select the default output.",
    )
    return lambda command: flag(write_out(command))


def _record_format(context: click.Context, _option: click.Parameter, name: str | None) -> None:
    context.meta[_FORMAT] = name


def _is_json(context: click.Context, _option: click.Parameter, is_given: object) -> bool:
    return bool(is_given) or context.meta[_FORMAT] == "json"
