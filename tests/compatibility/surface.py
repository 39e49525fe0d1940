"""Extracts the public interface from the code: names, signatures, options, settings, errors, findings and messages.

When run as a script, this module prints the entire interface. `record.py` runs it against a released version.
"""

from __future__ import annotations

import dataclasses
import importlib
import inspect
import json
import pkgutil
import re
from collections.abc import Iterator
from enum import Enum
from pathlib import Path
from typing import Any

import click
import msgspec

import zetcd.client
import zetcd.errors
import zetcd.messages
from zetcd.config.rules import key_of
from zetcd.config.tree import SECTIONS, Config
from zetcd.ctl.main import root as zetcdctl_command
from zetcd.messages.base import Message
from zetcd.metrics.definitions import DEFINITIONS
from zetcd.utl.main import root as zetcdutl_command

try:
    from zetcd.commands.etcd.flags import ACCEPTED
    from zetcd.commands.main import main as zetcd_command
except ImportError:  # 0.1.0
    from zetcd.cli import main as zetcd_command
    from zetcd.launcher.flags import ACCEPTED

Tree = dict[str, Any]


def surface() -> Tree:
    """Return the entire public interface in a JSON-compatible form."""
    found = {
        "client": {name: _public(getattr(zetcd.client, name)) for name in zetcd.client.__all__},
        "errors": dict(_errors()),
        "messages": dict(_messages()),
        "commands": {
            "zetcd": _command(zetcd_command),
            "zetcdctl": _command(zetcdctl_command),
            "zetcdutl": _command(zetcdutl_command),
        },
        "flags of zetcd etcd": {
            name: {"choices": list(flag.choices)} for name, flag in sorted(ACCEPTED.items())
        },
        "settings": _settings(Config)
        | {
            f"{key_of(name)}.{key}": rule
            for name, kind in SECTIONS.items()
            for key, rule in _settings(kind).items()
        },
        "metrics": {each.name: [each.kind.name, *each.labels] for each in DEFINITIONS.values()},
        "findings": {"codes": finding_codes()},
    }
    # Round-trip through JSON so that values with the same JSON form compare equal.
    return json.loads(json.dumps(found, default=_plain))  # type: ignore[no-any-return]


def _plain(value: object) -> object:
    return value.decode("latin-1") if isinstance(value, bytes) else repr(value)


# --- Python -----------------------------------------------------------------------------------------


def _public(thing: object) -> Tree:
    """Describe a function's parameters, or a class's attributes and the parameters of its public methods."""
    if not inspect.isclass(thing):
        return {"parameters": _parameters(thing)} if callable(thing) else {"value": thing}
    members = {
        name: {"parameters": _parameters(member)} if inspect.isfunction(member) else {}
        for name, member in inspect.getmembers(thing)
        if not name.startswith("_")
        or name in ("__init__", "__enter__", "__aenter__", "__iter__", "__aiter__")
    }
    return {"bases": [each.__name__ for each in thing.__mro__[1:-1]], "members": members}


def _parameters(function: Any) -> dict[str, str]:
    """Return the kind and default value (if any) of each parameter, in order."""
    return {
        each.name: each.kind.name.lower()
        + ("" if each.default is inspect.Parameter.empty else f" = {each.default!r}")
        for each in inspect.signature(function).parameters.values()
    }


def _errors() -> Iterator[tuple[str, object]]:
    for name, thing in sorted(vars(zetcd.errors).items()):
        if inspect.isclass(thing) and issubclass(thing, zetcd.errors.ZetcdError):
            numbers = [thing.number, thing.code, thing.retry, thing.exit_code]
            bases = [each.__name__ for each in thing.__mro__[1:-1]]
            yield (
                name,
                {"bases": bases, "text": thing.text, "numbers": [int(each) for each in numbers]},
            )
        elif (
            inspect.isclass(thing)
            and issubclass(thing, Enum)
            and thing.__module__ == "zetcd.errors"
        ):
            yield name, {each.name: each.value for each in thing}


# --- messages ---------------------------------------------------------------------------------------


def _messages() -> Iterator[tuple[str, object]]:
    """Yield each message's tag and its fields in order, with their types and defaults."""
    for module in pkgutil.iter_modules(zetcd.messages.__path__):
        loaded = importlib.import_module(f"zetcd.messages.{module.name}")
        for name, thing in sorted(vars(loaded).items()):
            is_exported = name in getattr(loaded, "__all__", ())
            if not inspect.isclass(thing) or not (
                is_exported or thing.__module__ == loaded.__name__
            ):
                continue
            if issubclass(thing, Enum):
                yield f"{module.name}.{name}", {each.name: each.value for each in thing}
            elif issubclass(thing, Message):
                yield f"{module.name}.{name}", _fields(thing)


def _fields(message: type[Message]) -> dict[str, str]:
    """Return the type and default value (if any) of each field, in order."""
    found = {"tag": str(message.__struct_config__.tag)}
    for each in msgspec.structs.fields(message):
        default = "made anew" if each.default is msgspec.NODEFAULT else repr(each.default)
        kind = str(message.__annotations__.get(each.name, each.type))
        found[each.name] = kind if each.required else f"{kind} = {default}"
    return found


# --- command lines and settings ---------------------------------------------------------------------


def _command(command: click.Command) -> Tree:
    """Return a command's options, arguments and subcommands."""
    found: Tree = {
        "parameters": {
            name: _parameter(each)
            for each in command.params
            for name in [*each.opts, *each.secondary_opts]
        }
    }
    if isinstance(command, click.Group):
        context = click.Context(command)
        names = command.list_commands(context)
        found["commands"] = {
            name: _command(inner) for name in names if (inner := command.get_command(context, name))
        }
    return found


def _parameter(parameter: click.Parameter) -> Tree:
    found: Tree = {"type": "flag" if getattr(parameter, "is_flag", False) else parameter.type.name}
    if isinstance(parameter.type, click.Choice):
        found["choices"] = list(parameter.type.choices)
    if parameter.nargs != 1 or parameter.multiple:
        found["many"] = True
    if parameter.required:
        found["required"] = True
    return found


def _settings(section: type[Any]) -> Tree:
    found: Tree = {}
    for each in dataclasses.fields(section):
        if rule := each.metadata.get("rule"):
            limits = {"low": rule.low, "high": rule.high, "choices": list(rule.choices) or None}
            told = {"type": str(each.type), "default": each.default}
            found[key_of(each.name)] = told | {
                name: limit for name, limit in limits.items() if limit is not None
            }
    return found


# --- findings ---------------------------------------------------------------------------------------


def finding_codes() -> list[str]:
    """Return the declared finding codes, in alphabetical order."""
    try:
        codes = importlib.import_module("zetcd.health.verdict.codes")
    except ImportError:  # Before 0.7.0, only the manual listed them.
        page = Path(zetcd.__file__).parents[1] / "docs/monitoring.md"
        return documented_codes(page) if page.exists() else []
    return sorted(code for name, code in vars(codes).items() if name.isupper())


def documented_codes(page: Path) -> list[str]:
    """Return the codes in a page's table of findings, in alphabetical order."""
    section = page.read_text().partition("### Findings\n")[2].partition("\n#")[0]
    rows = [line.split("|") for line in section.splitlines() if line.startswith("|")][2:]
    return sorted(code for row in rows for code in re.findall(r"`(.+?)`", row[2]))


if __name__ == "__main__":
    # Print one line per item to keep diffs readable.
    for section, things in surface().items():
        for thing, told in things.items():
            print(json.dumps({"section": section, "name": thing, "is": told}))
