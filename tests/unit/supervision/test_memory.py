"""Tests that the verdict's record of the cluster's archive and certificate authorities survives restarts."""

from __future__ import annotations

import pytest

from tests.certificates import Authority
from zetcd.config import TransportSecurity
from zetcd.messages.health import ArchiveCondition, ArchiveRecord, NodeCondition
from zetcd.messages.state import (
    ArchiveProgress,
    WalActorState,
)
from zetcd.runtime.files.archive_hold import waited_seconds
from zetcd.runtime.tls.certificate_files import certificate_files
from zetcd.supervision.memory import AuthorityMonitor, ClusterArchive

UNARCHIVED = WalActorState()
ARCHIVING = NodeCondition(archive=ArchiveCondition(), archive_record=ArchiveRecord(1, 7, 1000))


def settled(watch):
    """Wait until the file has been read or written."""
    watch.memory._access.result()
    return watch


def test_a_lost_archiver_is_missed_after_a_restart_until_archiving_is_ended(tmp_path):
    archive = settled(ClusterArchive(tmp_path))
    archive.observe(UNARCHIVED, [ARCHIVING], 0, 1000)
    settled(archive)
    archive = settled(ClusterArchive(tmp_path))
    for now, seconds in ((0, 0), (19, 0), (25, 25)):
        archive.observe(UNARCHIVED, [NodeCondition()], now, 2000)
        assert (archive.record.index, archive.unarchived_seconds) == (7, seconds)
    archive.end()
    archive.observe(UNARCHIVED, [], 26, 2000)
    assert (settled(archive).record.is_archived, archive.unarchived_seconds) == (False, 0)


def test_a_member_that_init_set_up_misses_its_archive_from_the_start(tmp_path):
    archive = settled(ClusterArchive(tmp_path, is_expected=True))
    for index, seconds in ((None, 1), (0, 1), (7, 0)):
        progress = None if index is None else ArchiveProgress(index, 0)
        archive.observe(WalActorState(archive=progress), [], 0, 1000)
        assert settled(archive).unarchived_seconds == seconds


def test_the_administrator_can_end_an_archive_that_was_only_expected(tmp_path):
    archive = settled(ClusterArchive(tmp_path, is_expected=True))
    archive.end()
    archive.observe(UNARCHIVED, [], 0, 1000)
    settled(archive)
    archive = settled(ClusterArchive(tmp_path, is_expected=True))
    archive.observe(UNARCHIVED, [], 100, 1100)
    assert settled(archive).unarchived_seconds == 0


def test_a_restart_of_the_wal_actor_ends_nothing_and_keeps_the_lag(tmp_path):
    (tmp_path / "archived-cluster.json").write_bytes(b"\xff damaged")
    archive = settled(ClusterArchive(tmp_path))
    archive.observe(WalActorState(archive=ArchiveProgress(7, 30)), [], 0, 1000)
    archive.observe(None, [], 1, 1001)
    assert settled(archive).record.is_archived
    assert [waited_seconds(tmp_path, index, 1100) for index in (7, 8)] == [130, 0]


@pytest.mark.parametrize(
    ("story", "warnings"),
    [
        pytest.param("a:a a:a", "..", id="renewal"),
        pytest.param("a:a b:a b:a a:a", ".!!.", id="second authority of the same name"),
        pytest.param("a:a b:b", ".!", id="both files at once"),
        pytest.param("a:a a:b b:b", ".!!", id="one file after the other"),
        pytest.param("a:a restart b:a restart b:a", ".!!", id="with restarts"),
        pytest.param("a:a a:ab b:ab b:b", "....", id="planned"),
        pytest.param("a:a restart b:b", "..", id="down during a planned change"),
        pytest.param("a:a i:a a:a", "...", id="intermediate"),
        pytest.param("a:c a:c restart a:c", "...", id="clients have their own authority"),
        pytest.param("a: i: c:", "..!", id="no trusted file"),
    ],
)
def test_a_certificate_that_leaves_its_authority_is_noticed(tmp_path, story, warnings):
    """Each step specifies the signing CA and the trusted CAs."""
    known = {each: Authority(tmp_path / each) for each in "ab"}
    known |= {"c": Authority(tmp_path, "other"), "i": Authority(tmp_path, "middle", known["a"])}
    watch, seen = settled(AuthorityMonitor(tmp_path)), ""
    for step in story.split():
        if step == "restart":
            watch = settled(AuthorityMonitor(tmp_path))
            continue
        signer, trusted = step.split(":")
        own, bundle = known[signer].issue("member").certificate, tmp_path / "bundle.pem"
        if signer == "i":
            own.write_text(own.read_text() + known["i"].file.read_text())
        bundle.write_text("".join(known[each].file.read_text() for each in trusted))
        security = TransportSecurity(cert_file=str(own), trusted_ca_file=str(bundle))
        seen += "!" if watch.changed(certificate_files(security, "client"), 0) else "."
        settled(watch)
    assert seen == warnings
