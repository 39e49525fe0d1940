r"""Parses the interactive transaction syntax used by etcdctl.

>>> compare = parse_compare('mod("k") > "0"')
>>> compare.target.name, compare.result.name, compare.key, compare.operand
('MOD', 'GREATER', b'k', 0)
>>> split_line("put k \"a b\" 'c \"d'")
['put', 'k', 'a b', 'c "d']
"""

from __future__ import annotations

import re
from typing import Final, cast

import click

from zetcd.commands.zetcdctl.exits import CtlError, Exit
from zetcd.commands.zetcdctl.keys import (
    PARSERS,
    DeleteFlags,
    GetFlags,
    PutFlags,
    delete_request,
    get_request,
    put_request,
)
from zetcd.common.go_text import parse_int, unquote
from zetcd.messages.kv import Compare, CompareResult, CompareTarget, RequestOp

_LITERAL: Final = r'"(?:[^"\\]|\\.)*"|`[^`]*`'
_COMPARE: Final = re.compile(
    rf"\s*(?P<target>[^(\s]*)\s*\(\s*(?P<key>{_LITERAL})\s*\)"
    rf"\s*(?P<relation>[^\s\"`]+)\s*(?P<operand>{_LITERAL})\s*"
)
_WORD: Final = re.compile(r"""\s*("(?:[^"\\]|\\.)*"|'[^']*'|[^\s"']\S*)""")
_TARGETS: Final = {
    "ver": CompareTarget.VERSION,
    "version": CompareTarget.VERSION,
    "c": CompareTarget.CREATE,
    "create": CompareTarget.CREATE,
    "m": CompareTarget.MOD,
    "mod": CompareTarget.MOD,
    "val": CompareTarget.VALUE,
    "value": CompareTarget.VALUE,
    "lease": CompareTarget.LEASE,
}
_RELATIONS: Final = {
    "=": CompareResult.EQUAL,
    "!=": CompareResult.NOT_EQUAL,
    ">": CompareResult.GREATER,
    "<": CompareResult.LESS,
}


def invalid(message: str) -> CtlError:
    """Return the error to raise for invalid input."""
    return CtlError(message, Exit.INVALID_INPUT)


def parse_compare(line: str) -> Compare:
    """Parse a comparison such as ``value("k") = "x"``.

    Raises:
        CtlError: the line is not a valid comparison.
    """
    match = _COMPARE.fullmatch(line)
    if match is None:
        raise invalid(f"malformed comparison: {line}")
    target = _TARGETS.get(match["target"])
    if target is None:
        raise invalid(f"malformed comparison: {line} (unknown target {match['target']})")
    relation = _RELATIONS.get(match["relation"])
    if relation is None:
        raise invalid(f"malformed comparison: {line} (unknown relation {match['relation']})")
    try:
        key, operand = unquote(match["key"]), unquote(match["operand"])
        if target is CompareTarget.VALUE:
            return Compare(relation, target, key, operand)
        # etcdctl prints and parses lease ids in hexadecimal.
        base = 16 if target is CompareTarget.LEASE else 10
        return Compare(relation, target, key, parse_int(operand.decode(), base))
    except ValueError as error:
        raise invalid(f"invalid txn compare request: {line} ({error})") from None


def split_line(line: str) -> list[str]:
    """Split a line into words.

    A quoted string counts as one word. Double-quoted strings may contain escape sequences.

    Raises:
        CtlError: the line has an unterminated quote.
    """
    words = []
    position = 0
    while line[position:].strip():
        match = _WORD.match(line, position)
        if match is None:
            raise invalid(f"unbalanced quotes: {line}")
        word = match[1]
        if word[0] == '"':
            try:
                word = unquote(word).decode("utf-8", "surrogateescape")
            except ValueError as error:
                raise invalid(str(error)) from None
        elif word[0] == "'":
            word = word[1:-1]
        words.append(word)
        position = match.end()
    return words


def parse_operation(line: str) -> RequestOp:
    """Parse an operation such as ``put k v --lease=1f``.

    Raises:
        CtlError: the line is not a valid request.
    """
    words = split_line(line)
    parser = PARSERS.get(words[0]) if words else None
    if parser is None:
        raise invalid(f"invalid txn request: {line}")
    try:
        context = parser.make_context(words[0], words[1:], obj=None)
        if context.params.pop("ttl", None) is not None:
            raise invalid(f"invalid txn request: {line} (--ttl is not supported in transactions)")
        if words[0] == "put":
            return put_request(None, **cast(PutFlags, context.params))
        if words[0] == "get":
            return get_request(**cast(GetFlags, context.params))
        return delete_request(**cast(DeleteFlags, context.params))
    except click.ClickException as error:
        raise invalid(f"invalid txn request: {line} ({error.format_message()})") from None
    except CtlError as error:
        raise invalid(f"invalid txn request: {line} ({error})") from None
