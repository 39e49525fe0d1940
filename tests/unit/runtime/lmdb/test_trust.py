"""LMDB is believed exactly when no page of it can have been lost."""

import shutil
from pathlib import Path

from zetcd.runtime.files.durable import OSFile, OSFileSystem
from zetcd.runtime.lmdb import trust as lmdb_trust


def _leave_a_page(directory: Path) -> Path:
    page = directory / "data.mdb"
    page.write_bytes(b"page")
    return page


def test_a_new_directory_is_not_trusted_but_usable(tmp_path: Path) -> None:
    """There is nothing to believe on the first start."""
    assert not lmdb_trust.open_directory(tmp_path / "db", "boot-1")
    assert (tmp_path / "db").stat().st_mode & 0o777 == 0o700


def test_the_same_boot_trusts_what_a_killed_process_left(tmp_path: Path) -> None:
    """The kernel still has every page that the dead process wrote."""
    lmdb_trust.open_directory(tmp_path / "db", "boot-1")
    page = _leave_a_page(tmp_path / "db")
    assert lmdb_trust.open_directory(tmp_path / "db", "boot-1")
    assert page.read_bytes() == b"page"


def test_another_boot_discards_what_was_open(tmp_path: Path) -> None:
    """Pages may be missing after the death of the operating system."""
    lmdb_trust.open_directory(tmp_path / "db", "boot-1")
    page = _leave_a_page(tmp_path / "db")
    assert not lmdb_trust.open_directory(tmp_path / "db", "boot-2")
    assert not page.exists()


def test_another_boot_trusts_a_clean_stop_once(tmp_path: Path) -> None:
    """The clean mark ends with the next start, for from then on pages change again."""
    lmdb_trust.open_directory(tmp_path / "db", "boot-1")
    _leave_a_page(tmp_path / "db")
    lmdb_trust.mark_clean(tmp_path / "db")
    assert lmdb_trust.open_directory(tmp_path / "db", "boot-2")
    assert not lmdb_trust.open_directory(tmp_path / "db", "boot-3")


def test_a_directory_without_a_mark_is_discarded(tmp_path: Path) -> None:
    """Nobody vouches for files of unknown origin."""
    (tmp_path / "db").mkdir()
    page = _leave_a_page(tmp_path / "db")
    assert not lmdb_trust.open_directory(tmp_path / "db", "boot-1")
    assert not page.exists()


def test_a_file_that_is_not_there_is_not_trusted(tmp_path: Path) -> None:
    """An incomplete copy of the data directory has the marker only: a checkpoint is needed."""
    lmdb_trust.open_directory(tmp_path / "db", "here")
    _leave_a_page(tmp_path / "db").unlink()
    assert not lmdb_trust.open_directory(tmp_path / "db", "here")


def test_a_file_that_cannot_be_synced_is_discarded(tmp_path: Path) -> None:
    """The disk has refused pages that the dead process wrote; the kernel has forgotten them."""
    lmdb_trust.open_directory(tmp_path / "db", "here")
    page = _leave_a_page(tmp_path / "db")

    class Failing(OSFileSystem):
        def open(self, path: str, *, is_new: bool = False, is_read_only: bool = False) -> OSFile:
            file = super().open(path, is_new=is_new, is_read_only=is_read_only)
            if path == str(page):
                # No system call on it succeeds from now on.
                file.close()
            return file

    assert not lmdb_trust.open_directory(tmp_path / "db", "here", files=Failing())
    assert not page.exists()


def test_who_is_distrusted_does_not_become_clean(tmp_path: Path) -> None:
    """A reader died of the file while its writer was stopping."""
    lmdb_trust.open_directory(tmp_path / "db", "here")
    _leave_a_page(tmp_path / "db")
    assert not lmdb_trust.is_distrusted(tmp_path / "db")
    lmdb_trust.distrust(tmp_path / "db")
    assert lmdb_trust.is_distrusted(tmp_path / "db")
    lmdb_trust.mark_clean(tmp_path / "db")
    assert not lmdb_trust.open_directory(tmp_path / "db", "here")


def test_a_demanded_checkpoint_is_still_demanded_of_a_damaged_file(tmp_path: Path) -> None:
    """What the log no longer holds is not in a shorter one."""
    lmdb_trust.open_directory(tmp_path / "db", "here")
    lmdb_trust.demand_checkpoint(tmp_path / "db", 7)
    lmdb_trust.distrust(tmp_path / "db")
    assert lmdb_trust.required_index(tmp_path / "db") == 7


def test_a_removed_directory_is_distrusted_and_does_not_disturb_the_stop(tmp_path: Path) -> None:
    """Somebody removed the store while the member ran."""
    assert lmdb_trust.is_distrusted(tmp_path / "db")
    lmdb_trust.mark_clean(tmp_path / "db")
    assert not (tmp_path / "db").exists()


def test_another_directory_has_another_witness(tmp_path: Path) -> None:
    """A copy beside the original is not what the dead process wrote to."""
    (tmp_path / "copy").mkdir()
    assert lmdb_trust.witness(tmp_path) == lmdb_trust.witness(tmp_path)
    assert lmdb_trust.witness(tmp_path) != lmdb_trust.witness(tmp_path / "copy")


def test_a_copy_of_an_open_store_that_is_copied_back_is_not_believed(tmp_path: Path) -> None:
    directory = tmp_path / "db"
    directory.mkdir()
    lmdb_trust.open_directory(directory, lmdb_trust.witness(directory))
    lmdb_trust.add_sentinel(directory)
    shutil.copytree(directory, tmp_path / "copy")
    assert lmdb_trust.is_trusted(directory, lmdb_trust.witness(directory))
    shutil.copytree(tmp_path / "copy", directory, dirs_exist_ok=True)
    assert not lmdb_trust.is_trusted(directory, lmdb_trust.witness(directory))
