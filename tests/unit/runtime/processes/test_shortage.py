"""Tests that a lack of file descriptors or memory is never mistaken for damage."""

from __future__ import annotations

import errno
import subprocess
import sys

import lmdb
import pytest
import zmq

from tests import crashes
from zetcd.actors.run import exit_code_after
from zetcd.config import Config
from zetcd.core.repair.policy import Ledger, RepairPolicy
from zetcd.core.wal.record import EntriesRecord
from zetcd.errors import DiskFailed, ExitCode, InvariantViolation, WalCorruption
from zetcd.messages.node import ActorRole
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.lmdb import trust
from zetcd.supervision.restart_policy import FATAL_EXIT_CODES


def with_attribute(error, name, value):
    setattr(error, name, value)
    return error


@pytest.mark.parametrize(
    ("error", "is_suspected"),
    [
        (OSError(errno.EMFILE, "open"), False),
        (OSError(errno.ENFILE, "open"), False),
        (zmq.ZMQError(errno.EMFILE), False),
        (MemoryError(), False),
        (with_attribute(lmdb.Error("open"), "code", errno.EMFILE), False),
        (with_attribute(lmdb.MemoryError("map"), "code", errno.ENOMEM), False),
        (with_attribute(InvariantViolation(), "__cause__", MemoryError()), False),
        (IndexError(), True),
    ],
)
def test_only_unexplained_crashes_cast_suspicion_on_the_store(tmp_path, error, is_suspected):
    crashes.expect("MemoryError|IndexError")
    code = exit_code_after(error, Config(data_dir=str(tmp_path)), ActorRole.SNAPSHOT)
    assert code not in FATAL_EXIT_CODES
    policy = RepairPolicy(Ledger(), 0)
    found = [
        policy.suspected_damage(ActorRole.SNAPSHOT, code, now, hung=False) for now in (1, 2, 3)
    ]
    assert any(found) is is_suspected


def test_a_sync_that_fails_for_lack_of_memory_still_stops_the_member():
    cause = OSError(errno.ENOMEM, "fdatasync")
    for error in (cause, with_attribute(DiskFailed(), "__cause__", cause)):
        assert exit_code_after(error, Config(), ActorRole.WAL) is ExitCode.DISK


def test_a_store_that_cannot_be_opened_for_lack_of_descriptors_is_kept(tmp_path):
    class Exhausted(OSFileSystem):
        def open(self, path, **how):
            if path.endswith("data.mdb"):
                raise OSError(errno.ENFILE, "no descriptor")
            return super().open(path, **how)

    trust.open_directory(tmp_path, "here")
    (tmp_path / "data.mdb").touch()
    with pytest.raises(OSError, match="no descriptor"):
        trust.open_directory(tmp_path, "here", files=Exhausted())
    assert trust.open_directory(tmp_path, "here")


def test_a_log_entry_that_does_not_fit_into_memory_is_not_damaged():
    program = """
import psutil, resource
from zetcd.core.wal.record import entries_records
from zetcd.messages.raft import EntryType, LogEntry
(record,) = entries_records([LogEntry(term=1, index=1, type=EntryType(0), data=bytes(40 << 20))])
resource.setrlimit(resource.RLIMIT_AS, (psutil.Process().memory_info().vms + (8 << 20),) * 2)
record.entries()
"""
    done = subprocess.run([sys.executable, "-c", program], check=False, capture_output=True)
    assert done.stderr.splitlines()[-1] == b"MemoryError"


def test_a_record_that_declares_an_impossible_length_is_damaged():
    with pytest.raises(WalCorruption):
        EntriesRecord(1, 1, 1, b"\xdd\xff\xff\xff\xff").entries()
