"""Command lines as people type them for etcdutl: click is stricter about order and notation. Pure.

Flags may stand before the command, a command may be shortened as long as it is unambiguous, ``help COMMAND``
is ``COMMAND --help``, and a flag that is true or false may say so after an equals sign.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

import click

_TRUE: Final = ("1", "t", "true")
_FALSE: Final = ("0", "f", "false")
_HELP: Final = "help"


def as_click_wants(root: click.Group, arguments: list[str]) -> list[str]:
    """Return ``arguments`` with the whole names of the commands first, then everything else.

    Raises:
        click.UsageError: a beginning fits several commands, or a flag is neither true nor false.
    """
    takes_value = {name: not each.is_flag for each in _options(root) for name in each.opts}
    rest, words, flags = list(arguments), list[str](), list[str]()
    command: click.Command = root
    while rest and isinstance(command, click.Group) and rest[0] != "--":
        word = rest.pop(0)
        if word.startswith("-"):
            flags.append(word)
            if takes_value.get(word) and rest:
                flags.append(rest.pop(0))
        elif word == _HELP and command is root:
            flags.append("--help")
        else:
            name = _whole_name(command, word)
            words.append(name)
            command = command.commands.get(name, click.Command(name))
    return words + list(_with_truth(flags + rest, takes_value))


def _options(command: click.Command) -> Iterator[click.Option]:
    """Yield the options of a command and of all below it."""
    yield from (each for each in command.params if isinstance(each, click.Option))
    if isinstance(command, click.Group):
        for each in command.commands.values():
            yield from _options(each)


def _whole_name(group: click.Group, word: str) -> str:
    """Return the name of the command that begins with ``word``; what fits none is left to click."""
    fitting = sorted(name for name in group.commands if name.startswith(word))
    if word in fitting or not fitting:
        return word
    if len(fitting) > 1:
        raise click.UsageError(f'"{word}" may be {" or ".join(fitting)}; type more letters')
    return fitting[0]


def _with_truth(arguments: list[str], takes_value: Mapping[str, bool]) -> Iterator[str]:
    """Yield the arguments with ``--flag`` for ``--flag=true``, and nothing for ``--flag=false``."""
    for position, argument in enumerate(arguments):
        if argument == "--":
            yield from arguments[position:]
            return
        name, equals, value = argument.partition("=")
        if not equals or takes_value.get(name, True):
            yield argument
        elif value.lower() in _TRUE:
            yield name
        elif value.lower() not in _FALSE:
            raise click.UsageError(f'{name}: "{value}" is neither true nor false')
