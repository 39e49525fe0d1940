"""Tests that an LMDB store is trusted if and only if none of its pages could have been lost."""

from __future__ import annotations

import shutil
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest

from zetcd.runtime.files.durable import OSFile, OSFileSystem
from zetcd.runtime.lmdb import trust as lmdb_trust
from zetcd.runtime.lmdb.trust import mount_of


def _leave_a_page(directory: Path) -> Path:
    page = directory / "data.mdb"
    page.write_bytes(b"page")
    return page


def test_a_new_directory_is_not_trusted_but_usable(tmp_path: Path) -> None:
    """On the first start, there is no existing store to trust."""
    assert not lmdb_trust.open_directory(tmp_path / "db", "boot-1")
    assert (tmp_path / "db").stat().st_mode & 0o777 == 0o700


def test_the_same_boot_trusts_what_a_killed_process_left(tmp_path: Path) -> None:
    """Without a reboot, the kernel still has every page that the killed process wrote."""
    lmdb_trust.open_directory(tmp_path / "db", "boot-1")
    page = _leave_a_page(tmp_path / "db")
    assert lmdb_trust.open_directory(tmp_path / "db", "boot-1")
    assert page.read_bytes() == b"page"


def test_another_boot_discards_what_was_open(tmp_path: Path) -> None:
    """Pages may have been lost if the operating system crashed."""
    lmdb_trust.open_directory(tmp_path / "db", "boot-1")
    page = _leave_a_page(tmp_path / "db")
    assert not lmdb_trust.open_directory(tmp_path / "db", "boot-2")
    assert not page.exists()


def test_another_boot_trusts_a_clean_stop_once(tmp_path: Path) -> None:
    """The next start clears the clean shutdown marker, because pages are about to be modified again."""
    lmdb_trust.open_directory(tmp_path / "db", "boot-1")
    _leave_a_page(tmp_path / "db")
    lmdb_trust.mark_clean(tmp_path / "db")
    assert lmdb_trust.open_directory(tmp_path / "db", "boot-2")
    assert not lmdb_trust.open_directory(tmp_path / "db", "boot-3")


def test_a_directory_without_a_mark_is_discarded(tmp_path: Path) -> None:
    """Files of unknown origin cannot be trusted."""
    (tmp_path / "db").mkdir()
    page = _leave_a_page(tmp_path / "db")
    assert not lmdb_trust.open_directory(tmp_path / "db", "boot-1")
    assert not page.exists()


def test_a_file_that_is_not_there_is_not_trusted(tmp_path: Path) -> None:
    """An incomplete copy of the data directory may contain only the marker, so a checkpoint is required."""
    lmdb_trust.open_directory(tmp_path / "db", "here")
    _leave_a_page(tmp_path / "db").unlink()
    assert not lmdb_trust.open_directory(tmp_path / "db", "here")


def test_a_file_that_cannot_be_synced_is_discarded(tmp_path: Path) -> None:
    """The dead process's pages could not be written to disk, and the kernel has discarded them."""
    lmdb_trust.open_directory(tmp_path / "db", "here")
    page = _leave_a_page(tmp_path / "db")

    class Failing(OSFileSystem):
        def open(self, path: str, *, is_new: bool = False, is_read_only: bool = False) -> OSFile:
            file = super().open(path, is_new=is_new, is_read_only=is_read_only)
            if path == str(page):
                # Make every subsequent system call on the file fail.
                file.close()
            return file

    assert not lmdb_trust.open_directory(tmp_path / "db", "here", files=Failing())
    assert not page.exists()


def test_who_is_distrusted_does_not_become_clean(tmp_path: Path) -> None:
    """The store file caused a reader to crash while the writer was shutting down."""
    lmdb_trust.open_directory(tmp_path / "db", "here")
    _leave_a_page(tmp_path / "db")
    assert not lmdb_trust.is_distrusted(tmp_path / "db")
    lmdb_trust.distrust(tmp_path / "db")
    assert lmdb_trust.is_distrusted(tmp_path / "db")
    lmdb_trust.mark_clean(tmp_path / "db")
    assert not lmdb_trust.open_directory(tmp_path / "db", "here")


def test_a_demanded_checkpoint_is_still_demanded_of_a_damaged_file(tmp_path: Path) -> None:
    """An older checkpoint would be missing entries that are no longer in the log."""
    lmdb_trust.open_directory(tmp_path / "db", "here")
    lmdb_trust.require_checkpoint(tmp_path / "db", 7)
    lmdb_trust.distrust(tmp_path / "db")
    assert lmdb_trust.required_index(tmp_path / "db") == 7


def test_a_removed_directory_is_distrusted_and_does_not_disturb_the_stop(tmp_path: Path) -> None:
    """The store was deleted while the member was running."""
    assert lmdb_trust.is_distrusted(tmp_path / "db")
    lmdb_trust.mark_clean(tmp_path / "db")
    assert not (tmp_path / "db").exists()


def test_another_directory_has_another_witness(tmp_path: Path) -> None:
    """A copy of the directory must not be mistaken for the original that the dead process wrote to."""
    (tmp_path / "copy").mkdir()
    assert lmdb_trust.trust_token(tmp_path) == lmdb_trust.trust_token(tmp_path)
    assert lmdb_trust.trust_token(tmp_path) != lmdb_trust.trust_token(tmp_path / "copy")


def test_a_copy_of_an_open_store_that_is_copied_back_is_not_believed(tmp_path: Path) -> None:
    directory = tmp_path / "db"
    directory.mkdir()
    lmdb_trust.open_directory(directory, lmdb_trust.trust_token(directory))
    lmdb_trust.add_sentinel(directory)
    shutil.copytree(directory, tmp_path / "copy")
    assert lmdb_trust.is_trusted(directory, lmdb_trust.trust_token(directory))
    shutil.copytree(tmp_path / "copy", directory, dirs_exist_ok=True)
    assert not lmdb_trust.is_trusted(directory, lmdb_trust.trust_token(directory))


# --- mounts ---------------------------------------------------------------------------------------


def test_the_same_mount_has_the_same_name(tmp_path: Path) -> None:
    (tmp_path / "below").mkdir()
    assert mount_of(tmp_path) == mount_of(tmp_path / "below")


def test_a_mount_has_a_name_where_a_container_denies_access_to_sysfs() -> None:
    hide = "mount -t tmpfs -o mode=0 none /sys/dev || exit 77"
    script = f'{hide}; exec setpriv --bounding-set=-dac_override,-dac_read_search "$0" -c "$1"'
    show = "import pathlib, zetcd.runtime.lmdb.trust as trust; print(trust.mount_of(pathlib.Path('/usr')))"
    command = ["unshare", "--mount", "sh", "-c", script, sys.executable, show]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode == 77 or done.stderr.startswith("unshare:"):
        pytest.skip(f"mounting is not allowed here: {done.stderr.strip()}")
    assert done.stdout.startswith(("mount-", "unknown-")), done.stderr


@pytest.mark.parametrize("kind", ["tmpfs", "ext4"])
def test_a_mount_after_another_has_another_name(tmp_path: Path, kind: str) -> None:
    image, place = tmp_path / "image", tmp_path / "place"
    place.mkdir()
    mount = f"mount -t tmpfs none {place}"
    if kind == "ext4":
        if shutil.which("mkfs.ext4") is None:
            pytest.skip("needs mkfs.ext4")
        image.touch()
        with image.open("r+b") as file:
            file.truncate(16 << 20)
        subprocess.run(["mkfs.ext4", "-q", str(image)], check=True)
        mount = f"mount -o loop {image} {place}"
    show = textwrap.dedent(f"""
        import pathlib, zetcd.runtime.lmdb.trust
        place = pathlib.Path({str(place)!r})
        print(place.stat().st_ino, zetcd.runtime.lmdb.trust.mount_of(place))
        print(zetcd.runtime.lmdb.trust.trust_token(place))
    """)
    script = f'for _ in 1 2; do {mount} || exit 77; "$0" -c "$1"; umount {place}; done'
    command = ["unshare", "--mount", "sh", "-c", script, sys.executable, show]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        pytest.skip(f"mounting is not allowed here: {done.stderr.strip()}")
    first, its_store, second, another_store = (line.split() for line in done.stdout.splitlines())
    assert first[0] == second[0]
    assert first[1] != second[1]
    # The boot id and inode are unchanged, and so is the device number unless other mounts come and go. If only those
    # were checked, a store that had lost unsynced data would be trusted.
    assert (its_store[0], its_store[2]) == (another_store[0], another_store[2])
    assert its_store != another_store
