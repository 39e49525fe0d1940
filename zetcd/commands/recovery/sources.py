"""Reads the members' data for ``zetcd recover`` and ``zetcd survivor``, and shows it as a table."""

import os
import shlex
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

import click
import msgspec

from zetcd.commands.full_disk import full_disks
from zetcd.commands.progress_bars import ProgressBars
from zetcd.common.presence import exists, is_dir
from zetcd.config import Config, config_from_table, load_config
from zetcd.config.loading import read_text
from zetcd.errors import InvalidArgument
lazy from zetcd.common.keys.encryption import KEY_FILE_VARIABLE
lazy from zetcd.offline.candidates import Candidate, Candidates, candidates_at, unheard_members
lazy from zetcd.offline.plan import Obstacles
lazy from zetcd.runtime.tls.certificate_files import certificate_files
lazy from zetcd.supervision.status_query import query_running

SERVICE_CONFIG: Final = Path("/etc/zetcd/config.toml")
_DEFAULT_SOURCES: Final = (Path("default.zetcd"), SERVICE_CONFIG)


def default_source() -> Path:
    """Return the data directory or configuration file to use if none is given."""
    for each in _DEFAULT_SOURCES:
        if exists(each):
            return each
    running = [each.status for each in query_running()]
    if len(running) == 1 and running[0] is not None:
        return Path(running[0].data_dir)
    raise click.UsageError(
        f"{SERVICE_CONFIG} does not exist; specify a member's configuration file or data directory"
    )


def read_source(source: Path, wal_dir: str | None, bars: ProgressBars) -> Candidates:
    """Return the report in a JSON file, or make one for a configuration file or a data directory."""
    if is_dir(source) or source.suffix != ".json":
        return candidates_at(config_of(source, wal_dir), bars.record)
    try:
        return msgspec.json.decode(read_text(source), type=Candidates)
    except (msgspec.DecodeError, ValueError, RecursionError) as error:
        raise InvalidArgument(
            f"{source} does not contain valid output from zetcd survivor -w json: {error}"
        ) from None


def config_of(source: Path, wal_dir: str | None) -> Config:
    """Load a configuration file and use its encryption key, or make a configuration for a data directory."""
    if is_dir(source):
        return config_from_table(
            {"data-dir": str(source), "wal-dir": wal_dir or str(source / "wal")}
        )
    config = load_config(source, checks_place=True)
    if config.encryption_key_file:
        os.environ[KEY_FILE_VARIABLE] = config.encryption_key_file
    return config


def configs_of(sources: Sequence[Path], wal_dir: str | None) -> list[Config]:
    """Return the configuration of each source that is not a report."""
    return [config_of(e, wal_dir) for e in sources if is_dir(e) or e.suffix != ".json"]


def obstacles_of(found: Candidates, configs: Sequence[Config]) -> Obstacles:
    """Look for full disks and expired certificates on this machine, and for members that run unheard."""
    return Obstacles(
        full_disks=tuple(text for each in configs for text in full_disks(each)),
        unheard=() if found.has_quorum else tuple(unheard_members(found)),
        expired=tuple(each.name for each in configs if _has_expired_certificate(each)),
    )


def _has_expired_certificate(config: Config) -> bool:
    files = (
        *certificate_files(config.client_transport_security, "client"),
        *certificate_files(config.peer_transport_security, "peer"),
    )
    return any(each.expires <= time.time() for each in files)


def format_table(rows: list[tuple[str, ...]]) -> Iterator[str]:
    """Yield the rows with their columns aligned."""
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        yield "  ".join(map(str.ljust, row, widths, strict=False)).rstrip()


def member_row(member: Candidate) -> tuple[str, ...]:
    """Return a member's name, state, last entry, term and sources."""
    end = member.recoverable
    state = "running" if member.is_running else "stopped" if end else "not reached"
    if end is None:
        return member.label, state, "unknown", "", ""
    sources = " + ".join(end.sources) if end.index else "nothing"
    lost = f" (lost entries: {end.lost_entries})" if end.lost_entries else ""
    return member.label, state, str(end.index), str(end.term), sources + lost


def plan_command(sources: Sequence[Path], wal_dir: str | None, url: str | None = None) -> str:
    """Return the command that prints the plan for these sources."""
    flags = [*(("--wal-dir", wal_dir) if wal_dir else ()), *(("--archive", url) if url else ())]
    return shlex.join(["zetcd", "recover", *map(str, sources), *flags])
