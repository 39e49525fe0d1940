"""Finds zetcd commands in messages, pages and scripts, using the programs' own command definitions."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import click

from zetcd.commands.main import main as zetcd
from zetcd.commands.zetcdctl.cli import global_options
from zetcd.commands.zetcdctl.main import root as zetcdctl
from zetcd.commands.zetcdutl.main import root as zetcdutl

PROGRAMS = {"zetcd": zetcd, "zetcdctl": zetcdctl, "zetcdutl": zetcdutl}
#: Matches a program name and its arguments, up to the next program name or the end of the command or sentence.
_LINE = re.compile(
    r"(?<![\w.-])(zetcd(?:ctl|utl)?) (?=((?:(?!zetcd(?:ctl|utl)? |[.,:] )[^`;|&\n])*))"
)
_GLOBAL = {name: each for each in global_options(with_environment=False) for name in each.opts}


def commands_in(text: str) -> set[str]:
    """Return each command in ``text``, both alone and with each flag, ignoring zetcdctl's global flags."""
    found = set()
    for program, line in _LINE.findall(text.replace("\\\n", " ")):
        words = [each.strip("\"'().,") for each in line.split()]
        path, command = _resolve(program, words)
        if not isinstance(command, click.Group):
            flags = {each.partition("=")[0] for each in words if re.match(r"--\w", each)}
            found |= {path, *(f"{path} {each}" for each in flags - _GLOBAL.keys() - {"--help"})}
    return found


def _resolve(program: str, words: list[str]) -> tuple[str, click.Command]:
    path, command, rest = program, PROGRAMS[program], iter(words)
    for word in rest:
        if not isinstance(command, click.Group):
            break
        if word.startswith("-"):
            if word in _GLOBAL and not _GLOBAL[word].is_flag:
                next(rest, None)
        elif below := command.get_command(click.Context(command), word):
            path, command = f"{path} {word}", below
        else:
            break
    return path, command


def texts_of(source: Path) -> Iterator[str]:
    """Yield the text that a file could print: a Python file's non-docstring strings, or any other file in full."""
    text = source.read_text()
    if source.suffix != ".py":
        yield text
    elif re.search(r"zetcd(ctl|utl)? [a-z]", text):
        yield from _strings(ast.parse(text))


def _strings(node: ast.AST) -> Iterator[str]:
    if isinstance(node, ast.JoinedStr):
        yield "".join(each.value if isinstance(each, ast.Constant) else "X" for each in node.values)
    elif isinstance(node, ast.Constant) and isinstance(node.value, str):
        yield node.value
    elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):
        for child in ast.iter_child_nodes(node):
            yield from _strings(child)
