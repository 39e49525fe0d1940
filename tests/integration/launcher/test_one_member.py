"""Tests a single member with the flags, files and directories that users carry over from etcd."""

from __future__ import annotations

import json
import signal
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.launcher.calls import client_of, everything, names, put
from tests.integration.launcher.members import READY, Member, cluster_arguments, start_again
from zetcd.commands.zetcdctl.main import run as zetcdctl
from zetcd.commands.zetcdutl.main import run as zetcdutl
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

ANY_PORTS = {
    "listen-peer-urls": "http://127.0.0.1:0",
    "listen-client-urls": "http://127.0.0.1:0",
    "advertise-client-urls": "http://0.0.0.0:2379",
}
FLAGS = [f"--{name}={value}" for name, value in ANY_PORTS.items()]


def url_of(member: Member) -> str:
    """Return the client URL that the member reports in its log."""
    serving = "serving client traffic insecurely; this is strongly discouraged!"
    member.wait_for(serving)
    (line,) = [each for each in member.lines() if each["msg"] == serving]
    return f"http://{line['address']}"


@pytest.fixture(scope="module")
def member(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Member]:
    ignored = [
        "--max-snapshots=3",
        "--v2-deprecation=gone",
        "--bootstrap-defrag-threshold-megabytes=100",
    ]
    with Member(tmp_path_factory.mktemp("member"), [*FLAGS, *ignored]) as member:
        member.wait_for(READY)
        yield member


def test_ignored_flags_are_logged_in_etcds_words(member: Member) -> None:
    lines = {each["msg"]: each for each in member.lines()}
    snapshots = "--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8."
    stage = (
        "--v2-deprecation is deprecated and scheduled for removal in v3.8. "
        "The default value is enforced, ignoring user input."
    )
    assert lines[snapshots]["level"] == lines[stage]["level"] == "warn"
    assert lines["Skipping defragmentation"]["level"] == "info"
    assert lines["starting an etcd server"]["v2-deprecation"] == "write-only"


def test_the_log_names_the_port_that_was_free(member: Member) -> None:
    assert put(url_of(member), b"a") > 1


def test_advertising_every_interface_is_warned_of(member: Member) -> None:
    (line,) = [each for each in member.lines() if "wildcard address" in str(each)]
    assert line["level"] == "warn"
    assert "advertise-client-urls" in str(line)


def test_variables_are_served_without_a_flag(member: Member) -> None:
    with urllib.request.urlopen(f"{url_of(member)}/debug/vars") as answer:
        assert json.load(answer)["raft.status"]["raftState"] == "StateLeader"


def test_transactions_nest_16_deep(member: Member) -> None:
    request = pb.TxnRequest(success=[pb.RequestOp(request_put=pb.PutRequest(key=b"deep"))])
    for _ in range(16):
        request = pb.TxnRequest(success=[pb.RequestOp(request_txn=request)])
    with client_of(url_of(member)) as client:
        client.call("KV.Txn", request, pb.TxnResponse)
    assert b"deep" in [each.key for each in everything(url_of(member))]


def test_a_member_starts_from_what_was_restored_without_a_directory(
    member: Member, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    put(url_of(member), b"saved")
    monkeypatch.chdir(tmp_path)
    assert zetcdctl(["--endpoints", url_of(member), "snapshot", "save", "backup.db"]) == 0
    assert zetcdutl(["snapshot", "restore", "backup.db"]) == 0
    with Member(tmp_path, FLAGS) as restored:
        assert b"saved" in [each.key for each in everything(url_of(restored))]


def test_a_member_with_data_ignores_another_name_and_initial_cluster(tmp_path: Path) -> None:
    (arguments,), (url,) = cluster_arguments(size=1, extra=["--data-dir=data"])
    with Member(tmp_path, arguments) as first:
        first.wait_for(READY)
        put(url, b"a")
        first.end(signal.SIGTERM)
    for changed in ("--name=other", "--initial-cluster=infra0=http://127.0.0.1:1"):
        with start_again(tmp_path, [*arguments, changed]) as again:
            again.wait_for(READY)
            assert [each.key for each in everything(url)] == [b"a"]
            again.end(signal.SIGTERM)


def test_data_and_log_may_be_links_to_volumes_of_a_group(tmp_path: Path) -> None:
    for name in ("data", "wal"):
        volume = tmp_path / f"{name}-volume"
        volume.mkdir()
        volume.chmod(0o2770)
        (tmp_path / name).symlink_to(volume)
    with Member(tmp_path, [*FLAGS, "--data-dir=data", "--wal-dir=wal"]) as member:
        assert put(url_of(member), b"a") == 2
    assert list(tmp_path.glob("wal-volume/*.wal"))


def test_a_file_from_windows_is_read_in_a_locale_of_ascii(tmp_path: Path) -> None:
    settings = {**ANY_PORTS, "name": "knöten", "data-dir": "data"}
    text = "".join(f"{name}: {value}\r\n" for name, value in settings.items())
    (tmp_path / "etcd.yml").write_bytes(text.encode("utf-8-sig"))
    locale = {"LC_ALL": "C", "PYTHONUTF8": "0"}
    with Member(tmp_path, ["--config-file=etcd.yml"], locale) as member:
        assert names(url_of(member)) == ["knöten"]


def test_a_file_with_every_setting_of_etcds_sample_starts(tmp_path: Path) -> None:
    """etcd's sample file leaves many keys empty and includes proxy settings for an API that was removed."""
    empty = "data-dir wal-dir cors discovery discovery-proxy discovery-srv initial-cluster"
    tls = "{cert-file: , key-file: , trusted-ca-file: , client-cert-auth: false, auto-tls: false}"
    suites = "[TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384]"
    ignored = {
        "discovery-fallback": "'proxy'", "proxy": "'off'", "proxy-failure-wait": 5000,
        "proxy-refresh-interval": 30000, "proxy-dial-timeout": 1000, "proxy-write-timeout": 5000,
        "proxy-read-timeout": 0,
    }  # fmt: skip
    settings = {
        **dict.fromkeys(empty.split(), ""), **ignored, **ANY_PORTS, "name": "'default'",
        "initial-advertise-peer-urls": "http://localhost:2380",
        "initial-cluster-token": "'etcd-cluster'", "initial-cluster-state": "'new'",
        "snapshot-count": 10000, "heartbeat-interval": 100, "election-timeout": 1000,
        "quota-backend-bytes": 0, "max-snapshots": 5, "max-wals": 5, "enable-pprof": "true",
        "strict-reconfig-check": "false", "force-new-cluster": "false",
        "client-transport-security": tls, "peer-transport-security": tls, "cipher-suites": suites,
        "self-signed-cert-validity": 1, "tls-min-version": "'TLS1.2'", "tls-max-version": "'TLS1.3'",
        "log-level": "debug", "logger": "zap", "log-outputs": "[stderr]",
        "auto-compaction-mode": "periodic", "auto-compaction-retention": '"1"',
    }  # fmt: skip
    (tmp_path / "etcd.yml").write_text("".join(f"{k}: {v}\n" for k, v in settings.items()))
    with Member(tmp_path, ["--config-file=etcd.yml"]) as member:
        assert put(url_of(member), b"a") == 2
        warnings = [each["msg"] for each in member.lines() if each["level"] == "warn"]
    assert [each for each in warnings if "unknown key" in str(each)] == [
        f'ignoring unknown key "{key}" in etcd.yml' for key in ignored
    ]
