"""Generates the systemd units. Tests check that the member and replicator units match those in deploy/."""

from __future__ import annotations

import json
import re
from typing import Final

from zetcd.setup.host import Host, program
from zetcd.setup.secret import ArchiveAccess
from zetcd.standby import variables

#: The environment file that contains the object store credentials. systemd reads it as root.
ARCHIVE_VARIABLES: Final = "archive.env"

MEMBER: Final = """\
[Unit]
Description=zetcd, a replicated key-value store
Wants=network-online.target
After=network-online.target

[Service]
# The member is ready once it has joined the cluster and is serving clients. Replaying a large log can take minutes.
Type=notify
TimeoutStartSec=infinity
User=zetcd
Group=zetcd
ExecStart={command}
# Reloading is a no-op that lets logrotate scripts succeed. The member reopens its log file automatically.
ExecReload=/bin/kill -HUP $MAINPID

Restart=on-failure
RestartSec=5
# These errors require manual action: usage (2), configuration (3), corruption (4), data directory (7), removed (10).
RestartPreventExitStatus=2 3 4 7 10
KillMode=mixed
# Allow time for the member to save its store to disk during shutdown.
TimeoutStopSec=90

# Create /var/lib/zetcd, accessible only to the member.
StateDirectory=zetcd
StateDirectoryMode=0700
# Create /run/zetcd, where the store is kept while it fits in memory. It must be preserved if the member is killed.
RuntimeDirectory=zetcd
RuntimeDirectoryMode=0700
RuntimeDirectoryPreserve=yes
# Create /var/log/zetcd for log files and the audit log.
LogsDirectory=zetcd
LogsDirectoryMode=0750
# Each client connection uses one file descriptor.
LimitNOFILE=65536
# Allow [raft] nice = -5, which gives heartbeats priority over other work.
LimitNICE=-5
OOMScoreAdjust=-900

NoNewPrivileges=yes
PrivateTmp=yes
ProtectHome=yes
ProtectSystem=strict

[Install]
WantedBy=multi-user.target
"""

REPLICATOR: Final = """\
[Unit]
Description=Replicator of a zetcd standby
Wants=network-online.target
After=network-online.target

[Service]
# The replicator must be running before the snapshot is taken and restored.
Type=notify
User=zetcd
Group=zetcd
# This file sets ZETCD_STANDBY_FROM and the credentials for the source cluster.
EnvironmentFile={variables}
ExecStart={command}

Restart=on-failure
RestartSec=1
# Do not restart after errors that require manual intervention: usage (2) and configuration (3).
RestartPreventExitStatus=2 3

NoNewPrivileges=yes
ProtectHome=yes

[Install]
WantedBy=multi-user.target
"""

_ARCHIVER: Final = """\
[Unit]
Description=Continuous backup of zetcd
# At shutdown, stop after the member but before the network, so that the final changes are archived.
Before=zetcd.service
After=network.target
{mounts}
[Service]
User=zetcd
Group=zetcd
EnvironmentFile={variables}
ExecStart={command}

Restart=on-failure
RestartSec=5
# These errors require manual action: usage (2), configuration (3), corruption (4), data directory (7).
RestartPreventExitStatus=2 3 4 7
# Run at a lower CPU priority than the member.
Nice=10

NoNewPrivileges=yes
ProtectHome=yes

[Install]
WantedBy=multi-user.target
"""

_RENEWAL: Final = """\
[Unit]
Description=Renewal of zetcd's certificates
# The certificates may have expired while the machine was off.
Before=zetcd.service

[Service]
Type=oneshot
ExecStart={command}
TimeoutStartSec=60

NoNewPrivileges=yes
ProtectHome=yes
ProtectSystem=strict
ReadWritePaths={directory}

[Install]
WantedBy=zetcd.service
"""

_RENEWAL_TIMER: Final = """\
[Unit]
Description=Daily renewal of zetcd's certificates

[Timer]
OnCalendar=daily
OnClockChange=yes

[Install]
WantedBy=timers.target
"""


def exec_line(*arguments: str) -> str:
    """Return the value of ``ExecStart=`` that runs zetcd with exactly these arguments."""
    return " ".join(_word(each).replace("$", "$$") for each in (*program(), *arguments))


def _word(text: str) -> str:
    is_plain = re.fullmatch(r"[\w./:=-]+", text)
    return text if is_plain else json.dumps(text, ensure_ascii=False).replace("%", "%%")


def member_unit(host: Host) -> str:
    """Return the contents of ``zetcd.service``."""
    return MEMBER.format(command=exec_line("supervise", str(host.config_file)))


def standby_units(host: Host) -> dict[str, str]:
    """Return the systemd units for a standby machine, keyed by file name."""
    replicator = REPLICATOR.format(
        variables=host.directory / variables.FILE_NAME,
        command=exec_line("standby", "run", str(host.config_file)),
    )
    return {"zetcd.service": member_unit(host), "zetcd-standby.service": replicator}


def archiver_arguments(host: Host, access: ArchiveAccess) -> tuple[str, ...]:
    """Return the archiver's command-line arguments. The only key they contain is the archive's public key."""
    target = ("--to", access.url, "--recipient", access.recipient)
    return ("backup", "run", str(host.config_file), *target, "--keep", "7d", "--keep-daily", "30")


def units_of(host: Host, access: ArchiveAccess) -> dict[str, str]:
    """Return all systemd units for a machine that runs a member, keyed by file name."""
    return {
        "zetcd.service": member_unit(host),
        "zetcd-archive.service": _ARCHIVER.format(
            mounts=f"RequiresMountsFor={_word(access.url)}\n" if access.directory else "",
            variables=host.directory / ARCHIVE_VARIABLES,
            command=exec_line(*archiver_arguments(host, access)),
        ),
        "zetcd-renew.service": _RENEWAL.format(
            command=exec_line("renew"), directory=host.directory
        ),
        "zetcd-renew.timer": _RENEWAL_TIMER,
    }
