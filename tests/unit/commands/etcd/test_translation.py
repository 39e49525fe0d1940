"""Tests that each etcd setting is translated into zetcd's configuration, warned about, or rejected."""

from __future__ import annotations

import pytest

from tests.wording import mentions
from zetcd.commands.etcd.command_line import read_command_line
from zetcd.commands.etcd.config_file import read_config_file
from zetcd.commands.etcd.flags import DEPRECATED, FLAGS, Flag, FlagType, Treatment
from zetcd.commands.etcd.settings import LauncherError, Settings
from zetcd.commands.etcd.translation import gate_warnings, read_gates, translate
from zetcd.commands.etcd.values import default_of
from zetcd.config import Config, TransportSecurity, config_from_table
from zetcd.config.warnings import config_warnings
from zetcd.errors import ConfigError


def settings_of(*arguments: str) -> Settings:
    return read_command_line(arguments)[0]


def config_of(*arguments: str) -> Config:
    return config_from_table(translate(settings_of(*arguments)).table)


def test_nothing_set_is_etcds_single_member() -> None:
    config = config_of()
    assert config.name == "default"
    assert config.data_dir.endswith("/default.etcd")
    assert config.initial_cluster == "default=http://localhost:2380"
    # These are the ids that etcd 3 computes from its default settings.
    assert f"{config.member_id():x}" == "8e9e05c52164694d"
    assert f"{config.cluster_id():x}" == "cdf818194e3a8c32"
    assert config.gateway.native_processes == 0
    assert config.logger == "zap"


def test_values_reach_the_configuration() -> None:
    config = config_of(
        "--name=a",
        "--data-dir=/d",
        "--wal-dir=/w",
        "--snapshot-count=7",
        "--listen-client-urls=http://127.0.0.1:5,unix:///s",
        "--advertise-client-urls=http://127.0.0.1:5",
        "--max-concurrent-streams=9",
        "--grpc-keepalive-min-time=3s",
        "--watch-progress-notify-interval=5s",
        "--compaction-batch-limit=0",
        "--compaction-sleep-interval=20ms",
        "--corrupt-check-time=0",
        "--log-outputs=default,stderr,/l",
        "--log-level=panic",
        "--pre-vote=false",
        "--quota-backend-bytes=-1",
    )
    assert (config.data_dir, config.wal_dir, config.snapshot_count) == ("/d", "/w", 7)
    assert config.listen_client_urls == ("http://127.0.0.1:5", "unix:///s")
    assert (config.max_concurrent_streams, config.grpc_keepalive_min_time) == (9, 3.0)
    assert config.watch_progress_notify_interval == 5.0
    assert (config.compaction_batch_limit, config.compaction_sleep_interval) == (1000, 0.02)
    assert config.corrupt_check_time == 0
    assert (config.log_outputs, config.log_level) == (("stderr", "/l"), "error")
    assert not config.pre_vote
    assert config.quota_bytes() is None


def test_peers_have_etcds_flags_of_tls() -> None:
    url = "https://127.0.0.1:2380"
    security = config_of(
        f"--listen-peer-urls={url}",
        f"--initial-advertise-peer-urls={url}",
        f"--initial-cluster=default={url}",
        "--peer-cert-file=c",
        "--peer-key-file=k",
        "--peer-client-cert-file=cc",
        "--peer-client-key-file=ck",
        "--peer-client-cert-auth",
        "--peer-trusted-ca-file=ca",
        "--peer-crl-file=crl",
        "--peer-cert-allowed-cn=a,b",
        "--experimental-peer-skip-client-san-verification",
    ).peer_transport_security
    assert security == TransportSecurity(
        cert_file="c",
        key_file="k",
        client_cert_file="cc",
        client_key_file="ck",
        client_cert_auth=True,
        trusted_ca_file="ca",
        client_crl_file="crl",
        allowed_cn=("a", "b"),
        skip_client_san_verification=True,
    )
    other = config_of("--peer-auto-tls", "--peer-cert-allowed-hostname=h").peer_transport_security
    assert other == TransportSecurity(auto_tls=True, allowed_hostname=("h",))


def other_than_default(flag: Flag) -> str:
    if flag.choices:
        return next(each for each in flag.choices if each != flag.default)
    if flag.kind is FlagType.BOOL:
        return "false" if default_of(flag) else "true"
    samples = {
        FlagType.DURATION: "17s",
        FlagType.PEER_URLS: "http://127.0.0.1:1",
        FlagType.URLS: "http://127.0.0.1:1",
    }
    return samples.get(flag.kind, "17")


def having(treatment: Treatment) -> list[str]:
    return [flag.name for flag in FLAGS.values() if flag.treatment is treatment]


@pytest.mark.parametrize("name", having(Treatment.IGNORED))
def test_what_is_ignored_is_warned_of_unless_it_is_the_default(name: str) -> None:
    flag = FLAGS[name]
    translation = translate(settings_of(f"--{name}={other_than_default(flag)}"))
    expected = (DEPRECATED.get(name, f"--{name} is ignored: {flag.note}"),)
    assert translation.warnings == expected
    at_default = translate(settings_of(f"--{name}={flag.default}")).warnings
    assert at_default == (expected if name in DEPRECATED else ())


@pytest.mark.parametrize(
    ("argument", "key", "value"),
    [
        ("--snapshot-count=0", "snapshot_count", 10_000),
        ("--max-concurrent-streams=0", "max_concurrent_streams", 2**32 - 1),
        ("--grpc-keepalive-interval=0s", "grpc_keepalive_interval", 7200),
        ("--grpc-keepalive-interval=-1s", "grpc_keepalive_interval", 7200),
        ("--grpc-keepalive-timeout=0", "grpc_keepalive_timeout", 20),
        ("--grpc-keepalive-min-time=0", "grpc_keepalive_min_time", 0),
        ("--compaction-batch-limit=-1", "compaction_batch_limit", 1000),
        ("--compaction-sleep-interval=5m", "compaction_sleep_interval", 300),
        ("--warning-apply-duration=2s", "warning_apply_duration", 2),
        ("--warning-unary-request-duration=3s", "warning_unary_request_duration", 3),
        ("--max-learners=0", "max_learners", 0),
        ("--max-txn-ops=100000", "max_txn_ops", 100_000),
        ("--max-request-bytes=20971520", "max_request_bytes", 20_971_520),
        ("--log-level=DEBUG", "log_level", "debug"),
        ("--name=a/b", "name", "a/b"),
    ],
)
def test_values_that_etcd_takes_are_taken(argument: str, key: str, value: object) -> None:
    assert translate(settings_of(argument)).warnings == ()
    assert getattr(config_of(argument), key) == value


@pytest.mark.parametrize(
    ("argument", "key", "value", "warning"),
    [
        (
            "--max-request-bytes=2147483648",
            "max_request_bytes",
            32 << 20,
            "; using 33554432 instead",
        ),
        (
            "--max-request-bytes=0",
            "max_request_bytes",
            1_572_864,
            "=0 would cause all requests to be rejected; ",
        ),
        (
            "--max-txn-ops=0",
            "max_txn_ops",
            128,
            "=0 would cause all requests to be rejected; using 128 instead",
        ),
        ("--self-signed-cert-validity=0", "self_signed_cert_validity", 1, "; using 1 instead"),
        (
            "--quota-backend-bytes=9999999999999999",
            "quota_backend_bytes",
            1 << 46,
            "=9999999999999999 is out of range",
        ),
        (
            "--max-learners=1000",
            "max_learners",
            64,
            "=1000 is out of range (expected between 0 and 64); using 64 instead",
        ),
        (
            "--watch-progress-notify-interval=1ms",
            "watch_progress_notify_interval",
            0.1,
            "=1ms is out of range (expected between 100ms and 24h); using 100ms instead",
        ),
        ("--metrics=all", "metrics", "basic", "=all is not recognized; using basic instead"),
        ("--bcrypt-cost=3", "bcrypt_cost", 10, "=3 is out of range; using 10 instead"),
        ("--bcrypt-cost=32", "bcrypt_cost", 10, "=32 is out of range; using 10 instead"),
    ],
)
def test_the_nearest_usable_value_is_used_and_said(
    argument: str, key: str, value: object, warning: str
) -> None:
    (said,) = translate(settings_of(argument)).warnings
    assert said.startswith(argument.partition("=")[0])
    assert warning in said
    assert getattr(config_of(argument), key) == value


@pytest.mark.parametrize(
    ("argument", "key", "value"),
    [
        ("--auth-token=", "auth_token", ""),
        ("--auth-token=simple", "auth_token", "simple"),
        ("--auth-token-ttl=0", "auth_token_ttl", 300),
        ("--auth-token-ttl=60", "auth_token_ttl", 60),
        ("--bcrypt-cost=12", "bcrypt_cost", 12),
    ],
)
def test_what_users_need_is_taken_as_it_is(argument: str, key: str, value: object) -> None:
    assert translate(settings_of(argument)).warnings == ()
    assert getattr(config_of(argument), key) == value


@pytest.mark.parametrize("name", having(Treatment.REFUSED))
def test_what_is_refused_says_why_unless_it_is_the_default(name: str) -> None:
    flag = FLAGS[name]
    with pytest.raises(LauncherError) as caught:
        translate(settings_of(f"--{name}={other_than_default(flag)}"))
    assert str(caught.value) == f"not implemented by zetcd: --{name}: {flag.note}"
    if flag.default:
        translate(settings_of(f"--{name}={flag.default}"))


def test_deprecated_names_are_warned_of_and_mean_the_same() -> None:
    settings = settings_of(
        "--experimental-watch-progress-notify-interval=5s",
        "--experimental-initial-corrupt-check=true",
        "--vv=1",
    )
    translation = translate(settings)
    assert translation.table["watch-progress-notify-interval"] == "5s"
    assert [each.partition(" ")[0] for each in translation.warnings] == [
        "--experimental-watch-progress-notify-interval",
        "--experimental-initial-corrupt-check",
        "flag",
        "feature",
    ]


def test_a_flag_and_its_deprecated_name_exclude_each_other() -> None:
    settings = settings_of("--corrupt-check-time=1s", "--experimental-corrupt-check-time=1s")
    with pytest.raises(LauncherError, match="Use only --corrupt-check-time"):
        translate(settings)


def test_names_of_certificates_come_from_a_file_only() -> None:
    settings = read_config_file("f", "client-transport-security: {allowed-cn: [a]}")
    assert translate(settings).table["client-transport-security"] == {"allowed-cn": ["a"]}


def test_a_member_with_data_ignores_discovery_with_a_warning() -> None:
    (warning,) = translate(settings_of("--discovery-srv=example.invalid"), has_data=True).warnings
    assert warning.startswith("--discovery-srv is ignored")


def test_an_obsolete_cipher_suite_is_ignored_with_a_warning() -> None:
    old, usable = "TLS_RSA_WITH_3DES_EDE_CBC_SHA", "TLS_RSA_WITH_AES_128_GCM_SHA256"

    def said(names: str) -> list[str]:
        found = config_warnings(config_of(f"--cipher-suites={names}"))
        return [str(each) for each in found if each.key == "cipher-suites"]

    (warning,) = said(f"{old},{usable}")
    assert old in warning
    assert "the defaults will be used" in said(old)[-1]


def test_one_flag_reaches_every_setting_of_a_section() -> None:
    config = config_of(
        "--zetcd-set=gateway.streams-max=7,gateway.request-timeout=1m",
        "--zetcd-set=audit.file=/var/log/audit,audit.required=true,supervisor.drain-seconds=2.5",
    )
    assert (config.gateway.streams_max, config.gateway.request_timeout) == (7, 60.0)
    assert (config.audit.file, config.audit.required) == ("/var/log/audit", True)
    assert config.supervisor.drain_seconds == 2.5
    assert config.gateway.native_processes == 0
    assert config_of("--zetcd-set=password-length-min=0").password_length_min == 0
    in_file = read_config_file("etcd.yaml", "zetcd-set: [gateway.streams-max=7]")
    assert config_from_table(translate(in_file).table).gateway.streams_max == 7


@pytest.mark.parametrize(
    ("assignment", "said"),
    [
        ("gateway.streams-max", "expected section.key=value"),
        ("data-dir=/d", "expected section.key=value"),
        ("max-txn-ops=1", "expected section.key=value"),
        ("data-dir.x=1", "expected section.key=value"),
        ("gateway.stream-max=1", 'did you mean "gateway.streams-max"'),
        ("gateways.streams-max=1", "gateways"),
        ("gateway.streams-max=0", "must be between 1 and"),
        ("gateway.streams-max=many", "must be an integer"),
    ],
)
def test_a_wrong_setting_is_named(assignment: str, said: str) -> None:
    with pytest.raises((LauncherError, ConfigError), match=said):
        config_of(f"--zetcd-set={assignment}")


# --- feature gates --------------------------------------------------------------------------------


def test_gates_of_both_kinds() -> None:
    gates = read_gates("InitialCorruptCheck=true, AllBeta=false", {"CompactHashCheck": True})
    assert gates == {"InitialCorruptCheck": True, "AllBeta": False, "CompactHashCheck": True}
    (warning,) = gate_warnings(gates)
    assert mentions(warning, "InitialCorruptCheck", "ignored")


@pytest.mark.parametrize(
    ("text", "flags", "why"),
    [
        ("AllBeta", {}, "missing bool value for AllBeta"),
        ("Nothing=true", {}, "unrecognized feature gate: Nothing"),
        ("AllBeta=maybe", {}, "invalid value of AllBeta=maybe, err: parse error"),
        (
            "InitialCorruptCheck=false",
            {"InitialCorruptCheck": True},
            (
                "cannot specify both flags: --experimental-initial-corrupt-check=true and "
                "--feature-gates=InitialCorruptCheck=false at the same time"
            ),
        ),
        (
            "LeaseCheckpointPersist=true",
            {},
            "enabling feature gate LeaseCheckpointPersist requires enabling",
        ),
    ],
)
def test_refuses(text: str, flags: dict[str, bool], why: str) -> None:
    with pytest.raises(LauncherError) as caught:
        read_gates(text, flags)
    assert str(caught.value).startswith(why)
