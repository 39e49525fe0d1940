"""Runs a single zetcd or etcd member on a given data directory, with a heap limit for each process."""

from __future__ import annotations

import contextlib
import http.client
import os
import sys
import time
from pathlib import Path
from typing import Final, Self

import psutil

from bench.guard import Directory
from bench.systems.member import Member, MemberPlan

#: Maximum number of operations per transaction. Large transactions fill a store quickly.
TXN_OPS_MAX: Final = 1_000
_QUOTA_BYTES: Final = 8 * 1024**3
_PATIENCE_SECONDS: Final = 600


class LoneMember:
    """A context manager that starts a single member and stops it on exit."""

    def __init__(self, data: Path, port: int, *, etcd: Path | None, heap_bytes: int) -> None:
        """Set up a member that serves clients on ``port`` and also uses the next two ports.

        ``etcd`` is the path of the etcd binary, or None to run zetcd.
        """
        self.address = f"127.0.0.1:{port}"
        self._data = data
        self._port = port
        self._etcd = etcd
        self._directory = Directory("lone", data.parent)
        command = ("prlimit", f"--data={heap_bytes}", *self._command())
        self._member = Member(MemberPlan("lone", command, self.address), self._directory)
        #: The amount by which summing over all processes overstates memory usage, because forked processes share pages.
        self._shared_bytes = 0

    def _command(self) -> list[str]:
        url, peer = f"http://{self.address}", f"http://127.0.0.1:{self._port + 1}"
        settings = {
            "name": "lone",
            "data-dir": str(self._data),
            "listen-client-urls": url,
            "advertise-client-urls": url,
            "listen-peer-urls": peer,
            "initial-advertise-peer-urls": peer,
            "initial-cluster": f"lone={peer}",
            "quota-backend-bytes": _QUOTA_BYTES,
            "max-txn-ops": TXN_OPS_MAX,
        }
        if self._etcd is not None:
            return [str(self._etcd), *[f"--{key}={value}" for key, value in settings.items()]]
        settings["listen-native-client-urls"] = f"tcp://127.0.0.1:{self._port + 2}"
        lines = [
            f"{key} = {[it] if key.endswith('urls') else it!r}" for key, it in settings.items()
        ]
        file = self._directory.path / "config.toml"
        # Allow enough time to sync the store on shutdown, or every copy of it would be rebuilt from the log.
        file.write_text("\n".join([*lines, "[supervisor]", "drain-seconds = 300"]))
        return [sys.executable, "-m", "zetcd", "supervise", str(file)]

    def __enter__(self) -> Self:
        try:
            self._member.start()
            self.wait_until_healthy()
        except BaseException:
            self.__exit__()
            raise
        self._shared_bytes = self.memory_bytes() - self._proportional_bytes()
        return self

    def wait_until_healthy(self) -> None:
        """Wait until the member is healthy, either after startup or after it finishes a request that timed out."""
        deadline = time.monotonic() + _PATIENCE_SECONDS
        while self.is_running and time.monotonic() < deadline:
            with contextlib.suppress(OSError):
                self.check_health()
                return
            time.sleep(0.1)
        raise RuntimeError(f"the member did not become healthy:\n{self._member.log_tail()}")

    def __exit__(self, *_: object) -> None:
        self._member.stop(_PATIENCE_SECONDS)
        self._directory.remove()

    @property
    def is_running(self) -> bool:
        """Whether the member is still running."""
        return bool(self._member.pid) and not self._member.has_ended()

    def check_health(self) -> None:
        """Request `/health`, and raise OSError if the member is not healthy."""
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=30)) as connection:
            connection.request("GET", "/health")
            if (status := connection.getresponse().status) != http.HTTPStatus.OK:
                raise OSError(f"/health answers {status}")

    def pids(self) -> set[int]:
        """Return the PIDs of all of the member's processes."""
        if not self.is_running:
            return set()
        children = psutil.Process(self._member.pid).children(recursive=True)
        return {self._member.pid, *[each.pid for each in children]}

    def memory_bytes(self) -> int:
        """Return the total anonymous memory of the member's processes."""
        pages = 0
        for pid in self.pids():
            with contextlib.suppress(OSError):
                _, resident, of_files = Path(f"/proc/{pid}/statm").read_text().split()[:3]
                pages += int(resident) - int(of_files)
        return pages * os.sysconf("SC_PAGE_SIZE") - self._shared_bytes

    def _proportional_bytes(self) -> int:
        """Return the anonymous memory with shared pages counted once. This makes the kernel walk every page."""
        texts = [Path(f"/proc/{pid}/smaps_rollup").read_text() for pid in self.pids()]
        return 1024 * sum(int(text.partition("Pss_Anon:")[2].split()[0]) for text in texts)
