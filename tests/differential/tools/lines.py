"""Generates a command line for etcdctl or etcdutl from a seed.

Every endpoint is on loopback or in the run's directory, and a flag is never separated from its value.
"""

from __future__ import annotations

import shlex
from dataclasses import dataclass, field
from random import Random

HOST, PORT, TLS_PORT = "127.0.0.1", 2379, 3379
ADDRESS = f"{HOST}:{PORT}"
URL, TLS_URL, DEAD_URL = f"http://{ADDRESS}", f"https://{HOST}:{TLS_PORT}", f"http://{HOST}:9"
PEER_URL = "http://localhost:2380"
#: Commands run in an empty directory, whose parent has these files.
SOCKET, SNAPSHOT, DAMAGED, CA = "etcd.sock", "../saved.db", "../damaged.db", "../authority.pem"

#: A value is drawn from words that "|" separates. Those after "||" are drawn rarely, because most are errors.
SWITCH = "true|true|true|false||0|T|0|T|yes|"
_NUMBER = "0|1|2|3||0x2|010|+2|1_0|-1|99|1.5|"
_TIME = "1s|1500ms|0.02m||1|0|"
_KEY = "a|a|a|a/|b||c|-k|get|a b|"
_LEASE = "1f|1f|1F||2e|0x1f|0|"
_RANGE = {"prefix": SWITCH, "from-key": SWITCH}
_CONSISTENCY = {"consistency": "l|s||x|"}
_CLUSTER = {"cluster": SWITCH}
_PEERS = {"peer-urls": f"http://{HOST}:12380|http://{HOST}:12380,http://{HOST}:22380||{HOST}:1|"}
_FORMAT = {"write-out": "simple|json|json|fields||table|table|table|protobuf|JSON|"}
SHORT = {"write-out": "w"}

_ENDPOINTS = (
    *(URL, URL, ADDRESS, f"localhost:{PORT}", f":{PORT}", f"{URL},{ADDRESS}", f"{URL}/"),
    *(f"unix://../{SOCKET}", f'"{URL}"', f"http://:{PORT}", f"{DEAD_URL},{URL}", ""),
    *(DEAD_URL, f"{URL},", f"{URL}, {URL}", f"{URL},{URL}", f"[{HOST}]:{PORT}", f"{URL}/v3"),
    *(f"unix:../{SOCKET}", f"HTTP://{ADDRESS}", ""),
)
GLOBALS = {
    "etcdutl": {**_FORMAT, "timeout": _TIME},
    "etcdctl": {
        **_FORMAT,
        "endpoints": "|".join(_ENDPOINTS),
        **dict.fromkeys(("hex", "debug", "insecure-transport", "insecure-discovery"), SWITCH),
        **dict.fromkeys(("dial-timeout", "command-timeout", "keepalive-time"), _TIME),
        **dict.fromkeys(("cert", "key", "cacert", "password", "discovery-srv"), ""),
        "user": "al:pw|al:pw|",
        "max-request-bytes": "0|1000000||0x100000|",
    },
}
_OFTEN = {"write-out": 0.3, "endpoints": 0.4, "hex": 0.1}
#: Some lines go to the port with TLS, and draw their global flags from these.
_TLS = {"cacert": f"{CA}|{CA}||../missing.pem|", "insecure-skip-tls-verify": SWITCH}
_GET = {
    **_RANGE,
    **_CONSISTENCY,
    **dict.fromkeys(("keys-only", "count-only", "print-value-only", "stream"), SWITCH),
    **dict.fromkeys(("limit", "rev", "min-mod-rev", "max-create-rev"), _NUMBER),
    "order": "ASCEND|descend||up|",
    "sort-by": "KEY|modify|VALUE||size|",
}
_PUT = {"lease": _LEASE, **dict.fromkeys(("prev-kv", "ignore-value", "ignore-lease"), SWITCH)}
_RESTORE = {
    **dict.fromkeys(("skip-hash-check", "mark-compacted"), SWITCH),
    "data-dir": "d|e/f|",
    "wal-dir": "w|",
    "name": "default|default||m1|",
    "initial-cluster": f"default={PEER_URL}|default={PEER_URL},m1=http://{HOST}:1|",
    "initial-advertise-peer-urls": f"{PEER_URL}||http://{HOST}:1|",
    "initial-cluster-token": "t|",
    "bump-revision": "0|1000||0x10|-1|",
}
_PASSWORD = {"no-password": SWITCH, "interactive": SWITCH, "new-user-password": "pw|--hex=false|"}
_FILE = f"{SNAPSHOT}||{DAMAGED}|{DAMAGED}|../missing.db|"
_PERMISSION = ("r||nobody|", "read|readwrite||own|", _KEY)
#: Each command's weight, words, arguments and flags. Those that never end, such as elect, are missing.
_COMMANDS: tuple[tuple[int, str, tuple[str, ...], dict[str, str]], ...] = (
    (14, "etcdctl get", (_KEY,), _GET),
    (2, "etcdctl get", (_KEY, "b|c"), _GET),
    (6, "etcdctl put", (_KEY, "v|x=y||-1|--hex|"), _PUT),
    (1, "etcdctl put", (_KEY,), _PUT),
    (10, "etcdctl del", (_KEY,), {**_RANGE, "prev-kv": SWITCH, "range": SWITCH}),
    (1, "etcdctl del --range", (_KEY, "b|c"), {**_RANGE, "prev-kv": SWITCH}),
    (2, "etcdctl txn", (), {}),
    (2, "etcdctl compaction", (_NUMBER,), {"physical": SWITCH}),
    (2, "etcdctl watch --rev=2", ("a|b",), {"prefix": SWITCH, "prev-kv": SWITCH, "rev": "1|0x2"}),
    (3, "etcdctl lock", ("l||a b", "echo", "job||--hex|"), {"ttl": "5|60||0x10|"}),
    (1, "etcdctl lease grant", ("600||0x10|10m|",), {}),
    (1, "etcdctl lease revoke", (_LEASE,), {}),
    (1, "etcdctl lease list", (), {}),
    (2, "etcdctl lease timetolive", (_LEASE,), {"keys": SWITCH}),
    (1, "etcdctl lease keep-alive --once", (_LEASE,), {}),
    (5, "etcdctl endpoint health", (), _CLUSTER),
    (2, "etcdctl endpoint status", (), _CLUSTER),
    (2, "etcdctl endpoint hashkv", (), {**_CLUSTER, "rev": _NUMBER}),
    (2, "etcdctl member list", (), _CONSISTENCY),
    (2, f"etcdctl member add --peer-urls=http://{HOST}:32380", ("m1|m2|",), {**_PEERS, "learner": SWITCH}),
    (1, "etcdctl alarm list", (), {}),
    (1, "etcdctl alarm disarm", (), {}),
    (1, "etcdctl defrag", (), _CLUSTER),
    (1, "etcdctl snapshot save", ("s.db|./s.db|",), {}),
    (1, "etcdctl auth status", (), {}),
    (2, "etcdctl user add", ("bo|bo:pw||al|",), _PASSWORD),
    (2, "etcdctl user get", ("al||nobody|",), {"detail": SWITCH}),
    (1, "etcdctl user list", (), {}),
    (1, "etcdctl user delete", ("al||nobody|",), {}),
    (1, "etcdctl role add", ("s||r|",), {}),
    (1, "etcdctl role get", _PERMISSION[:1], {}),
    (1, "etcdctl role list", (), {}),
    (2, "etcdctl role grant-permission", _PERMISSION, _RANGE),
    (1, "etcdctl role revoke-permission", _PERMISSION[::2], _RANGE),
    (2, "etcdutl snapshot status", (_FILE,), {}),
    (2, "etcdutl hashkv", (_FILE,), {"rev": _NUMBER}),
    (10, "etcdutl snapshot restore", (_FILE,), _RESTORE),
)  # fmt: skip
#: A watch ends when its first event runs this program, which kills the tool.
_WATCH_PROGRAM = ("--", "sh", "-c", 'echo "$ETCD_WATCH_KEY"; kill -KILL $PPID')
_INPUT = {"txn": 'value("a") = "1"\n\ndel a/ --prefix\n\nget b\n\n', "user add": "pw\npw\n"}


@dataclass
class Line:
    """A command line, and the parts from which it was made."""

    tool: str
    command: str
    words: list[str] = field(default_factory=list)
    variables: dict[str, str] = field(default_factory=dict)
    #: The name and value of each flag among the words, in their order. A bare switch has the value "true".
    flags: list[tuple[str, str]] = field(default_factory=list)
    #: Whether an argument was added, or a flag became one because it follows "--".
    has_surplus: bool = False

    @property
    def input(self) -> str:
        return _INPUT.get(self.command, "typed\n")

    def values(self, name: str) -> list[str]:
        """Return all values of a flag, including that of its variable."""
        inherited = [text for each, text in self.variables.items() if each == variable_of(name)]
        return inherited + [text for each, text in self.flags if each == name]

    def __str__(self) -> str:
        variables = (f"{name}={shlex.quote(text)}" for name, text in self.variables.items())
        return " ".join([*variables, self.tool, shlex.join(self.words)])


def variable_of(flag: str) -> str:
    return "ETCDCTL_" + flag.upper().replace("-", "_")


def _value(rng: Random, choices: str) -> str:
    usual, has_rare, rare = choices.partition("||")
    return rng.choice((rare if has_rare and rng.random() < 0.1 else usual).split("|"))


def _flags(rng: Random, table: dict[str, str], names: list[str]) -> list[tuple[str, str, str]]:
    """Give each of these flags a value, and some of them a second one, which differs if it can."""
    flags = []
    for name in names:
        values = list(dict.fromkeys(_value(rng, table[name]) for _ in range(5)))
        flags += [(name, value, table[name]) for value in values[: rng.choice((1, 1, 2))]]
    return flags


def _spelled(rng: Random, name: str, value: str, choices: str) -> list[str]:
    if choices == SWITCH:
        return [f"--{name}" if value == "true" and rng.random() < 0.8 else f"--{name}={value}"]
    forms = [[f"--{name}", value], [f"--{name}={value}"]]
    if short := SHORT.get(name):
        forms += [[f"-{short}", value], [f"-{short}={value}"], [f"-{short}{value or '='}"]]
    return rng.choice(forms)


def _arguments(rng: Random, choices: tuple[str, ...]) -> list[str]:
    """Draw the arguments, sometimes with one too few, one too many, or ``--`` among them."""
    words = [_value(rng, each) for each in choices]
    if rng.random() < 0.06:
        words = rng.choice([words[:-1], [*words, ""], [*words, "more"]])
    if rng.random() < (0.6 if "echo" in words else 0.15):
        words.insert(rng.randint(0, len(words)), "--")
    return words


def _global_flags(rng: Random, line: Line) -> list[tuple[str, str, str]]:
    """Draw the global flags, and move some of them into variables."""
    table = GLOBALS[line.tool]
    names = [name for name in table if rng.random() < _OFTEN.get(name, 0.02)]
    if line.tool == "etcdctl" and rng.random() < 0.08:
        table = {"endpoints": f"{TLS_URL}|{HOST}:{TLS_PORT}", **_TLS}
        names = ["endpoints", *rng.sample(sorted(_TLS), rng.randint(1, 2))]
    flags = []
    for flag in _flags(rng, table, names):
        if rng.random() < 0.2:
            line.variables[variable_of(flag[0])] = flag[1]
        else:
            flags.append(flag)
    return flags


def line_of(seed: int) -> Line:
    """Return the line that a seed stands for."""
    rng = Random(seed)
    ((_, text, choices, table),) = rng.choices(_COMMANDS, [each[0] for each in _COMMANDS])
    tool, *start = text.split()
    path = [each for each in start if not each.startswith("-")]
    line = Line(tool, " ".join(path))
    # A watch of another key, or a lock without a job, would never end.
    arguments = [_value(rng, *choices)] if path == ["watch"] else _arguments(rng, choices)
    if path == ["lock"] and "echo" not in arguments:
        arguments.append("echo")
    line.has_surplus = len(arguments) - arguments.count("--") > len(choices)
    parts = [[each] for each in (*start, *arguments)]
    own = _flags(
        rng, table, rng.sample(sorted(table), min(len(table), rng.choice((0, 1, 1, 2, 3))))
    )
    meanings = {}
    for name, value, kind in own + _global_flags(rng, line):
        # Most flags follow the command, and precede any "--".
        after = parts.index(path[-1:]) + 1
        end = parts.index(["--"]) if ["--"] in parts and rng.random() < 0.9 else len(parts)
        first = 0 if rng.random() < (0.08 if name in table else 0.5) else min(after, end)
        at = rng.randint(first, end)
        parts.insert(at, _spelled(rng, name, value, kind))
        if ["--"] in parts[:at]:
            line.has_surplus = True
        else:
            meanings[tuple(parts[at])] = name, value
    line.flags = [meanings[each] for each in map(tuple, parts) if each in meanings]
    line.words = [word for each in parts for word in each]
    line.words += _WATCH_PROGRAM if path == ["watch"] else ()
    return line
