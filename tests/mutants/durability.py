"""Mutants for the write-ahead log, recovery, and messaging between a node's actors."""

from __future__ import annotations

from typing import Final

from tests.mutants.mutant import Edit, Mutant, NamedTests

_BATCH: Final = "zetcd/core/wal/batch.py"
_LOG_SCAN: Final = "zetcd/runtime/files/log_scan.py"
_LOG_STORAGE: Final = "zetcd/runtime/files/log_storage.py"
_MAILBOX: Final = "zetcd/runtime/mailbox.py"
_RUNTIME_DIRECTORY: Final = "zetcd/runtime/files/runtime_directory.py"
_WAL_ACTOR: Final = "zetcd/actors/wal_actor.py"

DURABILITY: Final = (
    Mutant(
        "acknowledge before fdatasync",
        "wal releases the answers as soon as the batch is written",
        (
            Edit(
                _WAL_ACTOR,
                "        if self._storage.write(group):\n            started",
                "        is_due = self._storage.write(group)\n"
                "        is_urgent = self._release(group)\n"
                "        if is_due:\n            started",
            ),
            Edit(_WAL_ACTOR, "        if self._release(group):\n", "        if is_urgent:\n"),
        ),
    ),
    Mutant(
        "no fdatasync",
        "the log is written and never synced",
        (
            Edit(
                _LOG_STORAGE,
                "            self._sync(self._current_file())\n            self._record_synced()",
                "            self._record_synced()",
            ),
        ),
    ),
    Mutant(
        "fdatasync tried again",
        "a failed fdatasync is repeated; the second one succeeds and has written nothing",
        (
            Edit(
                _LOG_STORAGE,
                "            file.fdatasync()\n"
                "        except OSError as error:\n"
                "            self._fail(error)",
                "            file.fdatasync()\n"
                "        except OSError:\n"
                "            file.fdatasync()",
            ),
        ),
    ),
    Mutant(
        "incarnation not durable",
        "a number is given out that may be given out again after the power failed",
        (Edit(_RUNTIME_DIRECTORY, "        os.fdatasync(self._counter)\n", ""),),
        NamedTests(
            ("tests/unit/runtime/files/test_runtime_directory.py",),
            "the simulator numbers its processes itself",
        ),
    ),
    Mutant(
        "recovery believes the page cache",
        "what was written and never synced is read after a restart and counts as durable",
        (
            Edit(
                _LOG_SCAN,
                "                file.fdatasync()\n                file.drop_cache()\n",
                "                pass\n",
            ),
        ),
        NamedTests(
            (
                "tests/unit/runtime/files/test_log_storage.py::test_recovery_reads_the_last_segment_from_the_disk",
            ),
            "few runs lose a page that recovery has read from the cache",
        ),
    ),
    Mutant(
        "new segment not synced",
        "a segment gets its name before its content is durable",
        (
            Edit(
                _LOG_STORAGE,
                "        self._sync(self._file)\n        self._segments[number] = segment",
                "        self._segments[number] = segment",
            ),
        ),
    ),
    Mutant(
        "directory not synced",
        "the name of a new segment is not made durable",
        (
            Edit(
                _LOG_STORAGE,
                "            self._sync_directory()\n        if self.background is not None:",
                "            pass\n        if self.background is not None:",
            ),
        ),
        NamedTests(
            ("tests/unit/runtime/files/test_log_storage.py::test_a_new_log_is_pristine_and_empty",),
            "the power must fail before anything else syncs the directory",
        ),
    ),
    Mutant(
        "torn batch accepted",
        "the checksum of a batch's body is not looked at",
        (
            Edit(
                _BATCH,
                "if google_crc32c.extend(cursor.chain, body) != header.chain "
                "or body[-8:] != END_MARK:",
                "if not body:",
            ),
        ),
        NamedTests(
            ("tests/unit/runtime/files/test_log_storage.py",),
            "a disk tears the very batch that was the last one in one of some 150 clusters",
        ),
    ),
    Mutant(
        "damaged log is cut",
        "a damaged batch that was durable is taken for a torn one",
        (
            Edit(
                _LOG_SCAN,
                "            raise self.error(verdict.reason)\n        return verdict",
                "            return TailVerdict(Tail.TORN, verdict.reason, len(rest))\n"
                "        return verdict",
            ),
        ),
        NamedTests(
            ("tests/unit/runtime/files/test_log_storage.py", "tests/property/test_wal_recovery.py"),
            "simulated disks lose pages and do not damage them",
        ),
    ),
    Mutant(
        "torn batch not zeroed",
        "recovery goes on writing over a torn batch without wiping it",
        (
            Edit(
                _LOG_STORAGE,
                "            self._zero(end.cursor.offset, end.verdict.dirty_bytes)\n",
                "",
            ),
        ),
        NamedTests(
            ("tests/unit/runtime/files/test_log_storage.py::test_recovery_wipes_a_torn_batch",),
            "takes a torn batch, a shorter one in its place, and another crash",
        ),
    ),
    Mutant(
        "receiver's incarnation not checked",
        "a message that was meant for an earlier incarnation of an actor is acted upon",
        (
            Edit(
                "tests/doubles/mailbox.py",
                "if meant_for == self.incarnation and type(message) is not Hello:",
                "if type(message) is not Hello:",
            ),
            Edit(_MAILBOX, "        if meant_for != self.incarnation:\n", "        if False:\n"),
        ),
        NamedTests(
            ("tests/unit/runtime/test_mailbox.py",),
            "what an old message could spoil is mostly told anew by the resync that follows",
        ),
    ),
    Mutant(
        "sender's incarnation not checked",
        "the results of a batch go to whoever now is in the place of its proposer",
        (
            Edit(
                "zetcd/actors/apply/pending_responses.py",
                "if is_of_this_start and self._mailbox.incarnation_of(to) == origin.incarnation:",
                "if is_of_this_start:",
            ),
        ),
        NamedTests(
            ("tests/unit/actors/test_apply_actor.py",),
            "takes two gateways with a batch of the same number: one of several hundred clusters",
        ),
    ),
)
