"""Generates the systemd units. Tests check that the member and replicator units match those in deploy/."""

from __future__ import annotations

import json
import re
import shlex
from typing import Final

from zetcd.config.installation import (
    CREDENTIALS_NAME,
    RECIPIENT_VARIABLE,
    TARGET_NAME,
    URL_VARIABLE,
)
from zetcd.setup.host import Host, program
from zetcd.standby import variables

ARCHIVER: Final = "zetcd-archive.service"
#: The environment file in which the administrator sets how long the archive keeps its backups.
RETENTION_NAME: Final = "archive-retention.env"
RETENTION_VARIABLE: Final = "ZETCD_ARCHIVE_RETENTION"
RETENTION: Final = "--keep 7d --keep-daily 30"
_ARCHIVER_FILES: Final = (CREDENTIALS_NAME, TARGET_NAME, RETENTION_NAME)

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
# Record where the data is, so that the member does not start without that disk. "+" runs this as root.
ExecStartPost=-+{record}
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
# Create /run/zetcd, which holds the store unless /dev/shm has more room. It must be preserved after a kill.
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
# Do not depend on the archive's mount, or the member would wait for it. The archiver waits for it by itself.

[Service]
User=zetcd
Group=zetcd
{files}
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
    return " ".join(_quote(each).replace("$", "$$") for each in (*program(), *arguments))


def _quote(text: str) -> str:
    is_plain = re.fullmatch(r"[\w./:=-]+", text)
    return text if is_plain else json.dumps(text, ensure_ascii=False).replace("%", "%%")


def member_unit(host: Host) -> str:
    """Return the contents of ``zetcd.service``."""
    file = str(host.config_file)
    return MEMBER.format(
        command=exec_line("supervise", file), record=exec_line("config", "record", file)
    )


def standby_units(host: Host) -> dict[str, str]:
    """Return the systemd units for a standby machine, keyed by file name."""
    replicator = REPLICATOR.format(
        variables=host.directory / variables.FILE_NAME,
        command=exec_line("standby", "run", str(host.config_file)),
    )
    return {"zetcd.service": member_unit(host), "zetcd-standby.service": replicator}


def archiver_unit(host: Host) -> str:
    """Return the contents of ``zetcd-archive.service``."""
    command = exec_line("backup", "run", str(host.config_file))
    return _ARCHIVER.format(
        files="\n".join(f"EnvironmentFile={host.directory / each}" for each in _ARCHIVER_FILES),
        command=f"{command} --to ${{{URL_VARIABLE}}} --recipient ${{{RECIPIENT_VARIABLE}}} ${RETENTION_VARIABLE}",
    )


def archiver_script(host: Host) -> str:
    """Return the shell command that does the job of the archiver's unit."""
    files = "".join(f". {shlex.quote(str(host.directory / each))}; " for each in _ARCHIVER_FILES)
    command = shlex.join(("zetcd", "backup", "run", str(host.config_file)))
    flags = f'--to "${URL_VARIABLE}" --recipient "${RECIPIENT_VARIABLE}" ${RETENTION_VARIABLE}'
    return f"(set -a; {files}exec {command} {flags})"


def retention_in(text: str) -> str:
    """Return the retention flags in a unit, ignoring comments."""
    return " ".join(re.findall(r"--keep(?:-daily|-weekly)?[ =][\w.]+", _without_comments(text)))


def inherited_flags(text: str, recipient: str) -> str:
    """Return a unit's retention flags and, unless it belongs to another cluster, its additional recipients."""
    keys = re.findall(r"--recipient[\s=\\\"']+(age1\w+)", _without_comments(text))
    others = [each for each in keys if each != recipient] if recipient in keys else []
    return " --recipient ".join([retention_in(text), *others])


def _without_comments(text: str) -> str:
    return re.sub(r"(?m)^\s*[#;].*", "", text)


def units_of(host: Host) -> dict[str, str]:
    """Return the systemd units for the member and for the renewal of its certificates, keyed by file name."""
    return {
        "zetcd.service": member_unit(host),
        "zetcd-renew.service": _RENEWAL.format(
            command=exec_line("renew"), directory=host.directory
        ),
        "zetcd-renew.timer": _RENEWAL_TIMER,
    }
