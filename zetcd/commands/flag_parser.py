"""Parses the command lines of zetcdctl and zetcdutl by the rules of pflag, the library that etcd's tools use.

The fast path of zetcdctl imports this module, so it must load quickly. `zetcd.commands.flag_commands` connects it to
click, which converts the values and provides help and completion.

>>> table = {"--hex": Flag("hex", SWITCH), "-w": Flag("format"), "--to": Flag("to", LIST)}
>>> line = parse("--hex --to a k -w=json --to=b,c --hex=false -- -w".split(), table)
>>> line.values, line.arguments
({'format': 'json', 'to': 'a,b,c', 'hex': False}, ['k', '-w'])
"""

from __future__ import annotations

lazy from collections.abc import Iterator, Mapping, Sequence

#: The types of flags. A switch takes a value only after ``=``, and a negation turns a switch off. The values of a
#: list add up. For all other types, the last value counts.
SWITCH, NEGATION, LIST = "switch", "negation", "list"
TEXT, INTEGER, DURATION = "text", "integer", "duration"
#: What an empty value means: it is a value like any other, it selects the default, or it is an error.
KEPT, DEFAULT, REFUSED = "kept", "default", "refused"
#: The strings that Go accepts as booleans.
BOOLEANS = {
    **dict.fromkeys(("1", "t", "T", "true", "TRUE", "True"), True),
    **dict.fromkeys(("0", "f", "F", "false", "FALSE", "False"), False),
}


class Flag:
    """The name under which a flag's value is stored, its type, and the meaning of an empty value."""

    def __init__(self, name: str, kind: str = TEXT, empty: str = KEPT) -> None:
        self.name, self.kind, self.empty = name, kind, empty
        self.takes_value = kind not in (SWITCH, NEGATION)


class FlagError(ValueError):
    """A flag is used wrongly. The message is the one that etcd's tools print."""


class UnknownFlag(FlagError):
    """The table lacks the flag that is this error's argument."""


class EmptyValue(FlagError):
    """A flag that needs a value has an empty one, which is usually a shell variable that is not set."""


class CommandLine:
    """The flags and arguments of a command."""

    def __init__(self) -> None:
        #: The value of each flag by its name, in the order in which the flags last appeared.
        self.values: dict[str, str | bool] = {}
        #: The values that a later one has replaced.
        self.replaced: list[tuple[Flag, str | bool]] = []
        self.arguments: list[str] = []
        #: How many of the arguments followed ``--``.
        self.trailing = 0

    def set(self, flag: Flag, value: str | bool) -> None:
        earlier = self.values.pop(flag.name, None)
        if flag.kind == LIST:
            items = [x[1:-1] if x[:1] == x[1:][-1:] == '"' else x for x in str(value).split(",")]
            value = ",".join(filter(None, (str(earlier or ""), ",".join(items))))
        elif earlier is not None:
            self.replaced.append((flag, earlier))
        if value != "" or flag.empty != DEFAULT:
            self.values[flag.name] = value


def parse(words: Sequence[str], table: Mapping[str, Flag]) -> CommandLine:
    """Parse ``words``. ``table`` maps each spelling of a flag, such as ``-w``, to the flag.

    Raises:
        FlagError: a flag is unknown, or its value is missing or invalid.
    """
    line, rest = CommandLine(), iter(words)
    for word in rest:
        if word == "--":
            trailing = list(rest)
            line.arguments += trailing
            line.trailing = len(trailing)
        elif word[:1] != "-" or word == "-":
            line.arguments.append(word)
        else:
            for spelling, text in _flags_in(word, table):
                line.set(table[spelling], _value(spelling, table[spelling], text, rest))
    for spelling, flag in table.items():
        if flag.empty == REFUSED and line.values.get(flag.name) == "":
            raise EmptyValue(f"empty string is passed to {spelling} option")
    return line


def _flags_in(word: str, table: Mapping[str, Flag]) -> Iterator[tuple[str, str | None]]:
    """Yield each flag in a word such as ``--limit=1`` or ``-iwjson``, with its value if the word contains one."""
    while word != "-":
        is_long = word.startswith("--")
        spelling = word.partition("=")[0] if is_long else word[:2]
        if spelling not in table:
            raise UnknownFlag(spelling)
        tail = word[len(spelling) :]
        if tail[:1] == "=" and (is_long or tail != "="):
            yield spelling, tail[1:]
            return
        if table[spelling].takes_value:
            yield spelling, tail or None
            return
        yield spelling, None
        word = f"-{tail}"


def _value(spelling: str, flag: Flag, text: str | None, rest: Iterator[str]) -> str | bool:
    if flag.takes_value:
        if text is None and (text := next(rest, None)) is None:
            raise FlagError(f"flag needs an argument: {spelling}")
        return text
    if text is not None and text not in BOOLEANS:
        reason = f'strconv.ParseBool: parsing "{text}": invalid syntax'
        raise FlagError(f'invalid argument "{text}" for "{spelling}" flag: {reason}')
    return BOOLEANS[text or "true"] == (flag.kind == SWITCH)


def first_word(words: Sequence[str], table: Mapping[str, Flag]) -> int:
    """Return the position of the first word that is not empty, a flag or a flag's value, or else ``len(words)``.

    A flag that is not in the table may belong to a subcommand. As in etcd's tools, it is assumed to take a value.
    """
    at = 0
    while at < len(words) and words[at][:1] in ("", "-"):
        word = words[at]
        is_bare = (word.startswith("--") and "=" not in word) != (len(word) == 2)
        at += 2 if is_bare and (word not in table or table[word].takes_value) else 1
    return min(at, len(words))
