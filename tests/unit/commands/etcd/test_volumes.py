"""Tests that a container's member never starts empty beside data, or outside the user's volume."""

import re
import shlex
import shutil
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from tests.unit.commands.zetcdutl.etcd_directories import unpack
from zetcd.commands.etcd.command_line import read_command_line
from zetcd.commands.etcd.running import configure
from zetcd.commands.etcd.settings import LauncherError
from zetcd.commands.etcd.volumes import choose_data_dir, mounts_of, refuse_etcd_volume
from zetcd.commands.zetcdutl.main import run
from zetcd.offline.check.member_lock import MemberPaths
from zetcd.offline.rejoin import move_data_aside
from zetcd.runtime.files.mounts import parse_mounts


@pytest.fixture(autouse=True)
def root(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return tmp_path


def configured(*volumes, flags="", is_bitnami=True):
    """Return the configuration of a container whose root is the working directory."""
    root = Path.cwd()
    for each in volumes:
        (root / each).mkdir(parents=True, exist_ok=True)
    settings, _ = read_command_line(flags.split())
    choose_data_dir(
        settings, {root / each: True for each in volumes}, is_bitnami=is_bitnami, root=root
    )
    return configure(settings, {})


def placed(*volumes, **options):
    return str(Path(configured(*volumes, **options).data_dir).relative_to(Path.cwd()))


def write(file):
    Path(file).parent.mkdir(parents=True, exist_ok=True)
    Path(file).touch()


def test_only_the_writable_mounts_of_the_user_count():
    mountinfo = b"""1 0 0:1 / / rw,relatime - overlay overlay rw
2 1 0:2 / /dev/shm rw - tmpfs shm rw
3 1 8:1 /v/a /my\\040data rw,relatime master:1 - ext4 /dev/sda1 rw
4 1 8:1 /v/b /certs ro,relatime - ext4 /dev/sda1 rw
5 1 0:3 / /scratch rw - tmpfs tmpfs rw
6 1 8:1 /v/c /run/secrets rw - ext4 /dev/sda1 rw
"""
    assert mounts_of(parse_mounts(mountinfo)) == {Path("/my data"): True, Path("/scratch"): False}


@pytest.mark.parametrize("is_bitnami", [False, True])
@pytest.mark.parametrize(
    ("volume", "flags", "expected"),
    [
        ("etcd", "--data-dir etcd", "etcd"),
        ("bitnami", "--data-dir bitnami/etcd/data", "bitnami/etcd/data"),
        ("var/lib/etcd", "--name a", "var/lib/etcd/a.etcd"),
        ("var/lib/etcd", "--data-dir relative", "var/lib/etcd/relative"),
        ("default.etcd", "", "default.etcd"),
    ],
)
def test_a_new_member_uses_the_volume(volume, flags, expected, is_bitnami):
    assert placed(volume, flags=flags, is_bitnami=is_bitnami) == expected


def test_the_link_that_etcdutl_makes_is_no_second_member():
    write("default.etcd/member/stamp")
    Path("default.zetcd").symlink_to("default.etcd")
    assert placed(is_bitnami=False) == "default.etcd"


@pytest.mark.parametrize("volume", ["bitnami", "bitnami/etcd", "bitnami/etcd/data"])
def test_the_directory_of_bitnami_needs_a_password_or_the_waiver(volume):
    assert placed(volume) == "bitnami/etcd/data"
    with pytest.raises(LauncherError, match="ETCD_ROOT_PASSWORD"):
        placed(volume, is_bitnami=False)


@pytest.mark.parametrize("file", ["member/snap/db", "member/stamp"])
def test_existing_data_outranks_an_empty_volume(file):
    write(f"var/lib/etcd/default.etcd/{file}")
    assert placed("bitnami/etcd", "var/lib/etcd", is_bitnami=True) == "var/lib/etcd/default.etcd"
    write(f"bitnami/etcd/data/{file}")
    with pytest.raises(LauncherError, match="both"):
        placed("bitnami/etcd", "var/lib/etcd")


@pytest.mark.parametrize(
    ("volume", "flags", "data"),
    [
        ("etcd", "", "etcd"),
        ("etcd", "--data-dir other", "etcd/a/b"),
        ("etcd", "--data-dir etcd", "etcd/data"),
        ("etcd", "--data-dir etcd/zetcd", "etcd"),
        ("var/lib/etcd", "", "var/lib/etcd"),
        ("var/lib/etcd", "--data-dir var/lib/etcd", "var/lib/etcd/default.etcd"),
        ("bitnami/etcd", "", "bitnami/etcd"),
        ("bitnami/etcd", "--data-dir bitnami/etcd/other", "bitnami/etcd/data"),
    ],
)
def test_data_in_another_directory_is_named(root, volume, flags, data):
    write(f"{data}/member/snap/db")
    with pytest.raises(LauncherError, match=re.escape(f"--data-dir to {root / data}") + "$"):
        placed(volume, flags=flags)


def test_members_can_share_a_volume():
    write("shared/a/member/stamp")
    assert placed("shared", flags="--data-dir shared/b") == "shared/b"


@pytest.mark.parametrize("volume", ["etcd", "var/lib/etcd"])
def test_a_member_can_rejoin_below_the_stale_files_of_etcd(volume):
    write(f"{volume}/member/snap/db")
    flags = f"--data-dir {volume}/zetcd --initial-cluster-state existing"
    assert placed(volume, flags=flags) == f"{volume}/zetcd"


def test_a_member_with_a_separate_log_keeps_its_directory():
    write("etcd/member/stamp")
    write("etcd/zetcd/member/stamp")
    assert placed("etcd", flags="--data-dir etcd --wal-dir log") == "etcd"


def test_an_empty_volume_is_not_ignored(root):
    write("etcd/.gitkeep")
    with pytest.raises(LauncherError, match=re.escape(f"--data-dir to {root}/etcd,")):
        placed("etcd")


def test_a_member_without_a_data_volume_warns():
    write("certs/ca.crt")
    with capture_logs() as said:
        assert placed("certs", is_bitnami=False) == "default.etcd"
    assert "not on a volume" in said[0]["event"]


@pytest.fixture
def imported(root, capsys):
    """Import a volume of etcd with the command that the refusal prints."""
    unpack(root / "recorded")
    shutil.copytree(root / "recorded/recovered", "bitnami/etcd/data")
    with pytest.raises(LauncherError) as caught:
        refuse_etcd_volume(configured("bitnami/etcd"))
    assert run(shlex.split(str(caught.value).split("zetcdutl ")[1].split("   ")[0])) == 0
    assert "stale" in capsys.readouterr().err
    return root / "bitnami/etcd/data"


def test_the_unchanged_service_uses_the_import(imported):
    config = configured("bitnami/etcd", flags="--wal-dir /log-of-etcd")
    assert (config.data_dir, config.wal_dir) == (f"{imported}/zetcd", f"{imported}/zetcd/wal")
    assert not (imported / "member/wal/zetcd.wal").exists()
    shutil.rmtree(imported / "member")
    assert placed("bitnami/etcd") == "bitnami/etcd/data/zetcd"
    assert (imported / "member/wal/zetcd.wal").exists()


@pytest.mark.parametrize("aside", ["zetcd.before-recovery-1", "old"])
def test_an_imported_member_starts_empty_only_to_join_its_cluster(imported, aside):
    (imported / "zetcd").rename(imported / aside)
    flags = f"--initial-cluster-state existing --wal-dir {imported}/member/wal"
    if aside == "old":
        assert configured("bitnami/etcd", flags=flags).data_dir == str(imported)
        (imported / "zetcd").mkdir()
    with pytest.raises(LauncherError, match="initial-cluster-state"):
        refuse_etcd_volume(configured("bitnami/etcd"))
    assert configured("bitnami/etcd", flags=flags).wal_dir == f"{imported}/zetcd/wal"
    write(imported / "zetcd/member/stamp")
    assert placed("bitnami/etcd") == "bitnami/etcd/data/zetcd"


def test_an_imported_member_keeps_its_directory_after_a_recovery(imported):
    move_data_aside(MemberPaths.of_config(configured("bitnami/etcd")))
    assert configured("bitnami/etcd").data_dir == f"{imported}/zetcd"


def test_an_import_is_not_used_after_etcd_has_run_again(root, imported):
    shutil.copy(root / "recorded/killed/member/snap/db", imported / "member/snap/db")
    with pytest.raises(LauncherError, match="since the import"):
        placed("bitnami/etcd")
