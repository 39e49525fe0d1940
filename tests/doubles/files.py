"""An in-memory file system for tests that can lose unsynced data in a simulated crash.

The file system tracks both the content that a running process sees and the content that is guaranteed to be on disk. A
crash mixes the two, as it can on a real machine. Each unsynced page is lost or preserved independently. Directory
changes that have not been synced survive only up to some point in their sequence, because file systems journal them in
order. POSIX does not promise that order, so a crash can also lose selected operations.
"""

from __future__ import annotations

import errno
from collections.abc import Callable, Collection
from functools import partial
from typing import Final

from zetcd.runtime.files.durable import File, ReadFailed

#: The granularity at which unsynced data is lost or preserved in a crash.
PAGE_BYTES: Final = 4096


class _Node:
    """A file's data, independent of its name, like an inode."""

    __slots__ = ("bad_pages", "content", "durable", "page_bytes", "pages")

    def __init__(self, content: bytes = b"", page_bytes: int = PAGE_BYTES) -> None:
        #: The content that readers see.
        self.content = bytearray(content)
        #: The content that is guaranteed to be on disk.
        self.durable = bytearray(content)
        self.page_bytes = page_bytes
        #: The dirty pages, by number. Their visible and durable content may differ.
        self.pages: set[int] = set()
        #: The unreadable pages, by number, in units of `PAGE_BYTES`.
        self.bad_pages: set[int] = set()

    def write(self, content: bytes, offset: int) -> None:
        """Write to the simulated page cache."""
        if len(self.content) < offset:
            self.content.extend(bytes(offset - len(self.content)))
        self.content[offset : offset + len(content)] = content
        last = (offset + max(len(content), 1) - 1) // self.page_bytes
        self.pages.update(range(offset // self.page_bytes, last + 1))

    def sync(self) -> None:
        """Make the cached writes durable."""
        size = self.page_bytes
        self.durable.extend(bytes(len(self.content) - len(self.durable)))
        for page in sorted(self.pages):
            self.durable[page * size : (page + 1) * size] = self.content[
                page * size : (page + 1) * size
            ]
        self.pages.clear()

    def drop_cache(self) -> None:
        """Reload all pages except the dirty ones from the simulated disk."""
        seen, size = self.content, self.page_bytes
        self.content = bytearray(self.durable.ljust(len(seen), b"\0"))
        for page in sorted(self.pages):
            self.content[page * size : (page + 1) * size] = seen[page * size : (page + 1) * size]

    def copy(self) -> _Node:
        """Return an independent copy."""
        other = _Node(bytes(self.content), self.page_bytes)
        other.durable = bytearray(self.durable)
        other.pages = set(self.pages)
        return other

    def after_crash(self, keeps: Callable[[int], bool]) -> _Node:
        """Return the file as it is after a crash. A dirty page survives only if ``keeps`` returns True."""
        left = bytearray(self.durable)
        for page in sorted(self.pages):
            if keeps(page):
                start, end = page * self.page_bytes, (page + 1) * self.page_bytes
                left.extend(bytes(max(0, min(end, len(self.content)) - len(left))))
                left[start:end] = self.content[start:end]
        other = _Node(bytes(left), self.page_bytes)
        other.bad_pages = set(self.bad_pages)
        return other


class MemoryFile:
    """An open file in a `MemoryFileSystem`."""

    __slots__ = ("_is_read_only", "_node", "_system")

    def __init__(self, system: MemoryFileSystem, node: _Node, *, is_read_only: bool) -> None:
        """Open ``node``."""
        self._system = system
        self._node = node
        self._is_read_only = is_read_only

    def pwrite(self, content: bytes, offset: int) -> None:
        """Write to the simulated page cache."""
        assert not self._is_read_only
        self._system.note("pwrite")
        self._node.write(content, offset)

    def pread(self, size: int, offset: int) -> bytes:
        """Return up to ``size`` bytes from ``offset``."""
        self._system.note("pread")
        for page in self._node.bad_pages:
            if offset // PAGE_BYTES <= page <= (offset + size - 1) // PAGE_BYTES:
                raise ReadFailed(errno.EIO, "injected bad sector")
        return bytes(memoryview(self._node.content)[offset : offset + size])

    def fdatasync(self) -> None:
        """Make the content durable."""
        self._system.note("fdatasync", self._node)
        self._system.syncing = None
        self._node.sync()

    def preallocate(self, size: int) -> None:
        """Extend the file with zeros."""
        self._system.note("preallocate")
        missing = size - len(self._node.content)
        if missing > 0:
            self._node.content.extend(bytes(missing))

    def drop_cache(self, offset: int = 0, size: int = 0) -> None:
        """Reload the clean pages from the simulated disk. This always applies to the whole file."""
        self._system.note("drop_cache")
        self._node.drop_cache()

    def wait_for_writeback(self, end: int) -> None:
        """Count the wait. It makes nothing durable."""
        if end > 0:
            self._system.note("wait_for_writeback")

    def size(self) -> int:
        """Return the file size in bytes."""
        return len(self._node.content)

    def close(self) -> None:
        """Release the lock on this file, if there is one."""
        self._system.unlock(self._node)


class MemoryFileSystem:
    """An in-memory file system. Paths are plain strings, and directories exist as soon as they are created."""

    def __init__(self, *, page_bytes: int = PAGE_BYTES) -> None:
        """Create an empty file system.

        Args:
            page_bytes: the granularity of data loss in a crash. Use 512 to model individual sectors.
        """
        self._page_bytes = page_bytes
        self._names: dict[str, _Node] = {}
        self._durable_names: dict[str, _Node] = {}
        #: Directory changes that are not durable yet. Each is a path, its new node or None if the path was removed,
        #: and the number of the operation. Both changes of a rename have the same number.
        self._changes: list[tuple[str, _Node | None, int]] = []
        self._operation = 0
        self._locked: list[_Node] = []
        #: The space available for copies, in bytes.
        self.room_bytes = 1 << 62
        #: Number of calls so far, by kind.
        self.calls: dict[str, int] = {}
        #: Hook that runs before the other hooks, and may let other tasks use the disk.
        self.preempt: Callable[[], None] | None = None
        #: Hook that runs before each disk operation and receives the kind of operation. It may raise `OSError`.
        self.before_call: Callable[[str], None] | None = None
        #: Hook that runs after `before_call`. It may inspect the state but must not change it.
        self.observer: Callable[[str], None] | None = None
        #: The file whose fdatasync is in progress. Only valid inside `before_call`.
        self.syncing: _Node | None = None

    def note(self, kind: str, syncing: _Node | None = None) -> None:
        """Count a call and run the test's hooks, which may inject a failure."""
        if self.preempt is not None:
            self.preempt()
        self.syncing = syncing or self.syncing
        self._operation += 1
        self.calls[kind] = self.calls.get(kind, 0) + 1
        if self.before_call is not None:
            self.before_call(kind)
        if self.observer is not None:
            self.observer(kind)

    def fail_call(self, number: int, error: int = errno.EIO) -> None:
        """Make the ``number``-th call from now, and every call after it, raise ``error``."""
        left = number

        def count_down(kind: str) -> None:
            nonlocal left
            left -= 1
            if left <= 0:
                raise OSError(error, f"injected failure of {kind}")

        self.before_call = count_down

    # --- FileSystem ------------------------------------------------------------------------------

    def make_directory(self, path: str) -> None:
        """Do nothing, because a file can be created at any path."""

    def open(self, path: str, *, is_new: bool = False, is_read_only: bool = False) -> MemoryFile:
        """Open an existing file, or create a file that must not exist yet."""
        self.note("open")
        if is_new:
            if path in self._names:
                raise FileExistsError(errno.EEXIST, "the file exists", path)
            self._rebind(path, _Node(page_bytes=self._page_bytes))
        if path not in self._names:
            raise FileNotFoundError(errno.ENOENT, "no such file", path)
        return MemoryFile(self, self._names[path], is_read_only=is_read_only)

    def list_names(self, directory: str) -> list[str]:
        """Return the names in ``directory``, sorted."""
        self.note("list_names")
        prefix = directory + "/"
        return sorted(path[len(prefix) :] for path in self._names if path.startswith(prefix))

    def rename(self, old_path: str, new_path: str) -> None:
        """Rename a file. After a power loss, one or both of the names exist."""
        self.note("rename")
        self._rebind(new_path, self._names[old_path])
        self._rebind(old_path, None)

    def unlink(self, path: str) -> None:
        """Remove a file."""
        self.note("unlink")
        if path not in self._names:
            raise FileNotFoundError(errno.ENOENT, "no such file", path)
        self._rebind(path, None)

    def sync_directory(self, path: str) -> None:
        """Make the entries of the directory ``path`` durable, without affecting other directories."""
        self.note("sync_directory")
        left: list[tuple[str, _Node | None, int]] = []
        for changed, node, operation in self._changes:
            if changed.rpartition("/")[0] != path:
                left.append((changed, node, operation))
            elif node is None:
                self._durable_names.pop(changed, None)
            else:
                self._durable_names[changed] = node
        self._changes = left

    def free_bytes(self, path: str) -> int:
        """Return `room_bytes`, regardless of ``path``."""
        return self.room_bytes

    def lock(self, path: str) -> File:
        """Acquire the lock, or raise `BlockingIOError` if it is already held."""
        self.note("lock")
        if path not in self._names:
            self._rebind(path, _Node(page_bytes=self._page_bytes))
        node = self._names[path]
        if any(node is each for each in self._locked):
            raise BlockingIOError(errno.EAGAIN, "the lock is taken", path)
        self._locked.append(node)
        return MemoryFile(self, node, is_read_only=True)

    # --- faults ----------------------------------------------------------------------------------

    def unlock(self, node: _Node) -> None:
        """Release the lock on ``node``, if there is one."""
        self._locked = [each for each in self._locked if each is not node]

    def unlock_all(self) -> None:
        """Release all locks, as the kernel does when a process is killed."""
        self._locked.clear()

    def _rebind(self, path: str, node: _Node | None) -> None:
        self._changes.append((path, node, self._operation))
        if node is None:
            del self._names[path]
        else:
            self._names[path] = node

    def unsynced_pages(self) -> list[tuple[str, int]]:
        """Return a sorted list of (path, page number) pairs for all unsynced pages."""
        return sorted((path, page) for path, node in self._names.items() for page in node.pages)

    def unsynced_names(self) -> int:
        """Return the number of unsynced directory changes."""
        return len(self._changes)

    def unsynced_operations(self, directory: str) -> list[int]:
        """Return the numbers of the unsynced creations, renames and removals in ``directory``."""
        return sorted({each for path, _, each in self._changes if path.startswith(directory + "/")})

    def crash(
        self,
        keeps_page: Callable[[str, int], bool],
        *,
        names_kept: int = 0,
        lost_operations: Collection[int] = (),
        directory: str = "",
    ) -> MemoryFileSystem:
        """Return the file system as a new process would find it if the power failed now.

        Args:
            keeps_page: takes the path and number of an unsynced page and returns whether the page reached the disk.
            names_kept: the number of unsynced directory changes that reached the disk, counting from the oldest.
            lost_operations: those of the `unsynced_operations` that are lost even if later ones are kept.
            directory: include only the files in this directory, or all files if empty.
        """
        names = dict(self._durable_names)
        for path, node, operation in self._changes[:names_kept]:
            if operation in lost_operations:
                continue
            if node is None:
                names.pop(path, None)
            else:
                names[path] = node
        left = MemoryFileSystem(page_bytes=self._page_bytes)
        for path, node in names.items():
            if not directory or path.startswith(directory + "/"):
                left._names[path] = node.after_crash(partial(keeps_page, path))
        left._durable_names = dict(left._names)
        return left

    def forget_unsynced(self) -> None:
        """Mark dirty pages as clean without writing them, as Linux does when fdatasync fails.

        The pages remain readable from the cache, but never reach the disk. When called from `before_call`, this method
        affects only the file that is being synced. Otherwise, it affects all files.
        """
        for node in self._names.values() if self.syncing is None else (self.syncing,):
            node.pages.clear()

    def process_crash(self) -> MemoryFileSystem:
        """Return the file system as it is after the process is killed. Nothing is lost and nothing is synced."""
        left = MemoryFileSystem(page_bytes=self._page_bytes)
        copies: dict[int, _Node] = {}

        def copied(node: _Node) -> _Node:
            return copies.setdefault(id(node), node.copy())

        left._names = {path: copied(node) for path, node in self._names.items()}
        left._durable_names = {path: copied(node) for path, node in self._durable_names.items()}
        left._changes = [(path, node and copied(node), each) for path, node, each in self._changes]
        left._operation = self._operation
        return left

    # --- for tests -------------------------------------------------------------------------------

    def content_of(self, path: str) -> bytes:
        """Return the content of a file."""
        return bytes(self._names[path].content)

    def damage(self, path: str, content: bytes) -> None:
        """Overwrite a file in place. The change is immediately durable and is visible through open handles."""
        node = self._names[path]
        node.content, node.durable = bytearray(content), bytearray(content)
        node.pages.clear()

    def spoil(self, path: str, offset: int) -> None:
        """Make all future reads of the page at ``offset`` fail."""
        self._names[path].bad_pages.add(offset // PAGE_BYTES)

    def replace_content(self, path: str, content: bytes) -> None:
        """Simulate damage by replacing a file. The change is immediately durable."""
        self._names[path] = self._durable_names[path] = _Node(content, self._page_bytes)
