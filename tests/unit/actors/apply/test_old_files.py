"""Tests when a member counts its checkpoints and log as encrypted with its key."""

import pytest

from zetcd.actors.apply.old_files import OldFiles
from zetcd.common.keys.encryption import CLEAR, LOG, EncryptionKeys
from zetcd.core.mvcc.state import StoreState
from zetcd.messages.auth import AuthEnableRequest
from zetcd.messages.codec import encode
from zetcd.messages.kv import CompactionRequest, PutRequest
from zetcd.messages.node import ActorRole, Origin, ProposalBatch
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.messages.snapshot import FilesReplaced
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.key_marker import KeyMarker

KEYS = EncryptionKeys([b"o" * 32, b"n" * 32])
OLD, NEW = KEYS.ids
PUT = PutRequest(b"key", b"secret")


def entry(request, key_id, *, is_internal=False):
    batch = ProposalBatch(
        Origin(1, ActorRole.APPLY, 0, 1, 1), 1, (request,), is_internal=is_internal
    )
    KEYS.use(key_id)
    return LogEntry(index=1, term=1, type=EntryType.NORMAL, data=KEYS.encrypt(encode(batch), LOG))


def started(directory, *, is_new=False):
    files = OldFiles(KeyMarker(OSFileSystem(), str(directory)), is_new=is_new)
    files.use_key(NEW, is_store_complete=True)
    return files


def at(index):
    return StoreState(consistent_index=index, applied_term=1)


@pytest.mark.parametrize(
    ("applied", "is_old"),
    [
        (entry(PUT, NEW), False),
        (entry(CompactionRequest(1), CLEAR, is_internal=True), False),
        (entry(PUT, OLD), True),
        (entry(PUT, CLEAR), True),
        (entry(AuthEnableRequest(), CLEAR, is_internal=True), True),
    ],
)
def test_an_entry_without_the_key_is_remembered_across_a_restart(tmp_path, applied, is_old):
    files = started(tmp_path, is_new=True)
    files.prepare_for([applied], 0.0)
    assert files.may_exist == started(tmp_path).may_exist == is_old


def test_a_late_entry_with_the_old_key_outdates_the_answer_and_lengthens_the_pause(tmp_path):
    files = started(tmp_path)
    for index, pause in ((5, 1), (6, 2), (7, 4)):
        assert files.request(at(index), 0.0) == files.request(at(99), 0.0)
        files.prepare_for([entry(PUT, OLD)], 0.0)
        files.replaced(FilesReplaced(index))
        assert (files.may_exist, files.wake_at()) == (True, pause)
    files.replaced(FilesReplaced(files.request(at(8), 0.0).index))
    assert not started(tmp_path).may_exist


def test_a_return_to_an_earlier_key_replaces_the_files_again(tmp_path):
    files = started(tmp_path, is_new=True)
    files.use_key(OLD, is_store_complete=False)
    assert started(tmp_path).may_exist
