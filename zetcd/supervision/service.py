"""Detects how this member was launched, so that the verdict can suggest the right commands."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

from zetcd.config import Config
from zetcd.config.installation import setup_directory
from zetcd.messages.health import Service


def service_of(
    config: Config, *, notifies: bool, cgroups: Path = Path("/proc/self/cgroup")
) -> Service:
    """Detect the service that runs this member.

    ``notifies`` is true if a service manager is expecting a readiness notification.
    """
    unit, is_set_up = "", setup_directory(config) is not None
    with suppress(OSError, ValueError):
        names = [line.rpartition("/")[2] for line in cgroups.read_text().splitlines()]
        unit = next((each for each in names if each.endswith(".service")), "")
    # Without ``notifies``, the systemd unit may belong to cron or a terminal rather than to this member.
    if notifies or unit == "zetcd.service":
        return Service(unit=unit.removesuffix(".service") or "zetcd", is_set_up=is_set_up)
    home = Path(config.data_dir).absolute().parent
    with suppress(OSError):
        # Detect the directory layout used by `zetcd local`, even if the node was restarted manually.
        if (
            home.name == config.name
            and str(home).isprintable()
            and (home / "config.toml").is_file()
        ):
            return Service(
                "", str(home.parent), has_log_files=(home / "log").is_file(), is_set_up=is_set_up
            )
    return Service(unit="", is_set_up=is_set_up)
