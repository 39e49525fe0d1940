"""Provides read-only, lock-free access to a member's checkpoints and, after a clean shutdown, its store.

A running member's store is never read, because LMDB's reader table does not work across process namespaces, and a hung
reader would keep the member from reusing pages.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Final

import lmdb

from zetcd.common.keys.encryption import CLEAR, EncryptionKeys, key_name
from zetcd.common.scalars import Revision
from zetcd.config.tree import MAP_BYTES_MIN
from zetcd.core.apply.tables import load_encryption_keys
from zetcd.core.checkpoint.checkpoint_format import CheckpointName
from zetcd.errors import CorruptCheckpoint, NotCapable
from zetcd.messages.raft import SnapshotMetadata
from zetcd.offline.scratch import scratch_directory
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.checkpoint import describe_tables
from zetcd.runtime.lmdb.file_names import TABLES_NAME
from zetcd.runtime.lmdb.trust import is_trusted

#: A placeholder for `is_trusted`. It never matches a running member, so the store is only trusted after a clean
#: shutdown.
_UNTRUSTED: Final = "another process"


@contextmanager
def restored_checkpoint(
    files: CheckpointFiles, name: CheckpointName, keys: EncryptionKeys | None, scratch: Path | None
) -> Iterator[LmdbBackend]:
    """Restore a checkpoint into a temporary store under ``scratch``, and yield the store.

    Raises:
        CorruptCheckpoint: the file is damaged.
        MissingEncryptionKey: the checkpoint's encryption key is unavailable.
        OSError: the member has removed the file, or there is not enough disk space.
    """
    with scratch_directory("checkpoint", scratch) as directory:
        files.restore(name, str(directory), keys)
        with closing(_open(directory / TABLES_NAME, keys, has_values=True)) as backend:
            yield backend


def disk_keys_of(files: CheckpointFiles, name: CheckpointName) -> tuple[str, ...]:
    """Return the sorted ids of the disk keys required to read a checkpoint.

    Raises:
        CorruptCheckpoint: the file is damaged.
        OSError: the member has removed the file.
    """
    content = files.verify(name).description.content
    ids = _keys_in_pages(Path(files.path(str(name)))) if content is None else (content.key_id,)
    return tuple(sorted(key_name(each) for each in ids if each != CLEAR))


def _keys_in_pages(path: Path) -> tuple[int, ...]:
    """Return the encryption key ids listed in a format 1 checkpoint.

    The caller must verify the file first, because LMDB does not.
    """
    try:
        with closing(_open(path, None, has_values=False)) as backend, backend.read() as tables:
            return load_encryption_keys(tables)
    except NotCapable:
        raise FileNotFoundError(f"the member has removed {path}") from None
    except lmdb.Error as error:
        raise CorruptCheckpoint(f"{path.name}: {error}") from None


def _open(path: Path, keys: EncryptionKeys | None, *, has_values: bool) -> LmdbBackend:
    return LmdbBackend(
        path,
        map_bytes=MAP_BYTES_MIN,
        readonly=True,
        has_writer=False,
        is_file=True,
        has_values=has_values,
        keys=keys,
    )


def state_at_clean_stop(store_dir: Path) -> tuple[SnapshotMetadata, Revision] | None:
    """Return a member's last applied entry and revision, or None if it has not shut down cleanly."""
    try:
        if not is_trusted(store_dir, _UNTRUSTED):
            return None
        tables = describe_tables(str(store_dir / TABLES_NAME), map_bytes=MAP_BYTES_MIN)
        # Check again in case the member started during the read. A starting member updates the marker before it
        # modifies any page.
        return (tables.snapshot, tables.revision) if is_trusted(store_dir, _UNTRUSTED) else None
    except OSError, NotCapable, lmdb.Error:
        return None
