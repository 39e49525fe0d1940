"""Runs a client that writes throughout a test, and checks that no acknowledged write is lost."""

import itertools
import json
import secrets
import subprocess
import sys
from typing import NamedTuple

from tests.kubernetes.rig.waiting import until
from tests.logs import json_lines


class Write(NamedTuple):
    key: str
    revision: int
    #: The Unix time at which the write was acknowledged, in seconds.
    time: float


class Writer:
    def __init__(self, rig, scratch, endpoints, tls=None, program="writing_client"):
        """Start writing. ``tls`` is a directory that contains ca.crt, tls.crt and tls.key."""
        self._rig = rig
        self._program = (sys.executable, "-m", f"tests.kubernetes.rig.{program}")
        self._endpoints = tuple(endpoints)
        self.tls = tls
        self._prefix = f"writer-{secrets.token_hex(3)}-"
        self._output = scratch / f"{self._prefix}acknowledged"
        with self._output.open("w") as output:
            command = (*self._program, "write", self._prefix, tls or "", *endpoints)
            self._process = rig.popen(*command, stdin=subprocess.PIPE, stdout=output)

    @property
    def acknowledged(self):
        return [Write(*line) for line in json_lines(self._output)]

    def await_writes(self, count=5):
        """Wait until ``count`` more writes have been acknowledged."""
        wanted = len(self.acknowledged) + count

        def has_written():
            assert self._process.poll() is None, "the writer has ended"
            return len(self.acknowledged) >= wanted

        until(has_written, f"{count} acknowledged writes", interval=0.2)

    def longest_pause(self, since=0.0):
        """Return the longest gap between acknowledged writes after the time ``since``, in seconds."""
        pairs = itertools.pairwise(each.time for each in self.acknowledged)
        return max(after - before for before, after in pairs if after >= since)

    def stop(self):
        self._process.stdin.close()
        assert self._process.wait() == 0, "the writer has failed"

    def missing(self, endpoints=None):
        """Return the acknowledged writes that are missing or have a different revision on any member."""
        return self._missing(self.acknowledged, self._read(endpoints))

    def check(self, endpoints=None):
        """Stop writing, and assert that all members have the same data, including every acknowledged write."""
        self.stop()
        writes, members = self.acknowledged, self._read(endpoints)
        assert writes, "no write was acknowledged"
        assert self._missing(writes, members) == []
        assert all(a.revision < b.revision for a, b in itertools.pairwise(writes))
        assert len({member["hash"] for member in members}) == 1

    def _read(self, endpoints):
        arguments = (self._prefix, self.tls or "", *(endpoints or self._endpoints))
        lines = self._rig.run(*self._program, "read", *arguments).stdout.splitlines()
        return list(map(json.loads, lines))

    def _missing(self, writes, members):
        return [
            write
            for write in writes
            if any(member["keys"].get(write.key) != write.revision for member in members)
        ]
