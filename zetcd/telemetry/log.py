"""The one structured log of a process; the only place where logging is set up.

Each line is one event with ``node``, ``actor`` and ``term``, as JSON or as text for people. A line
is written with a single system call, so that lines of several actors on one stderr stay whole.
Events below the level cost one call of an empty function.

Cores never import this module: they take an optional ``trace`` callable.
Secrets (tokens, passwords, values of keys) are never passed to it.
"""

from __future__ import annotations

import contextlib
import logging
import os
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Final, cast

import structlog
from structlog.typing import EventDict, FilteringBoundLogger, Processor, WrappedLogger

from zetcd.config import Config
from zetcd.messages.request_text import printable
from zetcd.scalars import Term
from zetcd.telemetry import zap as telemetry_zap
from zetcd.telemetry.etcd_lines import Line

_LEVELS: Final = {
    "debug": logging.DEBUG,
    "info": logging.INFO,
    "warn": logging.WARNING,
    "error": logging.ERROR,
}
#: Fields of several lines, which the program itself has made.
_TRACEBACKS: Final = ("exception", "traceback")
#: Outputs that are not files.
_STREAMS: Final = ("stderr", "default", "stdout")
#: Permission of a log file: it names keys and addresses.
_FILE_MODE: Final = 0o640


class _Context:
    """What every line of this process carries; a process has exactly one."""

    __slots__ = ("actor", "node", "term")

    def __init__(self) -> None:
        self.node = ""
        self.actor = ""
        #: 0 = not known yet, and then not shown.
        self.term: Term = 0

    def add(self, _logger: WrappedLogger, _method: str, event: EventDict) -> EventDict:
        """Put the context between the time and the event's own keys (a structlog processor)."""
        line: EventDict = {
            "ts": event.pop("timestamp", ""),
            "level": event.pop("level", ""),
            "event": event.pop("event", ""),
            "node": self.node,
            "actor": self.actor,
        }
        if self.term:
            line["term"] = self.term
        # A key given with the event itself is the more exact one.
        line.update(event)
        return line


_context: Final = _Context()


def configure(config: Config, *, actor: str) -> None:
    """Set up the log of a node's process as its configuration says."""
    configure_process(
        level=config.log_level,
        log_format=config.log_format,
        outputs=config.log_outputs,
        node=config.name,
        actor=actor,
        logger=config.logger,
    )


def configure_process(
    *,
    level: str = "info",
    log_format: str = "json",
    outputs: tuple[str, ...] = ("stderr",),
    node: str = "",
    actor: str = "",
    logger: str = "native",
) -> None:
    """Set up the log of this process; calling it again replaces the earlier set-up.

    Args:
        level: least severe level shown: debug, info, warn or error.
        log_format: ``json`` or ``console``.
        outputs: ``stderr``, ``stdout`` or paths of files, which are appended to.
        node: name of the member, in every line.
        actor: address of the actor, in every line.
        logger: ``native``, or ``zap`` for lines of etcd's shape.

    Raises:
        OSError: a log file cannot be opened.
    """
    _context.node, _context.actor, _context.term = node, actor, 0
    _writer.open(outputs)
    structlog.configure(
        processors=(
            _zap_processors(log_format)
            if logger == "zap"
            else _processors(log_format, is_terminal=all(os.isatty(each) for each in _writer.files))
        ),
        wrapper_class=structlog.make_filtering_bound_logger(_LEVELS[level]),
        logger_factory=lambda *_: _writer,
        cache_logger_on_first_use=True,
    )
    _catch_library_logs()


def follow_files() -> None:
    """Write to new log files if the old ones were moved away, as logrotate does."""
    _writer.follow()


def close_files() -> None:
    """Close the log files; nothing is logged until the log is configured again."""
    _writer.close()


def set_term(term: Term) -> None:
    """Show ``term`` in every line from now on."""
    _context.term = term


def get_logger() -> FilteringBoundLogger:
    """Return the log of this process."""
    return cast(FilteringBoundLogger, structlog.get_logger())


def say_as_etcd(config: Config, lines: Iterable[Line]) -> None:
    """Log what tools wait for in etcd's log, if this one is to be like it."""
    if config.logger == "zap":
        log = get_logger()
        for line in lines:
            log.info(line.message, **line.fields)


class LineWriter:
    """Writes whole lines to file descriptors, one system call each.

    An output that fails (a closed pipe, a full disk) loses lines; it never stops the process.
    """

    __slots__ = ("_paths", "files")

    def __init__(self, files: tuple[int, ...] = ()) -> None:
        """Write to these file descriptors."""
        self.files = files
        #: Log files that belong to the writer, by descriptor.
        self._paths: dict[int, str] = {}

    def open(self, outputs: Iterable[str]) -> None:
        """Write to what the configuration calls the outputs, instead of everything before.

        Raises:
            OSError: a log file cannot be opened.
        """
        self.close()
        opened = {_open(output): output for output in outputs}
        self.files = tuple(opened)
        self._paths = {file: path for file, path in opened.items() if path not in _STREAMS}

    def close(self) -> None:
        """Write nothing any more, and close the log files."""
        # Their numbers may soon mean other files: nobody may write to them again.
        files, self.files, self._paths = self._paths, (), {}
        for file in files:
            os.close(file)

    def follow(self) -> None:
        """Reopen each log file that is not at its path any more."""
        for file, path in self._paths.items():
            with contextlib.suppress(OSError):
                if not _is_at(file, path):
                    new = _open(path)
                    os.dup2(new, file, inheritable=False)
                    os.close(new)

    def msg(self, line: str) -> None:
        """Write one line."""
        if self._paths:
            self.follow()
        content = line.encode(errors="backslashreplace") + b"\n"
        for file in self.files:
            with contextlib.suppress(OSError):
                os.write(file, content)

    # structlog calls the method named like the level.
    log = debug = info = warning = warn = error = critical = exception = fatal = msg


#: Writes every line of this process. There is one, since loggers keep it for ever.
_writer: Final = LineWriter()


def _is_at(file: int, path: str) -> bool:
    try:
        return os.path.samestat(os.fstat(file), Path(path).stat())
    except FileNotFoundError:
        return False


def _open(output: str) -> int:
    if output in ("stderr", "default"):
        return sys.__stderr__.fileno() if sys.__stderr__ else 2
    if output == "stdout":
        return sys.__stdout__.fileno() if sys.__stdout__ else 1
    return os.open(output, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, _FILE_MODE)


def _processors(log_format: str, *, is_terminal: bool) -> list[Processor]:
    shared: list[Processor] = [
        structlog.processors.add_log_level,
        structlog.processors.TimeStamper(fmt="iso", utc=True),
        _context.add,
    ]
    if log_format == "json":
        return [
            *shared,
            structlog.processors.format_exc_info,
            structlog.processors.JSONRenderer(default=repr),
        ]
    renderer = structlog.dev.ConsoleRenderer(
        colors=is_terminal, timestamp_key="ts", exception_formatter=structlog.dev.plain_traceback
    )
    return [*shared, _escape_texts, renderer]


def _escape_texts(_logger: WrappedLogger, _method: str, event: EventDict) -> EventDict:
    """Keep what clients have sent from controlling the terminal; other values are shown by their repr."""
    return {
        key: printable(value) if isinstance(value, str) and key not in _TRACEBACKS else value
        for key, value in event.items()
    }


def _zap_processors(log_format: str) -> list[Processor]:
    return [
        structlog.processors.add_log_level,
        structlog.processors.TimeStamper(fmt="iso", utc=True),
        telemetry_zap.call_site(),
        _context.add,
        structlog.processors.format_exc_info,
        telemetry_zap.render_json if log_format == "json" else telemetry_zap.render_console,
    ]


class _LibraryHandler(logging.Handler):
    """Hands what libraries log through the standard library to the one log."""

    def emit(self, record: logging.LogRecord) -> None:
        """Log one record under its library's name."""
        get_logger().log(record.levelno, record.getMessage(), library=record.name)


def _catch_library_logs() -> None:
    # Python would print its warnings between the lines of the log.
    logging.captureWarnings(capture=True)
    root = logging.getLogger()
    root.handlers[:] = [each for each in root.handlers if not isinstance(each, _LibraryHandler)]
    root.addHandler(_LibraryHandler(logging.WARNING))
