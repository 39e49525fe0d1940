"""Tests that members which were restored without a member list do not start as separate clusters."""

from __future__ import annotations

import hashlib
import re
import shlex
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
from click.testing import CliRunner

from tests.unit.backup.archives import archive, archive_of
from tests.unit.backup.history import History
from tests.unit.core.etcd_snapshot.stores import exported, sample
from zetcd.commands.main import main
from zetcd.commands.zetcdutl.main import run
from zetcd.config import load_config
from zetcd.config.tree import MemberIdentity
from zetcd.errors import ConfigError, ExitCode
from zetcd.offline.check.member_lock import MemberPaths
from zetcd.offline.lone_member import force_single_member
from zetcd.runtime.files.stamps import MemberDirectories, stamp_start
from zetcd.runtime.files.unlisted import unlisted_problems
from zetcd.supervision.identity import log_identity, resolve_identity

ALONE = "a=http://127.0.0.1:1"
ALL = f"{ALONE},b=http://127.0.0.1:2,c=http://127.0.0.1:3"
RESTORE = "zetcdutl snapshot restore 'a $(file).db'"


def typed(command):
    program, *words = shlex.split(command)
    if program == "zetcdutl":
        assert run(words) == 0
    else:
        done = CliRunner().invoke(main, words, prog_name=program)
        assert done.exit_code == 0, done.output


@pytest.fixture
def config(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    content = exported(sample())
    Path("a $(file).db").write_bytes(content + hashlib.sha256(content).digest())
    Path("a.toml").write_text(
        f'name = "a"\ndata-dir = "{tmp_path}/data"\nlisten-peer-urls = ["http://127.0.0.1:1"]\n'
        f'initial-cluster = "{ALL}"\ninitial-cluster-token = "our $(token)"\n'
    )
    return load_config("a.toml")


@pytest.mark.parametrize(
    "command",
    [
        RESTORE,
        "zetcdutl import 'a $(file).db' --skip-wal-check",
        "zetcd backup restore --from archive --to-revision 2",
        f"{RESTORE} --initial-cluster-token other",
    ],
)
def test_the_first_start_is_refused_with_commands_that_work(config, command, tmp_path, monkeypatch):
    history = History(tmp_path / "member")
    history.add_entries(10)
    archive(history, archive_of(tmp_path / "archive"))
    history.close()
    typed(f"{command} --data-dir data")
    with pytest.raises(ConfigError) as refused:
        resolve_identity(config, -1)
    checked = CliRunner().invoke(main, ["config", "check", "a.toml"])
    assert checked.exit_code == ExitCode.CONFIG
    assert str(refused.value.problems[0]) in checked.output

    monkeypatch.chdir("/")
    offered = re.findall(r": (zetcd.*?) ;", refused.value.problems[0].mend)
    for advice, members in zip(offered, (ALL, ALONE), strict=True):
        shutil.rmtree(config.data_dir)
        typed(advice)
        wanted = replace(config, initial_cluster=members)
        assert log_identity(Path(config.wal_dir)) == MemberIdentity(
            wanted.cluster_id(), wanted.member_id()
        )
        assert resolve_identity(config, -1) is not None


def test_a_configuration_that_joins_others_is_refused_too(config):
    typed(f"{RESTORE} --data-dir data")
    joining = replace(config, initial_cluster=ALONE, join=("http://127.0.0.1:2",))
    assert [each.key for each in unlisted_problems(joining)] == ["join"]


def test_a_member_that_has_started_alone_may_list_others_later(config):
    typed(f"{RESTORE} --data-dir data")
    assert resolve_identity(replace(config, initial_cluster=ALONE), -1) is not None
    stamp_start(MemberDirectories(Path(config.data_dir), Path(config.wal_dir)))
    assert not unlisted_problems(config)


def test_the_restored_files_can_be_kept(config):
    typed(f"{RESTORE} --data-dir data")
    (problem,) = unlisted_problems(config)
    subprocess.run(shlex.split(problem.mend.rpartition("run: ")[2]), check=True)
    assert not unlisted_problems(config)


def test_a_forced_member_is_alone_on_purpose(config):
    typed(f"{RESTORE} --data-dir data")
    force_single_member(MemberPaths.of_config(config))
    assert not unlisted_problems(config)
