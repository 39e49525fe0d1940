"""Tests that the current version can read users, limits, encrypted disks and archives from earlier releases."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from tests.compatibility.directories import unpack
from tests.compatibility.features import (
    ARCHIVE,
    ARCHIVE_KEY,
    DISK_KEYS,
    cluster_in,
    everything_of,
    logged_in,
    run,
)
from tests.compatibility.record import OLDER_FORMATS, recorded, releases_since
from tests.integration.cluster import Cluster, Node, wait_until
from zetcd.errors import LimitReached, PermissionDenied

pytestmark = pytest.mark.integration


@contextmanager
def started(cluster: Cluster) -> Iterator[Node]:
    """Run a single member that requires authentication for all reads."""
    (node,) = cluster.nodes

    def is_ready() -> bool:
        node.assert_running()
        status = node.status()
        return status is not None and status.state == "ready"

    with ExitStack() as stack:
        stack.push(cluster)
        node.start()
        wait_until(is_ready, "the member is ready")
        yield node


def archive_options(directory: Path, monkeypatch: pytest.MonkeyPatch) -> list[str | Path]:
    """Return the options needed to read the archive in ``directory``."""
    if not (directory / ARCHIVE_KEY).exists():
        return []
    monkeypatch.setenv("ZETCD_ENCRYPTION_KEY_FILE", str(directory / DISK_KEYS))
    return ["--identity", directory / ARCHIVE_KEY]


@pytest.mark.parametrize(
    ("release", "kind", "end"),
    [
        ("0.2.0", "users", "killed"),
        ("0.2.0", "encrypted", "stopped"),
        ("0.3.0", "users", "killed"),
        ("0.3.0", "encrypted", "stopped"),
        ("0.3.0", "encrypted", "killed"),
        ("0.4.0", "users", "killed"),
        ("0.4.0", "encrypted", "stopped"),
        ("0.5.0", "users", "stopped"),
        ("0.5.0", "encrypted", "killed"),
        ("0.6.0", "users", "killed"),
        ("0.6.0", "encrypted", "stopped"),
        *[(each, "users", "killed") for each in releases_since("0.7.0")],
        *[(each, "encrypted", "stopped") for each in releases_since("0.7.0")],
    ],
)
def test_a_member_opens_whole_and_its_rules_hold(
    release: str, kind: str, end: str, tmp_path: Path
) -> None:
    expected = unpack(recorded(release, "features"), f"{kind}-{end}", tmp_path)
    with started(cluster_in(tmp_path / f"{kind}-{end}")) as node:
        assert everything_of(node, release) == expected
        with logged_in(node, "app") as client:
            with pytest.raises(PermissionDenied):
                client.get(b"last")
            with pytest.raises(LimitReached):
                client.put(b"app/large", bytes(100_000))
        assert node.stop() == 0
    run("zetcd", "check", "--from", "oldest", node.config_path)


@pytest.mark.parametrize("release", releases_since("0.2.0"))
@pytest.mark.parametrize("kind", ["users", "encrypted"])
def test_an_archive_is_restored_whole(
    release: str, kind: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    expected = unpack(recorded(release, "features"), f"{kind}-killed", tmp_path)
    directory = tmp_path / f"{kind}-killed"
    options = archive_options(directory, monkeypatch)
    run("zetcd", "backup", "verify", directory / ARCHIVE, *options)
    keys = f'encryption-key-file = "{directory / DISK_KEYS}"' if options else ""
    cluster = Cluster(tmp_path / "restored", 1, keys)
    (node,) = cluster.nodes
    options += ["--data-dir", node.data_dir, "--name", node.name]
    options += ["--initial-cluster", f"{node.name}={node.peer_url}"]
    options += ["--initial-advertise-peer-urls", node.peer_url]
    run("zetcd", "backup", "restore", "--from", directory / ARCHIVE, "--bump-revision=0", *options)
    # Since 0.4.0, HashKV excludes history, except for revisions that predate a restore (see `zetcd.core.mvcc.hash`).
    differs = dict.fromkeys(["members"] if release in OLDER_FORMATS else ["members", "hashes"])
    with started(cluster):
        assert everything_of(node, release) | differs == expected | differs


@pytest.mark.parametrize("release", releases_since("0.2.0"))
def test_an_archive_is_continued_after_the_upgrade(release: str, tmp_path: Path) -> None:
    expected = unpack(recorded(release, "features"), "users-stopped", tmp_path)
    archive = tmp_path / "users-stopped" / ARCHIVE
    with started(cluster_in(tmp_path / "users-stopped")) as node:
        with logged_in(node) as client:
            client.put(b"last", b"2")
            # Write again, because an entry's commit is only recorded in the log along with the next entry.
            client.put(b"next", b"")
        assert node.stop() == 0
    run("zetcd", "backup", "run", node.config_path, "--to", archive, "--once")
    shown = run("zetcd", "backup", "log", archive, "last", "--json")
    revisions = [json.loads(each)["mod_revision"] for each in shown.splitlines()]
    assert revisions[-1] == expected["revision"] + 1
    assert len(revisions) == 2
