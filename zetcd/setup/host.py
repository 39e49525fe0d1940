"""Defines the installation paths and performs all changes to a machine's files, system user and services.

In a dry run, changes are printed but not applied.
"""

from __future__ import annotations

import fcntl
import os
import pwd
import shlex
import stat
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from enum import IntEnum
from pathlib import Path
from typing import Final

from zetcd.common.presence import exists, is_dir, is_symlink
from zetcd.errors import ExitCode
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.setup.report import SetupError, print_line

#: The system user that runs the member and the archiver.
USER: Final = "zetcd"
_UNITS: Final = Path("/etc/systemd/system")
#: The timeout for system commands. It is long enough for a member to replay a large log at startup.
_COMMAND_SECONDS: Final = 900
_PROGRESS_SECONDS: Final = 15
_ACL: Final = "system.posix_acl_access"


class FileMode(IntEnum):
    """The file modes that determine who may read a file."""

    ADMINISTRATOR = 0o600
    MEMBER = 0o640
    EVERYBODY = 0o644


class HostBusy(SetupError):
    """Raised when another setup command is already modifying this machine."""


@dataclass(frozen=True)
class Host:
    """The target of a setup command: either the whole machine or the directory specified by ``--dir``."""

    #: The directory that contains the configuration and keys.
    directory: Path
    #: Whether the member runs as a systemd service under the system user.
    is_system: bool
    is_dry_run: bool = False

    @classmethod
    def of(cls, directory: Path | None, *, is_dry_run: bool = False) -> Host:
        """Return a `Host` for the ``--dir`` directory, or for the whole machine if no directory is specified."""
        if directory is not None:
            if not str(directory.resolve()).isprintable() or "," in str(directory.resolve()):
                # Commas are not allowed because the auth-token setting uses them to separate paths.
                text = (
                    f"invalid --dir value {str(directory)!r}: the path must not contain commas or non-printable "
                    "characters"
                )
                raise SetupError(text, ExitCode.USAGE)
            return cls(directory.resolve(), is_system=False, is_dry_run=is_dry_run)
        if os.geteuid() != 0 or not is_dir(Path("/run/systemd/system")):
            lacking = "root" if os.geteuid() else "systemd to be running"
            text = f"this command requires {lacking}, unless you specify --dir DIRECTORY"
            raise SetupError(text, ExitCode.USAGE)
        return cls(Path("/etc/zetcd"), is_system=True, is_dry_run=is_dry_run)

    @property
    def config_file(self) -> Path:
        """The path of the member's configuration file."""
        return self.directory / "config.toml"

    @property
    def secret_file(self) -> Path:
        """The path of the file that contains the cluster's keys."""
        return self.directory / "join.secret"

    @property
    def recovery_file(self) -> Path:
        """The path where ``init`` writes the recovery file. The administrator should move it off the machine."""
        return self.directory / "recovery.secret"

    @property
    def data_dir(self) -> Path:
        """The data directory to use when generating a new configuration."""
        return Path("/var/lib/zetcd/data") if self.is_system else self.directory / "data"

    def command(self, *arguments: str) -> str:
        """Return the shell command for running a setup command against this host."""
        place = () if self.is_system else ("--dir", str(self.directory))
        return shlex.join(("zetcd", *arguments, *place))

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Acquire the lock that excludes other setup commands, or raise `HostBusy` if it is already held.

        If the directory had to be created and nothing is written to it, it is removed afterward.
        """
        if self.is_dry_run:
            yield
            return
        is_new = not exists(self.directory)
        self.directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        descriptor = os.open(self.directory, os.O_RDONLY)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.close(descriptor)
            raise HostBusy(
                f"another zetcd command is modifying {self.directory}; wait for it to finish"
            ) from None
        try:
            yield
        finally:
            if is_new and not any(self.directory.iterdir()):
                self.directory.rmdir()
            os.close(descriptor)

    def announce_change(self, change: str) -> bool:
        """Print a planned change, and return whether the caller should apply it (False in a dry run)."""
        print_line(f"  would {change}" if self.is_dry_run else f"  {change}")
        return not self.is_dry_run

    def write(self, path: Path, content: str | bytes, readers: FileMode) -> bool:
        """Replace a file atomically and durably if its contents differ, and return whether it was changed."""
        data = content.encode() if isinstance(content, str) else content
        if (exists(path) and path.read_bytes() == data) or not self.announce_change(
            f"write {path}"
        ):
            return False
        self._replace(path, data, readers)
        return True

    def write_pair(self, path: Path, certificate: bytes, key: bytes, readers: FileMode) -> None:
        """Write a certificate to ``path``, and its private key to the ``.key`` file beside it.

        One rename replaces both: meanwhile, the key file also holds the certificate, and ``path`` is a link to it.
        A public certificate is not linked, because it would lose its permissions.
        """
        key_file, is_public = path.with_suffix(".key"), readers is FileMode.EVERYBODY
        # An application's existing key keeps its permissions, as the certificate does.
        keeps_access = exists(key_file) and not self.is_system
        owners = FileMode.ADMINISTRATOR if is_public and not keeps_access else readers
        old = key_file.read_bytes() if exists(key_file) else b""
        is_changed = old != key and self.announce_change(f"write {key_file}")
        if is_changed and key not in old:
            if old and exists(path) and not is_public and not is_symlink(path):
                if (present := path.read_bytes()) not in old:
                    self._replace(key_file, old + b"\n" + present, owners)
                link = _partial_for(path)
                link.symlink_to(key_file.name)
                _rename(link, path)
            self._replace(key_file, key + certificate, owners)
        self.write(path, certificate, readers)
        if is_changed:
            self._replace(key_file, key, owners)

    def _replace(self, path: Path, data: bytes, readers: FileMode) -> None:
        partial = _partial_for(path)
        with os.fdopen(os.open(partial, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
            if self.is_system:
                if readers is FileMode.MEMBER:
                    os.fchown(file.fileno(), 0, pwd.getpwnam(USER).pw_gid)
                os.fchmod(file.fileno(), readers)
            else:
                _keep_access(path, file.fileno(), readers)
            file.write(data)
            file.flush()
            os.fsync(file.fileno())
        _rename(partial, path)

    def create(self, path: Path, content: str, readers: FileMode) -> None:
        """Create a file that the administrator may edit later. An existing file is never overwritten."""
        if not exists(path):
            self.write(path, content, readers)
        elif path.read_bytes() != content.encode():
            print_line(f"  keep the existing {path} (it differs from the default)")

    def make_user(self, preferred_id: int = 0) -> None:
        """Create the system user and give it access to the configuration directory.

        The user is assigned the uid ``preferred_id`` if that uid is available.
        """
        if not self.is_system:
            return
        users = pwd.getpwall()
        if all(each.pw_name != USER for each in users):
            is_free = all(each.pw_uid != preferred_id for each in users)
            options = ["--system", "--user-group", "--shell", "/usr/sbin/nologin"]
            options += ["--uid", str(preferred_id)] if is_free else []
            self.run("useradd", *options, "--home-dir", str(self.data_dir.parent), USER)
        if not self.is_dry_run:
            os.chown(self.directory, 0, pwd.getpwnam(USER).pw_gid)
            self.directory.chmod(0o750)

    def chown_to_member(self, directory: Path, *, from_anyone: bool = False) -> None:
        """Make the system user the owner of a directory, but not of its contents. A symbolic link is refused.

        Only a directory of root changes its owner, unless ``from_anyone`` is set.
        """
        if self.is_system and not self.is_dry_run:
            user = pwd.getpwnam(USER)
            descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW)
            try:
                if from_anyone or os.fstat(descriptor).st_uid == 0:
                    os.fchown(descriptor, user.pw_uid, user.pw_gid)
            finally:
                os.close(descriptor)

    def open_state_directory(self) -> None:
        """Let the system user enter /var/lib/zetcd. systemd would do so only after the archiver has started."""
        if self.is_system and not self.is_dry_run:
            self.data_dir.parent.mkdir(mode=0o700, exist_ok=True)
            self.chown_to_member(self.data_dir.parent.resolve())

    @contextmanager
    def creating_data_dir(self, directory: Path) -> Iterator[None]:
        """Let root create a data directory, and then give it to the system user.

        Meanwhile, that user is locked out of the parent directory, so that it cannot redirect root with a link.
        """
        if not self.is_system or self.is_dry_run:
            yield
            return
        parent = directory.parent.resolve()
        is_members = exists(parent) and parent.stat().st_uid == pwd.getpwnam(USER).pw_uid
        if is_members:
            os.chown(parent, 0, 0)
            parent.chmod(0o700)
        try:
            if is_symlink(directory) and directory.lstat().st_uid != 0:
                text = f"{directory} is a symbolic link that root did not create; remove it"
                raise SetupError(text, ExitCode.DATA_DIR)
            yield
            self.run("chown", "-R", "-P", f"{USER}:", str(directory.resolve()))
        finally:
            if is_members:
                self.chown_to_member(parent)

    def can_member_run(self, *command: str) -> bool:
        """Return whether a command succeeds when run as the system user. Always True with ``--dir`` or a dry run."""
        if not self.is_system or self.is_dry_run:
            return True
        user = pwd.getpwnam(USER)
        try:
            subprocess.run(  # noqa: S603 - no shell reads the arguments
                command, user=user.pw_uid, group=user.pw_gid, extra_groups=[],
                cwd="/", capture_output=True, check=True, timeout=_COMMAND_SECONDS,
            )  # fmt: skip
        except OSError, subprocess.SubprocessError:
            return False
        return True

    def unit_file(self, name: str) -> Path:
        """Return the path of a systemd unit."""
        return _UNITS / name

    def is_active(self, unit: str) -> bool:
        """Return whether a service is running."""
        return _output("systemctl", "is-active", unit) == "active"

    def last_lines(self, unit: str) -> str:
        """Return the end of a service's log."""
        return _output("journalctl", "-u", unit, "-n", "6", "-o", "cat")

    def install_units(self, units: Mapping[str, str]) -> None:
        """Write any missing unit files, and enable all of the units to start at boot."""
        for name, text in units.items():
            self.create(self.unit_file(name), text, FileMode.EVERYBODY)
        self.run("systemctl", "daemon-reload")
        self.run("systemctl", "enable", *units)

    def run(self, *command: str) -> None:
        """Run a system command. If it fails, raise a `SetupError` that includes its output."""
        shown = shlex.join(command)
        if not self.announce_change(f"run {shown}"):
            return
        with subprocess.Popen(  # noqa: S603 - no shell reads the arguments
            command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        ) as process:
            for _ in range(_COMMAND_SECONDS // _PROGRESS_SECONDS):
                try:
                    output, _ = process.communicate(timeout=_PROGRESS_SECONDS)
                except subprocess.TimeoutExpired:
                    print_line(f"  still waiting for {shown}")
                    continue
                if process.returncode:
                    raise SetupError(f"{shown} failed: {output.strip()}")
                return
            process.kill()
        raise SetupError(f"{shown} timed out after {_COMMAND_SECONDS} s; check journalctl -e")


def _partial_for(path: Path) -> Path:
    partial = path.with_name(f".{path.name}.partial")
    partial.unlink(missing_ok=True)
    return partial


def _rename(partial: Path, path: Path) -> None:
    partial.replace(path)
    OSFileSystem().sync_directory(str(path.parent))


def _keep_access(path: Path, replacement: int, readers: FileMode) -> None:
    """Give a file's replacement the same owner and, unless it is a secret, the same permissions.

    A new key gets the owner of its certificate. A key that only its group shares stays readable for that group.
    A symbolic link passes on nothing, except for the one that `Host.write_pair` makes.
    """
    is_key = path.suffix == ".key" and exists(path)
    if is_symlink(path) and str(path.readlink()) == f"{path.stem}.key":
        path = path.with_suffix(".key")
    with suppress(FileNotFoundError, PermissionError):
        found = (path if exists(path) else path.with_suffix(".crt")).lstat()
        if stat.S_ISREG(found.st_mode):
            os.fchown(replacement, found.st_uid, found.st_gid)
            private = 0o640 if is_key and found.st_mode & 0o077 == stat.S_IRGRP else 0o600
            os.fchmod(
                replacement, found.st_mode & 0o666 if readers is FileMode.EVERYBODY else private
            )
            if sys.platform == "linux" and readers is FileMode.EVERYBODY:
                with suppress(OSError):
                    os.setxattr(replacement, _ACL, os.getxattr(path, _ACL, follow_symlinks=False))


def _output(*command: str) -> str:
    done = subprocess.run(command, capture_output=True, check=False, timeout=_COMMAND_SECONDS)  # noqa: S603 - no shell
    return done.stdout.decode(errors="replace").strip()


def program() -> tuple[str, ...]:
    """Return a command that runs this zetcd installation regardless of the working directory."""
    script = Path(sys.executable).with_name("zetcd")
    return (str(script),) if exists(script) else (sys.executable, "-P", "-m", "zetcd")
