"""Generates instructions for the next step of a migration from etcd.

Each command is printed on its own line, prefixed with a dollar sign.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from zetcd.setup.checks import why_unusable
from zetcd.setup.host import Host
from zetcd.setup.standby.layout import Layout, address_of
from zetcd.standby.local_etcd import LocalEtcd

_UNIT_DIRECTORIES: Final = ("/etc/systemd/system", "/usr/lib/systemd/system")
#: Matches a line that sets ``listen-client-urls`` to a literal value, whether as a flag, an environment variable or a
#: YAML key.
_SETTING: Final = re.compile(
    r"""^[^#\n]*?(listen[-_]client[-_]urls[=: ]+["']?)(https?://[\w.:/,\[\]-]+\d)(?=["'\s]|$)""",
    re.IGNORECASE | re.MULTILINE,
)
#: etcd's new loopback port is its old port plus this offset. If the resulting port is taken, the next free port below
#: the ephemeral range is used.
_HIDDEN_OFFSET: Final = 10_000
_HIDDEN_PORTS: Final = 20_000


def manual_start_instructions(host: Host, *, is_running: bool) -> str:
    """Return instructions for running the member without systemd."""
    file = shlex.quote(str(host.config_file))
    if is_running:
        start = f"Next, stop the member and immediately start it again:\n  $ zetcd supervise {file}"
    else:
        start = "Next, start the replicator and the member, and leave them running:"
        start += f"\n  $ zetcd standby run {file}\n  $ zetcd supervise {file}"
    return f"{start}\nThen continue with:\n  $ {host.command('standby', 'prepare')}"


def prepare_instructions(host: Host, names: Iterable[str], offset_flags: tuple[str, ...]) -> str:
    """Return instructions for preparing the machines that do not have a standby member yet."""
    words = ("zetcd", "standby", "prepare", *offset_flags)
    command = shlex.join(words if host.is_system else (*words, "--dir", "DIRECTORY"))
    return (
        f"Next, run this on each remaining etcd host ({' and '.join(names)}), using the same credentials:\n  $ "
        f"{command}"
    )


def free_port_instructions(host: Host, etcd: LocalEtcd, layout: Layout) -> str:
    """Return instructions for moving etcd to a loopback port and putting the member in front of etcd."""
    first = _HIDDEN_OFFSET + address_of(layout.listen_client_urls[0]).port % _HIDDEN_PORTS
    port = next(e for e in range(first, first + _HIDDEN_PORTS) if not why_unusable("127.0.0.1", e))
    url, unit = f"{layout.scheme}://127.0.0.1:{port}", _unit_of(host, etcd)
    lines = [
        "Once every machine has a standby member, put zetcd in front of etcd, one machine at a time.",
        f"On this machine, set etcd's listen-client-urls to {url} and leave advertise-client-urls unchanged.",
    ]
    if edit := edit_command([Path(etcd.config_file)] if etcd.config_file else _files_of(unit), url):
        lines.append(f"  $ {edit}")
    if not unit:
        lines.append("Restart etcd, then immediately run:")
    again = host.command("standby", "prepare", *(("--restart", unit) if unit else ()))
    return "\n".join([*lines, f"  $ {again}"])


def cut_over(host: Host, etcd: LocalEtcd) -> str:
    """Return instructions for the last two steps of the migration."""
    return (
        "Once zetcd is in front of etcd on every machine, run the cutover on one of the machines:\n"
        f"  $ zetcd standby cutover {shlex.quote(str(host.config_file))}\n"
        f"{retire_instructions(_unit_of(host, etcd))}"
    )


def retire_instructions(unit: str) -> str:
    """Return instructions for stopping etcd permanently.

    A playbook enables a disabled unit again, and overwrites a mask with its own unit file, but leaves a drop-in alone.
    systemd skips a unit whose condition fails without reporting an error, so the playbook continues.
    """
    stop = "When the command prints Done, stop etcd and the replicator on every machine"
    if not unit:
        return f"{stop}. Make sure that no playbook or reboot starts etcd again, because it would serve stale data."
    folder = f"{_UNIT_DIRECTORIES[0]}/{unit}.service.d"
    return (
        f"{stop}, and keep playbooks from starting etcd again:\n"
        f"  $ mkdir -p {folder}\n"
        f"  $ printf '[Unit]\\nConditionPathExists=!/\\n' >{folder}/retired.conf\n"
        f"  $ systemctl disable --now {unit} zetcd-standby\n"
        f"If you ever go back to etcd, undo this with: rm {folder}/retired.conf && systemctl daemon-reload"
    )


def edit_command(files: Iterable[Path], url: str) -> str:
    """Return a shell command that sets etcd's ``listen-client-urls`` to ``url``.

    Return an empty string unless the setting appears on exactly one line in ``files``.
    """
    found = [
        (file, key, value) for file in files for key, value in _SETTING.findall(_text_of(file))
    ]
    if len(found) != 1 or found[0][0].is_relative_to("/proc"):
        return ""
    file, key, value = found[0]
    old = value.replace("[", r"\[")
    return shlex.join(("sed", "-i", f"s|{key}{old}|{key}{url}|", str(file.resolve())))


def _unit_of(host: Host, etcd: LocalEtcd) -> str:
    """Return the name of etcd's systemd unit, if any, ignoring shell and container runtime units."""
    if not host.is_system:
        return ""
    groups = _text_of(Path(f"/proc/{etcd.pid}/cgroup"))
    if found := re.search(r"/([\w@.-]*etcd[\w@.-]*)\.service$", groups, re.MULTILINE):
        return found[1]
    return "etcd" if any(_files_of("etcd")) else ""


def _files_of(unit: str) -> Iterator[Path]:
    """Yield a systemd unit file, its drop-ins, and any environment files that they reference."""
    places = [Path(each, f"{unit}.service") for each in _UNIT_DIRECTORIES]
    main = [each for each in places if each.exists()][:1]
    for file in (*main, *Path(f"{places[0]}.d").glob("*.conf")):
        yield file
        for name in re.findall(r"^EnvironmentFile=-?(.+)$", _text_of(file), re.MULTILINE):
            yield Path(name.replace("%p", unit))


def _text_of(file: Path) -> str:
    with suppress(OSError):
        return file.read_text(errors="replace")
    return ""
