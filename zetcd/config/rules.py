"""Defines how a setting is declared, validated, read from TOML and written back.

This module is generic; the actual settings are declared in `sections` and `tree`. A setting is an attribute of a frozen
dataclass, and its TOML key is the attribute's name with hyphens instead of underscores.
"""

from __future__ import annotations

import difflib
import json
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import MISSING, Field, dataclass, field, fields
from datetime import date, time
from typing import Any, ClassVar, Final, Protocol, cast

from zetcd.common.durations import UNIT_SECONDS
from zetcd.common.units import bytes_in, seconds_in
from zetcd.errors import Problem

BYTES: Final = "bytes"
#: The length, in seconds, of each unit in which a numeric setting may measure time.
_TIME_UNITS: Final = {"milliseconds": 0.001, "seconds": 1.0, "years": 365 * 86_400.0}

_TRUTH: Final = dict.fromkeys(("true", "yes", "on"), True) | dict.fromkeys(
    ("false", "no", "off"), False
)


class Section(Protocol):
    """A frozen dataclass whose fields are all settings."""

    __dataclass_fields__: ClassVar[dict[str, Field[Any]]]


@dataclass(frozen=True, slots=True)
class Rule:
    """Describes a setting and its allowed values."""

    #: A brief note on the unit and rationale, shown when a value violates the rule.
    why: str = ""
    low: float | None = None
    high: float | None = None
    choices: tuple[str, ...] = ()
    #: Whether the value is a duration. Durations are written as strings such as ``"1h30m"`` in TOML and parsed into
    #: seconds.
    is_duration: bool = False
    #: Whether this string setting may also be written as an integer.
    accepts_number: bool = False
    #: The unit of a numeric setting whose name does not contain it. See `unit_of`.
    unit: str = ""
    #: Whether ``zetcd join`` copies the value from an existing member. Members report shared values to clients, so
    #: a shared setting must not contain a path, an address or a secret.
    shared: bool = False

    def limit(self) -> str:
        """Return a human-readable description of the allowed values."""
        if self.choices:
            return "one of " + ", ".join(f'"{choice}"' for choice in self.choices)
        show = format_duration if self.is_duration else _number
        if self.low is not None and self.high is not None:
            return f"between {show(self.low)} and {show(self.high)}"
        if self.high is not None:
            return f"at most {show(self.high)}"
        return f"at least {show(self.low)}" if self.low is not None else "a value"

    def nearest(self, value: float) -> float:
        """Clamp ``value`` to the allowed range."""
        if self.low is not None:
            value = max(value, self.low)
        return value if self.high is None else min(value, self.high)


def setting[T](  # noqa: PLR0913 - one keyword per column of a rule
    default: T,
    why: str = "",
    *,
    low: float | None = None,
    high: float | None = None,
    choices: tuple[str, ...] = (),
    is_duration: bool = False,
    accepts_number: bool = False,
    unit: str = "",
    shared: bool = False,
) -> T:
    """Declare a setting with a default value, a description and inclusive bounds."""
    rule = Rule(why, low, high, choices, is_duration, accepts_number, unit, shared)
    # Make the type checker infer the attribute's type from its default value.
    declared: Any = field(default=default, metadata={"rule": rule})
    return cast(T, declared)


def key_of(attribute: str) -> str:
    """Convert an attribute name to its TOML key."""
    return attribute.replace("_", "-")


def unit_of(declared: Field[Any]) -> str:
    """Return the unit of a numeric size or time, which may also be written as a string with any unit, or else ""."""
    named = (each for each in (BYTES, "seconds") if each in declared.name.split("_"))
    return _rule(declared).unit or next(named, "")


# --- durations --------------------------------------------------------------------------------


def parse_time(text: str) -> float:
    """Convert a setting's duration to seconds. It may be one of Go's, or use longer units such as ``7d``.

    Raises:
        ValueError: the text is not a valid duration.
    """
    if (seconds := seconds_in(text)) is None:
        raise ValueError(f"{text!r} is not a valid duration")
    return seconds


def format_duration(seconds: float) -> str:
    """Format ``seconds`` as the shortest string that `parse_duration` parses back to the same value."""
    if seconds == 0:
        return "0"
    for unit in ("h", "m", "s", "ms", "us"):
        amount = round(seconds / UNIT_SECONDS[unit], 6)
        if amount >= 1 and amount == int(amount):
            return f"{int(amount)}{unit}"
    return f"{_number(round(seconds, 9))}s"


def duration_text(seconds: float) -> str:
    """Format a measured duration with up to three decimal places, in a form that `parse_duration` accepts."""
    for unit in ("s", "ms"):
        if seconds >= UNIT_SECONDS[unit]:
            return f"{_number(round(seconds / UNIT_SECONDS[unit], 3))}{unit}"
    return f"{_number(round(seconds / UNIT_SECONDS['us'], 3))}us"


def _number(value: float) -> str:
    return str(int(value)) if value == int(value) else repr(value)


# --- reading ----------------------------------------------------------------------------------


def read_section[S: Section](
    kind: type[S],
    table: Mapping[str, object],
    prefix: str,
    problems: list[Problem],
    places: Mapping[str, str],
) -> dict[str, object]:
    """Read the settings declared by ``kind`` from ``table``, converting each value to its declared type.

    Unknown keys and values of the wrong type are skipped and reported in ``problems``. Range checks are left to
    `check_section`, and nested tables to the caller. ``places`` maps each known key to a hint about which section it
    belongs in.
    """
    known = {key_of(each.name): each for each in fields(kind) if "rule" in each.metadata}
    values: dict[str, object] = {}
    for key, value in table.items():
        declared = known.get(key)
        if isinstance(value, dict) and (prefix or declared is None):
            continue
        if declared is None:
            problems.append(unknown_key(key, value, known, prefix, places.get(key, "")))
            continue
        try:
            values[declared.name] = _convert(value, declared)
        except ValueError as error:
            problems.append(
                Problem(prefix + key, format_value(value), str(error), _correction(value, declared))
            )
    return values


def unknown_key(
    key: str, value: object, known: Iterable[str], prefix: str = "", place: str = ""
) -> Problem:
    """Build a `Problem` that reports an unknown key in a section.

    The message explains where the key belongs if ``place`` is given, and otherwise suggests the most similar known key.
    ``prefix`` is the section name, which is shown in the message but ignored when comparing keys.
    """
    # Normalize the key so that a suggestion is always found if only the case or the separators are wrong.
    candidates = {each.lower(): each for each in known}
    close = difflib.get_close_matches(key.replace("_", "-").lower(), list(candidates), n=1)
    advice = f'did you mean "{prefix}{candidates[close[0]]}"?' if close else "remove it"
    text = "" if isinstance(value, dict) else format_value(value)
    why = "unknown key in this section" if place else "unknown key"
    return Problem(prefix + key, text, why, place or advice)


def value_text(value: object) -> str:
    """Format a setting's value for a message. JSON spells it as TOML does, and a member loads no TOML writer."""
    if not isinstance(value, (bool, str, list, tuple)):
        return repr(value)
    text = json.dumps(value, ensure_ascii=False, default=str)
    return "".join(each if each.isprintable() else json.dumps(each)[1:-1] for each in text)


def format_value(value: object) -> str:
    """Format a value as TOML, truncated to fit on one line."""
    text = value_text(value)
    return text if len(text) <= _SHOWN_MAX else text[: _SHOWN_MAX - 1] + "…"


#: Invalid values are truncated to this many characters in error messages.
_SHOWN_MAX: Final = 120
#: A corrected value is meant to be copied, so it is shown whole, up to this many characters.
_CORRECTION_MAX: Final = 2_000


def _rule(declared: Field[Any]) -> Rule:
    return cast(Rule, declared.metadata["rule"])


def _convert(value: object, declared: Field[Any]) -> object:
    """Convert ``value`` to the type of the setting's default, or raise ValueError stating the expected type."""
    default: object = declared.default
    assert default is not MISSING
    if _rule(declared).is_duration:
        return _convert_duration(value)
    if isinstance(value, str) and (unit := unit_of(declared)):
        return _convert_amount(value, unit, is_integer=isinstance(default, int))
    if isinstance(default, tuple):
        return _convert_list(value)
    if isinstance(default, bool):
        return _expect(value, bool, "true or false")
    if isinstance(default, int):
        return _expect(value, int, "an integer")
    if isinstance(default, float):
        return float(cast(float, _expect(value, (int, float), "a number")))
    if _rule(declared).accepts_number and type(value) is int:
        return str(value)
    if isinstance(value, (date, time)):
        # TOML has native date and time types. Treat these values as if they had been quoted.
        return value.isoformat()
    return _choice(str(_expect(value, str, "a quoted string")), _rule(declared).choices)


def _choice(text: str, choices: Iterable[str]) -> str:
    """Return the allowed choice that matches the text case-insensitively, or the original text if none does."""
    return next((each for each in choices if each.lower() == text.lower()), text)


def _expect(value: object, kind: type | tuple[type, ...], what: str) -> object:
    is_wrong_bool = isinstance(value, bool) and kind is not bool
    if is_wrong_bool or not isinstance(value, kind):
        raise ValueError(f"must be {what}")
    return value


def _convert_duration(value: object) -> float:
    if isinstance(value, str):
        return parse_time(value)
    if value == 0 and not isinstance(value, bool):
        return 0.0
    raise ValueError("must be a duration string that includes a unit")


def _convert_amount(text: str, unit: str, *, is_integer: bool) -> float:
    """Convert a size or a time that includes its own unit to a number of ``unit``."""
    wanted = f"must be {'an integer' if is_integer else 'a'} number of {unit}"
    if unit == BYTES:
        if (size := bytes_in(text)) is None:
            raise ValueError(f'{wanted}, or a size such as "64MiB", "8GiB" or "8GB"')
        return size
    try:
        amount = round(parse_time(text) / _TIME_UNITS[unit], 9)
    except ValueError:
        raise ValueError(f'{wanted}, or a duration such as "500ms" or "30s"') from None
    if is_integer and not amount.is_integer():
        raise ValueError(f"{wanted}, but is {amount:g} {unit}")
    return int(amount) if is_integer else amount


def _convert_list(value: object) -> tuple[str, ...]:
    """Convert a list of strings, or a comma-separated string as used by etcd, to a tuple."""
    if isinstance(value, str):
        return tuple(part.strip() for part in value.split(",") if part.strip())
    if isinstance(value, list) and all(isinstance(part, str) for part in value):
        return tuple(value)
    raise ValueError("must be a list of strings")


def _correction(value: object, declared: Field[Any]) -> str:
    """Return advice for a value of the wrong type. It keeps the value if the right type can express it."""
    for meant in _readings(value, declared):
        with suppress(ValueError, OverflowError):
            is_valid = _is_within(_rule(declared), _convert(meant, declared))
            if is_valid and len(text := value_text(meant)) <= _CORRECTION_MAX:
                return f"did you mean {key_of(declared.name)} = {text}?"
    return _example(declared) if declared.default != "" else "write it as one text in quotes"


def _readings(value: object, declared: Field[Any]) -> Iterator[object]:
    """Yield what ``value`` may have been meant as."""
    if isinstance(value, dict):
        if declared.name == "initial_cluster" and all(isinstance(e, str) for e in value.values()):
            yield ",".join(f"{name}={url}" for name, url in value.items())
    elif isinstance(value, list):
        if len(value) == 1:
            yield value[0]
        elif value and all(isinstance(each, str) for each in value):
            yield ",".join(value)
    elif isinstance(value, str):
        if value.lower() in _TRUTH:
            yield _TRUTH[value.lower()]
        for kind in (int, float):
            with suppress(ValueError):
                yield kind(value)
        yield f"{value}s"
    elif isinstance(value, (int, float)):
        if isinstance(value, float) and value.is_integer():
            yield int(value)
        if isinstance(declared.default, bool) and value in (0, 1):
            yield bool(value)
        yield value_text(value)
        yield f"{value}s"


def _example(declared: Field[Any]) -> str:
    value: object = declared.default
    if isinstance(value, float) and _rule(declared).is_duration:
        value = format_duration(value)
    return f"for example {key_of(declared.name)} = {value_text(value)}"


# --- validation and writing ---------------------------------------------------------------------


def check_section(section: Section, prefix: str = "") -> list[Problem]:
    """Return a problem for each setting whose value is outside its allowed range or choices."""
    problems = []
    for declared in fields(section):
        rule = declared.metadata.get("rule")
        if not isinstance(rule, Rule):
            continue
        value = getattr(section, declared.name)
        if not _is_within(rule, value):
            text = f'"{format_duration(value)}"' if rule.is_duration else format_value(value)
            why = f"must be {rule.limit()}" + (f" ({rule.why})" if rule.why else "")
            problems.append(Problem(prefix + key_of(declared.name), text, why, _example(declared)))
    return problems


def _is_within(rule: Rule, value: object) -> bool:
    if rule.choices:
        return value in rule.choices
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        return True
    return not (
        (rule.low is not None and value < rule.low) or (rule.high is not None and value > rule.high)
    )


def section_table(section: Section, *, is_whole: bool) -> dict[str, object]:
    """Return a section's keys and values as TOML has them, omitting default values unless ``is_whole`` is true."""
    table = {}
    for declared in fields(section):
        rule = declared.metadata.get("rule")
        value = getattr(section, declared.name)
        if isinstance(rule, Rule) and (is_whole or value != declared.default):
            table[key_of(declared.name)] = format_duration(value) if rule.is_duration else value
    return table
