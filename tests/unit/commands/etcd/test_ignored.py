"""Tests which of the settings that etcd ignores keep a member from starting."""

from __future__ import annotations

import os
import re
import shutil
from functools import partial
from pathlib import Path

import pytest
from click.testing import CliRunner

from tests.unit.commands.zetcdutl.etcd_directories import unpack
from zetcd.commands.etcd.command_line import read_command_line
from zetcd.commands.etcd.running import configure, with_all_sources
from zetcd.commands.main import main
from zetcd.core.etcd_snapshot import buckets
from zetcd.core.etcd_snapshot.bolt import BoltWriter
from zetcd.errors import ConfigError, ExitCode

OWN = "  cert-file: a.crt\n  key-file: a.key\n"
CLIENTS = f"listen-client-urls: https://127.0.0.1:2379\nclient-transport-security:\n{OWN}"
PEERS = (
    "listen-peer-urls: https://127.0.0.1:2380\ninitial-advertise-peer-urls: https://127.0.0.1:2380\n"
    f"initial-cluster: default=https://127.0.0.1:2380\npeer-transport-security:\n{OWN}"
)
STRICT = "  trusted-ca-file: ca.crt\n"
PLAIN = "listen-client-urls: http://127.0.0.1:2379\n"


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def problems(text, words=""):
    """Return why a start is refused. ``words`` has flags and variables, and ``text`` is the file, if any."""
    flags = [each for each in words.split() if each.startswith("-")]
    environment = dict(each.split("=") for each in words.split() if each not in flags)
    if text:
        Path("etcd.yml").write_text(text)
        flags.append("--config-file=etcd.yml")
    try:
        configure(with_all_sources(*read_command_line(flags), environment), environment)
    except ConfigError as error:
        return error.problems
    return ()


@pytest.mark.parametrize(
    ("text", "words", "named"),
    [
        (CLIENTS, "--client-cert-auth", "--client-cert-auth"),
        (CLIENTS, "ETCD_TRUSTED_CA_FILE=ca.crt", "ETCD_TRUSTED_CA_FILE"),
        (CLIENTS + "  client_cert_auth: true", "", "client-transport-security.client_cert_auth"),
        (CLIENTS + "  client-cert-auht: 'true'", "", "client-transport-security.client-cert-auht"),
        (CLIENTS + "  ca-file: ca.crt", "", "client-transport-security.ca-file"),
        (CLIENTS + "trustedCaFile: ca.crt", "", "trustedCaFile"),
        (f"client-security:\n{OWN}{STRICT}", "", "client-security.trusted-ca-file"),
        (
            PEERS + "  peer-client-cert-auth: true",
            "",
            "peer-transport-security.peer-client-cert-auth",
        ),
        (PEERS + CLIENTS + STRICT, "--peer-trusted-ca-file=ca.crt", "--peer-trusted-ca-file"),
        ("name: default", "--trusted-ca-file=ca.crt", "--trusted-ca-file"),
        (
            PLAIN,
            "--listen-client-urls=https://127.0.0.1:1 --client-cert-auth",
            "--client-cert-auth",
        ),
        ("", "ETCD_TRUSTED_CAFILE=ca.crt", "ETCD_TRUSTED_CAFILE"),
    ],
)
def test_an_ignored_demand_for_certificates_is_refused(text, words, named):
    (problem,) = problems(text, words)
    assert problem.key == named
    assert ("peer" in problem.mend) == ("peer" in named)


@pytest.mark.parametrize(
    ("text", "words"), [(CLIENTS, "--trusted-ca-file=a"), (PEERS + "  ca-file: a\n", "")]
)
def test_the_advised_line_is_enough(text, words):
    (problem,) = problems(text, words)
    (line,) = re.findall(r'"(.*)"', problem.mend)
    assert not problems(f"{text}  {line}", words)


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (CLIENTS + STRICT, "--client-cert-auth ETCD_TRUSTED_CA_FILE=other.crt"),
        (PEERS + STRICT + "  ca-file: ca.crt\n  peer-client-cert-auth: true", ""),
        (CLIENTS + "  ca-file: ''\n  client_cert_auth: false\n  cert_file: a.crt", ""),
        (CLIENTS + "proxy: 'off'\nhearbeat-interval: 200", "--name=a ETCD_SNAPSHOT_COUNT=many"),
        (CLIENTS, "ETCD_CLIENT_CERT_AUTH=false ETCD_TRUSTED_CA_FILE="),
        (CLIENTS, "ETCD_CA_CERT_FILE=ca.crt ETCD_CAFILE=ca.crt ETCD_CLIENT_CERT=a.crt"),
        (PLAIN + "client-transport-security: {ca-file: ca.crt}", "--client-cert-auth"),
    ],
)
def test_leftovers_that_change_nothing_still_start(text, words):
    assert not problems(text, words)


@pytest.mark.parametrize(
    ("text", "words", "named"),
    [
        ("name: default", "--data-dir=old", "--data-dir"),
        ("data-dir: new", "ETCD_DATA_DIR=old", "ETCD_DATA_DIR"),
        ("data_dir: old", "", "data_dir"),
        ("", "ETCD_DATADIR=old", "ETCD_DATADIR"),
    ],
)
def test_an_ignored_directory_is_refused_if_only_it_has_a_member(text, words, named):
    assert not problems(text, words)
    Path("old/member").mkdir(parents=True)
    (problem,) = problems(text, words)
    assert problem.key == named
    for each in ("new", "default.etcd"):
        Path(each, "member").mkdir(parents=True)
    assert not problems(text, words)


def test_an_etcd_without_keys_or_users_is_no_reason_to_refuse():
    def is_refused(name):
        return bool(problems("data-dir: new", f"ETCD_DATA_DIR={name}"))

    unpack(Path.cwd())
    # The keys of the killed etcd are only in its log.
    assert is_refused("n1")
    assert is_refused("killed")
    (segment,) = Path("killed/member/wal").iterdir()
    segment.write_bytes(b"")
    assert not is_refused("killed")
    shutil.copytree("killed", "guarded")
    with Path("guarded/member/snap/db").open("wb") as file:
        writer = BoltWriter(partial(os.pwrite, file.fileno()))
        writer.begin_bucket(buckets.AUTH_USERS)
        writer.add(b"root", b"\x0a\x04root")
        writer.end_bucket()
        writer.finish()
    assert is_refused("guarded")
    Path("killed/zetcd/wal").mkdir(parents=True)
    Path("killed/zetcd/wal/00000000-0000000000000001.wal").touch()
    assert is_refused("killed")


def test_a_member_rejoins_beside_the_variable_that_names_etcds_old_directory():
    Path("etcd/member/snap").mkdir(parents=True)
    Path("etcd/member/snap/db").write_bytes(bytes(16) + bytes.fromhex("edda0ced") + bytes(8192))
    text = "data-dir: etcd/zetcd\n"
    assert problems(text, "ETCD_DATA_DIR=etcd")
    assert not problems(text + "initial-cluster-state: existing", "ETCD_DATA_DIR=etcd")


@pytest.mark.parametrize(
    ("text", "code", "named"),
    [
        (CLIENTS + "  client_cert_auth: true", ExitCode.CONFIG, "client_cert_auth"),
        (CLIENTS + "election-timeout: 1", ExitCode.CONFIG, "election-timeout"),
        (PLAIN + "hearbeat-interval: 200", ExitCode.OK, "hearbeat-interval"),
    ],
)
def test_config_check_reports_what_a_start_would(text, code, named):
    Path("etcd.conf").write_text(text)
    done = CliRunner().invoke(main, ["config", "check", "etcd.conf"])
    assert done.exit_code == code
    assert named in done.stderr
