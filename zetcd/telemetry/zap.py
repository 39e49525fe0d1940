"""Formats log lines like zap, the logger that etcd uses. This module does no I/O.

    {"level":"info","ts":"2026-01-02T03:04:05.123456Z","caller":"zetcd/supervisor.py:301","msg":"…", …}
    2026-01-02T03:04:05.123456Z	info	zetcd/supervisor.py:301	…	{…}

If etcd logs the same event, etcd's message is used (`_MESSAGES`). All other events keep zetcd's wording.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Final

from structlog.processors import CallsiteParameter, CallsiteParameterAdder
from structlog.typing import EventDict, Processor, WrappedLogger

from zetcd.errors import MemberRemoved
from zetcd.messages.request_text import printable

#: The keys that have a fixed position in a line.
_PLACED: Final = ("ts", "level", "event", "pathname", "lineno", "node")
#: Maps log level names to their zap equivalents.
_LEVELS: Final = {"warning": "warn", "critical": "fatal"}
#: Maps signal names to the descriptions that Go uses.
_SIGNALS: Final = {"SIGTERM": "terminated", "SIGINT": "interrupt", "SIGHUP": "hangup"}
#: The full path to the package. The name alone would be ambiguous, because the repository checkout may have the same
#: name.
_PACKAGE: Final = __file__.rpartition("/telemetry/")[0] + "/"


def call_site() -> Processor:
    """Return the structlog processor that records the source location of each log call."""
    parameters = [CallsiteParameter.PATHNAME, CallsiteParameter.LINENO]
    return CallsiteParameterAdder(parameters, additional_ignores=["zetcd.telemetry.log"])


def render_json(_logger: WrappedLogger, _method: str, event: EventDict) -> str:
    """Render an event as a line of JSON, using the same key order as zap."""
    head, fields = _parts(event)
    return _json({**head, **fields}, (",", ":"))


def _json(fields: EventDict, separators: tuple[str, str]) -> str:
    """Encode as UTF-8 JSON like zap, but fall back to ASCII escapes if there are unprintable characters."""
    text = json.dumps(fields, default=str, ensure_ascii=False, separators=separators)
    return text if text.isprintable() else json.dumps(fields, default=str, separators=separators)


def render_console(_logger: WrappedLogger, _method: str, event: EventDict) -> str:
    """Return one tab-separated, human-readable line, like zap's console encoder."""
    head, fields = _parts(event)
    line = "\t".join((head["ts"], head["level"], head["caller"], printable(head["msg"])))
    return f"{line}\t{_json(fields, (', ', ': '))}" if fields else line


def _parts(event: EventDict) -> tuple[dict[str, str], EventDict]:
    message = str(event.get("event", ""))
    fields = {
        key.replace("_", "-"): value
        for key, value in event.items()
        if key not in _PLACED and not (key == "actor" and not value)
    }
    report = _MESSAGES.get(message)
    if report is not None:
        message = report(fields)
    level = str(event.get("level", ""))
    head = {
        "level": _LEVELS.get(level, level),
        "ts": str(event.get("ts", "")),
        "caller": _caller(str(event.get("pathname", "")), event.get("lineno", 0)),
        "msg": message,
    }
    return head, fields


def _caller(path: str, line: object) -> str:
    if path.startswith(_PACKAGE):
        return f"zetcd/{path.removeprefix(_PACKAGE)}:{line}"
    return f"{path.rpartition('/')[2]}:{line}"


def _received_signal(fields: EventDict) -> str:
    name = str(fields.get("signal", ""))
    fields["signal"] = _SIGNALS.get(name, name)
    return "received signal; shutting down"


def _elected(fields: EventDict) -> str:
    leader = fields.get("leader")
    former = fields.get("former-leader")
    term = fields.get("term")
    was_led = former not in (None, "none")
    if leader == "none" and was_led:
        return f"raft.node: lost leader {former} at term {term}"
    if leader == "none":
        return f"became {str(fields.get('role')).replace('_', '-')} at term {term}"
    if was_led and leader != former:
        return f"raft.node: changed leader from {former} to {leader} at term {term}"
    return f"raft.node: elected leader {leader} at term {term}"


def _peer_active(fields: EventDict) -> str:
    """Use etcd's message for the first connection to a peer, because Bitnami's entrypoint script waits for it."""
    if "silent-seconds" in fields:
        return "peer became active"
    return "established TCP streaming connection with remote peer"


#: Maps each zetcd event to a function that returns the equivalent etcd message and may also modify the fields.
_MESSAGES: Final[dict[str, Callable[[EventDict], str]]] = {
    "stopping": _received_signal,
    "leadership changed": _elected,
    "peer became active": _peer_active,
    "cannot start": lambda _: "failed to start etcd",
    MemberRemoved.text: lambda _: "the member has been permanently removed from the cluster",
}
