"""Reads etcd's YAML configuration file. In this format, durations are in nanoseconds and TLS settings are nested maps.

Keys are case-insensitive. Unknown keys are ignored with a warning, whereas etcd ignores them silently.
`zetcd.commands.etcd.ignored` refuses those that would leave a member open or empty.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Final

import yaml

from zetcd.commands.etcd.flags import ACCEPTED, ENABLE_V2, LISTS, NO_V2, Flag, FlagType
from zetcd.commands.etcd.ignored import unknown_key
from zetcd.commands.etcd.settings import ALLOWED_CN, LauncherError, Settings
from zetcd.commands.etcd.values import Value, parse, seconds_of_nanoseconds

#: Maps each TLS section of the file to the prefix used by the equivalent flags.
_SECURITY: Final = {"client-transport-security": "", "peer-transport-security": "peer-"}
#: Maps keys in the TLS sections to their client and peer flags, in cases where the names differ.
_SECURITY_FLAGS: Final = {
    "allowed-cn": ("client-cert-allowed-cn", "peer-cert-allowed-cn"),
    "allowed-hostname": ("client-cert-allowed-hostname", "peer-cert-allowed-hostname"),
    "skip-client-san-verification": ("", "peer-skip-client-san-verification"),
}
#: Maps the keys in nested sections other than the TLS sections to the equivalent flags.
_NESTED: Final = {
    "socket-options": {
        "reuse-port": "socket-reuse-port",
        "reuse-address": "socket-reuse-address",
    },
    "discovery-config": {"token": "discovery-token"},
}
#: The only configuration file key that is spelled differently from its flag.
_RENAMED: Final = {
    "experimental-snapshot-catch-up-entries": "experimental-snapshot-catchup-entries"
}
#: Flags that etcd ignores in a configuration file, even when they appear in its sample configuration.
_FLAGS_ONLY: Final = ("config-file", "discovery-fallback", "version")
_DATE: Final = "tag:yaml.org,2002:timestamp"
_VALUE: Final = "tag:yaml.org,2002:value"
_FLOAT: Final = "tag:yaml.org,2002:float"


def read_config_file(path: str, text: str) -> Settings:
    """Parse a configuration file, and return its settings as flag values.

    Raises:
        LauncherError: the file is not valid YAML, or a value is of the wrong type.
    """
    try:
        content, has_more = load_yaml(text)
    except ValueError as error:
        raise LauncherError(f"error converting YAML to JSON: yaml: {error}") from error
    if content is None:
        content = {}
    if not isinstance(content, dict):
        raise LauncherError(
            "error unmarshaling JSON: the file must contain a single map of settings"
        )
    settings = Settings(file=path)
    if has_more:
        settings.warnings.append(f"only the first YAML document in {path} will be used")
    for key, value in content.items():
        _take(settings, str(key), value)
    return settings


def _take(settings: Settings, key: str, value: object) -> None:
    name = key.lower()
    if name in _SECURITY:
        _take_security(settings, name, value)
    elif name in _NESTED:
        _take_nested(settings, name, value)
    else:
        _set(settings, _RENAMED.get(name, name), key, value)


def _take_security(settings: Settings, key: str, value: object) -> None:
    is_peer = bool(_SECURITY[key])
    for inner, content in _map_of(key, value).items():
        if inner in _SECURITY_FLAGS:
            name = _SECURITY_FLAGS[inner][is_peer]
        else:
            name = _SECURITY[key] + inner
        _set(settings, name, f"{key}.{inner}", content)


def _take_nested(settings: Settings, key: str, value: object) -> None:
    for inner, content in _map_of(key, value).items():
        if key == "discovery-config" and inner == "client":
            endpoints = _map_of(f"{key}.client", content).get("endpoints")
            if endpoints:
                _set(settings, "discovery-endpoints", f"{key}.client.endpoints", endpoints)
            continue
        _set(settings, _NESTED[key].get(inner, ""), f"{key}.{inner}", content)


def _map_of(key: str, value: object) -> Mapping[str, object]:
    if value is None:
        return {}
    if not isinstance(value, dict):
        raise LauncherError(f"invalid {key}")
    return {str(inner).lower(): content for inner, content in value.items()}


def _set(settings: Settings, name: str, key: str, value: object) -> None:
    if value is None:
        return
    if name == ALLOWED_CN:
        settings.given[name] = tuple(map(str, value)) if isinstance(value, list) else (str(value),)
        return
    flag = ACCEPTED.get(name)
    if flag is None or name in _FLAGS_ONLY:
        advice = f": {NO_V2}" if name == ENABLE_V2 and value else ""
        settings.warnings.append(f'ignoring unknown key "{key}" in {settings.file}{advice}')
        settings.ignored += unknown_key(key, value, settings.file)
        return
    settings.given[name] = _value(flag, key, value)


def _value(flag: Flag, key: str, value: object) -> Value:
    """Convert a YAML value to a flag value. The YAML value must have the type that etcd's decoder expects."""
    if isinstance(value, str) and flag.kind not in (FlagType.STRING, *LISTS):
        value = go_scalar(value)
    if value is False and "off" in flag.choices:
        # YAML parses an unquoted "off" as false.
        return "off"
    if isinstance(value, bool):
        if flag.kind is not FlagType.BOOL:
            raise _mismatch(key, "bool", flag)
        return value
    if isinstance(value, float) and value.is_integer():
        value = int(value)
    if isinstance(value, int):
        return _number(flag, key, value)
    if isinstance(value, list) and flag.kind in LISTS:
        return tuple(map(str, value))
    if isinstance(value, str) and flag.kind in (FlagType.STRING, *LISTS):
        try:
            return parse(flag, value)
        except ValueError as error:
            raise LauncherError(f"unexpected error setting up {key}: {error}") from error
    raise _mismatch(key, {str: "string", float: "number"}.get(type(value), "object"), flag)


def _number(flag: Flag, key: str, value: int) -> Value:
    if flag.kind is FlagType.DURATION:
        return seconds_of_nanoseconds(value)
    if flag.kind not in (FlagType.INT, FlagType.UINT, FlagType.UINT32):
        raise _mismatch(key, "number", flag)
    try:
        return parse(flag, str(value))
    except ValueError as error:
        raise _mismatch(key, f"number {value}", flag) from error


_GO_TYPES: Final = {
    FlagType.STRING: "string",
    FlagType.BOOL: "bool",
    FlagType.INT: "int64",
    FlagType.UINT: "uint",
    FlagType.UINT32: "uint32",
    FlagType.DURATION: "time.Duration",
    FlagType.URLS: "string",
    FlagType.PEER_URLS: "string",
    FlagType.STRINGS: "string",
}


def _mismatch(key: str, found: str, flag: Flag) -> LauncherError:
    return LauncherError(
        "error unmarshaling JSON: while decoding JSON: json: cannot unmarshal "
        f"{found} into Go struct field configYAML.{key} of type {_GO_TYPES[flag.kind]}"
    )


# --- etcd-compatible YAML parsing (PyYAML rejects some input that etcd accepts) -------------------


class _Loader(yaml.SafeLoader):
    """A YAML loader for plain values that follows etcd's rules.

    Dates remain strings, 1e4 is parsed as a number, and tabs are allowed before a value.
    """

    def scan_to_next_token(self) -> None:
        """Advance to the next token, skipping tabs as well as spaces."""
        super().scan_to_next_token()
        # Do not skip a tab at a position where a key could start, because it would count as indentation.
        while self.peek() == "\t" and (self.flow_level or not self.allow_simple_key):
            self.forward()
            super().scan_to_next_token()


# Go's YAML decoder does not support base-60 numbers and does not treat "=" specially.
_Loader.yaml_implicit_resolvers = {
    first: [
        (tag, re.compile(f"(?!.*:){pattern.pattern}", pattern.flags))
        for tag, pattern in resolvers
        if tag not in (_DATE, _VALUE)
    ]
    for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()
}
_Loader.add_implicit_resolver(_FLOAT, re.compile(r"[-+]?[0-9]+[eE][-+]?[0-9]+$"), "-+0123456789")


def _ignore_tag(loader: _Loader, _tag: str, node: yaml.Node) -> object:
    """Ignore an unknown YAML tag, as Go's decoder does."""
    if isinstance(node, yaml.MappingNode):
        return loader.construct_mapping(node, deep=True)
    if isinstance(node, yaml.SequenceNode):
        return loader.construct_sequence(node, deep=True)
    return node.value


_Loader.add_multi_constructor("!", _ignore_tag)


def go_scalar(text: str) -> bool | int | float | str:
    """Convert a string that Go parses as a boolean or number but PyYAML does not. Return any other string unchanged."""
    if text in ("y", "Y", "n", "N"):
        return text in ("y", "Y")
    if re.fullmatch(r"[-+]?0[oO][0-7]{1,30}", text):
        return int(text, 8)
    if re.fullmatch(r"[-+]?([0-9]+\.[0-9]*|\.[0-9]+)[eE][0-9]+", text):
        return float(text)
    return text


def load_yaml(text: str) -> tuple[object, bool]:
    """Return the content of the first YAML document and whether more documents follow. etcd ignores all but the first.

    Raises:
        ValueError: the content is not valid YAML. The message is a single line.
    """
    try:
        documents = list(yaml.load_all(text, _Loader))
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark
        where = f"line {mark.line + 1}: " if mark else ""
        raise ValueError(f"{where}{error.problem}") from error
    except RecursionError:
        raise ValueError("maps or lists are nested too deeply") from None
    except yaml.YAMLError as error:
        raise ValueError(" ".join(str(error).split())) from error
    return documents[0] if documents else None, len(documents) > 1
