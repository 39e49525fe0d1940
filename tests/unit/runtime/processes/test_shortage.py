"""Tests that a lack of file descriptors or memory is never mistaken for damage."""

from __future__ import annotations

import errno
import resource
import signal
import subprocess
import sys
from contextlib import contextmanager

import lmdb
import pytest
import structlog.testing
import zmq

from tests import crashes
from zetcd.actors.run import exit_code_after
from zetcd.common.keys.curve import write_keys
from zetcd.common.threads import NoThread
from zetcd.config import Config
from zetcd.core.repair.policy import Ledger, RepairPolicy
from zetcd.core.wal.record import EntriesRecord
from zetcd.errors import DiskFailed, ExitCode, InvariantViolation, WalCorruption, ZetcdError
from zetcd.messages.node import ActorRole
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.lmdb import trust
from zetcd.runtime.native_keys import NativeKeys
from zetcd.runtime.processes.memory import Memory
from zetcd.runtime.processes.shortage import ShortageWatch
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
        (NoThread(errno.EAGAIN, "start"), False),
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


@contextmanager
def no_descriptors():
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (0, limits[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)


def test_memory_does_not_seem_exhausted_for_lack_of_descriptors():
    memory = Memory()
    before = memory.free_bytes(0)
    with no_descriptors():
        during = memory.free_bytes(0)
    assert during == before


def test_keys_that_cannot_be_opened_for_now_are_no_misconfiguration(tmp_path):
    key_file, _ = write_keys(tmp_path, "node1")
    with pytest.raises(ZetcdError) as raised, no_descriptors():
        NativeKeys(str(key_file), "")
    assert exit_code_after(raised.value, Config(), ActorRole.GATEWAY) is ExitCode.SHORTAGE


def test_keys_that_change_during_a_shortage_are_loaded_after_it(tmp_path):
    key_file, _ = write_keys(tmp_path, "node1")
    keys = NativeKeys(str(key_file), "")
    write_keys(tmp_path, "other")[0].replace(key_file)
    with structlog.testing.capture_logs() as logged, no_descriptors():
        keys.reload_if_changed()
        keys.reload_if_changed()
    assert [each["work"] for each in logged] == ["reloading keys"]
    keys.reload_if_changed()
    assert keys.is_outdated


def output_without_memory(before, during):
    """Run ``during`` in a process that can reuse the stack of an ended thread, but gets no new memory."""
    program = f"""
import os, resource, threading
from zetcd.runtime.files.background import in_background, keep_threads
from zetcd.runtime.processes.shortage import ShortageWatch, log_shortage
from zetcd.runtime.processes.workers import Workers
log_shortage("a background job", "")
{before}
count = len(os.listdir("/proc/self/task"))
in_background(int).result()
while len(os.listdir("/proc/self/task")) > count:
    pass
heap = [bytes(size) for size in range(1, 4000)][::7]
resource.setrlimit(resource.RLIMIT_DATA, (1, 1))
print({during}, flush=True)
os._exit(0)
"""
    done = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, check=False, text=True, timeout=60
    )
    assert done.returncode == 0, done.stderr
    return done.stdout.splitlines()[-1]


def test_a_thread_that_dies_while_it_starts_is_not_awaited():
    assert output_without_memory("", "type(in_background(int).exception()).__name__") == "NoThread"


def test_a_blocked_job_leaves_the_other_lasting_threads_to_later_jobs():
    before = "keep_threads(2); in_background(threading.Event().wait)"
    assert (
        output_without_memory(before, "sum(in_background(lambda: 1).result() for _ in range(99))")
        == "99"
    )


def test_passwords_are_checked_without_new_threads():
    assert output_without_memory("", "Workers(2).run([int, float, list])") == "[0, 0.0, []]"


def test_a_crash_is_explained_by_a_lack_of_memory():
    assert output_without_memory("", "ShortageWatch().explains(-11, 0)") == "True"


def test_only_crashes_during_or_just_after_a_shortage_are_explained_by_it():
    watch = ShortageWatch()
    assert not watch.explains(-signal.SIGABRT, 0)
    with no_descriptors():
        during = [watch.explains(code, 10) for code in (-signal.SIGABRT, ExitCode.DISK)]
    assert during == [True, False]
    assert [watch.explains(-signal.SIGABRT, now) for now in (12, 14)] == [True, False]
