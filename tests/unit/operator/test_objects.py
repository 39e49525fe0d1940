"""Tests for how the operator generates files, commands and objects, and how it reads them back."""

import json
import ssl
import subprocess
import time
import tomllib
from pathlib import Path

import msgspec
import pytest
import yaml
from msgspec.structs import replace

from tests.simulation.operator.run import SPEC, Run
from tests.unit.operator.sample_objects import (
    CLAIM,
    NAMES,
    OWNER,
    as_the_kubelet_runs_it,
    handshake,
    stored,
)
from tests.wording import mentions
from zetcd.config import parse_config
from zetcd.operator import manifests
from zetcd.operator.actions import CreateJob, CreatePod, WriteBundle
from zetcd.operator.effects import facts, pki
from zetcd.operator.effects.members import read_metrics
from zetcd.operator.member_config import config_of, problems_of
from zetcd.operator.names import DATA_PATH, VOLUME_PATH
from zetcd.operator.spec import (
    Auth,
    Backup,
    Native,
    Point,
    Restore,
    SecretKey,
    SecretName,
    Source,
    Spec,
    template_of,
)
from zetcd.operator.world import Archive, Claim, MemberReport

CRD = Path(__file__).parents[3] / "charts/zetcd-crds/templates/etcdclusters.yaml"
TEMPLATE = template_of(SPEC)
HOSTILE = "a\"b'\n$(HOME) `id` $$ \\ ; \U0001f600"
NOW = 1_700_000_000


def schema(part):
    (version,) = yaml.safe_load(CRD.read_text())["spec"]["versions"]
    return version["schema"]["openAPIV3Schema"]["properties"][part]


def compare(kind, declared, path):
    if isinstance(kind, msgspec.inspect.UnionType):
        kind = kind.types[0]
    if isinstance(kind, msgspec.inspect.LiteralType):
        assert sorted(kind.values) == sorted(declared["enum"]), path
    if not isinstance(kind, msgspec.inspect.StructType):
        return
    fields = {each.encode_name: each for each in kind.fields}
    assert set(fields) == set(declared["properties"]), path
    assert {name for name, each in fields.items() if each.required} == set(
        declared.get("required", ())
    ), path
    for name, each in fields.items():
        inner = declared["properties"][name]
        if (
            inner["type"] != "object"
            and (each.default or "default" in inner)
            and not each.required
            and each.default is not msgspec.NODEFAULT
        ):
            assert inner["default"] == each.default, f"{path}.{name}"
        compare(each.type, inner, f"{path}.{name}")


def test_the_definition_has_exactly_the_fields_and_defaults_that_the_operator_reads():
    compare(msgspec.inspect.type_info(Spec), schema("spec"), "spec")


def test_the_definition_has_every_field_of_the_status():
    run = Run()
    run.settle()
    assert set(run.status) | {"keptVolumes", "recoveryChoices", "next", "rule", "record"} <= set(
        schema("status")["properties"]
    )


def test_the_digest_of_a_template_never_changes_because_that_would_restart_all_members():
    assert TEMPLATE.digest == "z55549d399"


def test_a_member_s_file_is_valid_and_keeps_text_as_text():
    config = f"cors = [{json.dumps(HOSTILE, ensure_ascii=False)}]\n[gateway]\nsessions-max = 7"
    text = config_of(NAMES, "main-1", "z1", replace(TEMPLATE, config=config), ("main-0",))
    assert tomllib.loads(text)["cors"] == [HOSTILE]
    parsed = parse_config(text.replace(text.splitlines()[0], ""))
    assert parsed.join == ("https://main-0.main-members.prod.svc:2380",)
    assert (parsed.gateway.sessions_max, parsed.gateway.native_processes) == (7, 0)


@pytest.mark.parametrize(
    ("config", "advice"),
    [
        ("snapshot-count = 5", ""),
        ("snapshot-cuont = 5", "snapshot-count"),
        ("log-level = debug", "strings must be quoted"),
        ("gateway = 3", "must be a table"),
        ("initial-cluster-state = 'new'", "is managed by the operator"),
        ("listen-client-urls = []", "is managed by the operator"),
        ("[peer-transport-security]\nauto-tls = true", "is managed by the operator"),
        ("quota-backend-bytes = 1", "use spec.quota instead"),
        ("listen-native-client-urls = []", "use spec.native instead"),
        ("[gateway]\netcd-processes = 0\nnative-processes = 1", "etcd-processes"),
    ],
)
def test_a_wrong_config_is_refused_with_what_to_write(config, advice):
    found = problems_of(NAMES, replace(TEMPLATE, config=config))
    assert advice in found if advice else not found


@pytest.mark.parametrize(
    ("config", "expected"), [("", True), ("auto-disarm-nospace = false", False)]
)
def test_nospace_is_disarmed_unless_the_config_says_otherwise(config, expected):
    template = replace(TEMPLATE, config=config)
    table = tomllib.loads(config_of(NAMES, "main-0", "z1", template, ()))
    assert table.get("auto-disarm-nospace") is expected


def test_the_native_protocol_has_its_keys_in_the_member_s_container_only():
    template = replace(TEMPLATE, native=Native(SecretName("keys")))
    parsed = parse_config(config_of(NAMES, "main-1", "z1", template, ("main-0",)))
    assert parsed.gateway.native_processes == 1
    assert parsed.advertise_native_client_urls == ("tcp://main-1.main-members.prod.svc:2382",)
    pod = manifests.member_pod(OWNER, CreatePod(CLAIM, template, ()))["spec"]
    (member,), (sidecar,) = pod["containers"], pod["initContainers"]
    mount = {"name": "native", "mountPath": str(Path(parsed.native_key_file).parent)}
    assert mount in member["volumeMounts"]
    assert mount not in sidecar["volumeMounts"]


def test_a_member_has_a_memory_volume_unless_the_spec_mounts_its_own():
    own = {"name": "own", "mountPath": "/dev/shm"}
    for mounts, name in (((), "zetcd-memory"), ((own,), "own")):
        template = replace(TEMPLATE, pod=replace(TEMPLATE.pod, volume_mounts=mounts))
        pod = manifests.member_pod(OWNER, CreatePod(CLAIM, template, ()))["spec"]
        found = pod["containers"][0]["volumeMounts"]
        assert [each["name"] for each in found if each["mountPath"] == own["mountPath"]] == [name]
        assert ({"name": name, "emptyDir": {"medium": "Memory"}} in pod["volumes"]) != bool(mounts)


def test_text_from_the_spec_stays_one_argument_of_the_sidecar():
    template = replace(TEMPLATE, backup=Backup(f"s3://{HOSTILE}"))
    (sidecar,) = manifests.member_pod(OWNER, CreatePod(CLAIM, template, ()))["spec"][
        "initContainers"
    ]
    assert f"--to=s3://{HOSTILE}" in as_the_kubelet_runs_it(sidecar)


@pytest.mark.parametrize(
    ("source", "bump", "flags"),
    [
        (Source(archive="s3://a"), None, ["--above-revision=2000000000"]),
        (Source(archive="s3://a"), 0, ["--bump-revision=0"]),
        (Source(survivor="main-0"), None, ["--above-revision=2000000000"]),
        (Source(survivor="main-0"), 0, ["--bump-revision=0"]),
        (Source(snapshot="a.db", claim="files"), 7, ["--bump-revision=7", "--mark-compacted"]),
    ],
)
def test_a_restore_job_is_a_recovery_unless_it_is_a_planned_move(source, bump, flags):
    order = Restore("a", source, bump_revision=bump)
    create = CreateJob(CLAIM, TEMPLATE, order, above=2 * 10**9)
    (job,) = manifests.job_pod(OWNER, create)["spec"]["containers"]
    words = as_the_kubelet_runs_it(job)
    assert [each for each in words if each.startswith(("--above", "--bump", "--mark"))] == flags


@pytest.mark.parametrize("accepts", [True, False])
def test_a_survivor_keeps_old_leases_only_on_request(accepts):
    order = Restore("a", Source(survivor="main-0"), accept_old_leases=accepts)
    create = CreateJob(CLAIM, TEMPLATE, order)
    (job,) = manifests.job_pod(OWNER, create)["spec"]["containers"]
    assert ("--accept-old-leases" in as_the_kubelet_runs_it(job)) == accepts


@pytest.mark.parametrize(
    "source", [Source(archive="s3://a"), Source(snapshot="a.db"), Source(survivor="main-0")]
)
@pytest.mark.parametrize(
    ("backup", "replaces", "takes_over"),
    [
        (Backup("s3://b"), True, True),
        (Backup("s3://b"), False, False),
        (None, True, False),
    ],
)
def test_a_restore_job_takes_the_archive_over_if_it_replaces_the_cluster(
    tmp_path, source, backup, replaces, takes_over
):
    template = replace(TEMPLATE, backup=backup)
    create = CreateJob(CLAIM, template, Restore("a", source), replaces=replaces)
    pod = manifests.job_pod(OWNER, create)
    words = as_the_kubelet_runs_it(pod["spec"]["containers"][0])
    command = [each.replace(VOLUME_PATH, str(tmp_path)) for each in words]
    for program in ("zetcd", "zetcdutl", "sync"):
        (tmp_path / program).write_text('#!/bin/sh\necho "$2"')
        (tmp_path / program).chmod(0o755)
    variables = {"PATH": f"{tmp_path}:/usr/bin:/bin", "POD_NAMESPACE": "prod"}
    said = subprocess.check_output(command, env=variables, text=True).split()
    assert said[1:] == (["take-over"] if takes_over else [])


def test_a_restore_job_passes_text_as_text_starts_over_and_never_repeats_what_it_finished(tmp_path):
    order = Restore("a", Source(archive="s3://bucket"), Point(mark=HOSTILE))
    create = CreateJob(CLAIM, TEMPLATE, order, replaces=False)
    (job,) = manifests.job_pod(OWNER, create)["spec"]["containers"]
    command = [each.replace(VOLUME_PATH, str(tmp_path)) for each in as_the_kubelet_runs_it(job)]
    data = tmp_path / Path(DATA_PATH).name
    (tmp_path / "zetcd").write_text(f'#!/bin/sh\nmkdir {data} && printf "%s\\0" "$@" && exit $CODE')
    (tmp_path / "zetcd").chmod(0o755)
    (tmp_path / "sync").symlink_to("/bin/true")

    def run(code):
        variables = {
            "PATH": f"{tmp_path}:/usr/bin:/bin",
            "CODE": str(code),
            "POD_NAMESPACE": "prod",
        }
        return subprocess.run(command, env=variables, capture_output=True, text=True, check=False)

    failed, passed, repeated = run(4), run(0), run(0)
    assert [each.returncode for each in (failed, passed, repeated)] == [4, 0, 0]
    assert f"--to-mark={HOSTILE}" in passed.stdout.split("\0")
    assert (repeated.stdout, data.is_dir()) == ("", True)


def test_the_sidecar_outlives_a_failing_archiver_and_lets_a_working_one_finish(tmp_path):
    template = replace(TEMPLATE, backup=Backup("prod", claim="archive"))
    (sidecar,) = manifests.member_pod(OWNER, CreatePod(CLAIM, template, ()))["spec"][
        "initContainers"
    ]
    command = [each.replace("/backup/", f"{tmp_path}/") for each in as_the_kubelet_runs_it(sidecar)]
    fails_once = f"mkdir {tmp_path}/prod/failed 2>/dev/null && exit 2"
    works = "trap 'echo finished; exit' TERM; echo started; while :; do /bin/sleep 0.1; done"
    (tmp_path / "zetcd").write_text(f"#!/bin/sh\n{fails_once}\n{works}")
    (tmp_path / "zetcd").chmod(0o755)
    (tmp_path / "sleep").symlink_to("/bin/true")
    variables = {"PATH": f"{tmp_path}:/usr/bin:/bin", "POD_NAMESPACE": "prod"}
    with subprocess.Popen(command, env=variables, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout.readline() == "started\n"
        process.terminate()
        assert (process.stdout.read(), process.wait()) == ("finished\n", 0)


def test_a_pod_that_was_copied_to_another_namespace_starts_nothing():
    pod = manifests.member_pod(OWNER, CreatePod(CLAIM, TEMPLATE, ("main-1",)))["spec"]
    for container in (*pod["initContainers"], *pod["containers"]):
        assert container["env"][0]["valueFrom"]["fieldRef"]["fieldPath"] == "metadata.namespace"
        command = ["/bin/sh", *as_the_kubelet_runs_it(container)[1:]]
        variables = {container["env"][0]["name"]: "copy", "PATH": "/nonexistent"}
        ended = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
        assert ended.returncode == 3
        assert mentions(ended.stderr, "Error:", "namespace prod")


def test_labels_and_annotations_of_the_spec_do_not_replace_the_operator_s():
    own = {
        "zetcd.dev/role": "voter",
        "zetcd.dev/config": "x",
        "zetcd.dev/restore": "x",
        "team": "a",
    }
    template = replace(TEMPLATE, pod=replace(TEMPLATE.pod, labels=own, annotations=own))
    pod = manifests.member_pod(OWNER, CreatePod(CLAIM, template, ("main-1",)))
    read = facts.pod_of(stored(pod))
    assert (read.is_voter, read.restore, read.founds, read.claim) == (False, "", False, CLAIM.name)
    assert pod["metadata"]["labels"]["team"] == pod["metadata"]["annotations"]["team"] == "a"


def test_the_size_of_a_claim_is_that_of_its_volume():
    source = manifests.claim(OWNER, replace(CLAIM, size=48 << 30))
    claim = facts.claim_of(stored(source, capacity={"storage": "8Gi"}))
    assert (claim.size, claim.growing_to) == (8 << 30, 48 << 30)


def test_a_claim_reads_back_as_it_was_written_and_nonsense_as_nothing():
    claim = replace(CLAIM, size=1 << 33, class_name="fast", owner="o", member_id="1f", retired=5.0)
    source = stored(manifests.claim(OWNER, claim))
    assert facts.claim_of(source) == replace(claim, uid="u", created=NOW)
    source["metadata"]["annotations"]["zetcd.dev/retired"] = "nan"
    assert facts.claim_of(source).retired == 0


@pytest.mark.parametrize(
    ("log", "error"),
    [
        (
            'ut": 1}\n{"level":"error","event":"cannot start","error":"no key"}\n{"level":"info","event":"x"}',
            "cannot start: no key",
        ),
        (
            (
                '{"level":"error","event":"actor stopped","error":"no key","detail":"no key 7"}\n'
                '{"level":"error","event":"stopping the member","reason":"apply has ended"}'
            ),
            "actor stopped: no key 7",
        ),
        ("zetcd: 1 problem\n  - name: \x1b[2J", r"zetcd: 1 problem | - name: \x1b[2J"),
        ("Note: reading\nError: name one\n  a\n  b\n", "name one | a | b"),
    ],
)
def test_the_last_error_is_taken_from_the_end_of_the_log(log, error):
    ended = {
        "name": "zetcd",
        "state": {},
        "lastState": {"terminated": {"exitCode": 3, "message": log}},
    }
    pod = stored(
        manifests.member_pod(OWNER, CreatePod(CLAIM, TEMPLATE, ())), containerStatuses=[ended]
    )
    assert (facts.pod_of(pod).exit_code, facts.pod_of(pod).error) == (3, error)


def test_metrics_give_the_archive_and_the_certificates_in_use():
    expiry = "zetcd_certificate_expiry_time_seconds"
    text = (
        'zetcd_archive_lag_seconds 3\nzetcd_backup_gaps{cluster="a"} 1\n'
        f'{expiry}{{listener="peer",file="cert-file"}} 5\n{expiry}{{listener="client",file="cert-file"}} 6\n'
        f'{expiry}{{listener="peer",file="trusted-ca-file"}} 1.8e9\n'
    )
    wanted = MemberReport(archive=Archive(lag=3, gaps=1), leaf_expires=5, authority_expires=1.8e9)
    assert read_metrics(MemberReport(), text) == wanted


@pytest.mark.parametrize("secret", ["main-members", "main-client"])
def test_no_key_is_certified_twice(secret):
    now, files, keys = time.time(), {}, []
    old, new = (pki.new_authority(NAMES, now, 0) for _ in range(2))
    for authority in (old, old, new):
        files = pki.new_bundle(WriteBundle(secret, (), True, ("db",)), NAMES, authority, files, now)
        keys += [content for name, content in files.items() if name.endswith(".key")]
    assert len(set(keys)) == len(keys) >= 3


def test_certificates_work_across_a_change_of_authority_and_a_client_is_no_member(tmp_path):
    now, hosts = time.time(), NAMES.server_names(("10.0.0.7",))

    def authority(after):
        files = pki.new_authority(NAMES, now, after)
        return files, pki.authority_of({"data": pki.encode_files(files), "metadata": {}}).expires

    (old, first), side = (
        authority(0),
        lambda files, a="tls", b="ca": (files[f"{a}.crt"], files[f"{a}.key"], files[f"{b}.crt"]),
    )
    new, second = authority(first)
    members = pki.new_bundle(
        WriteBundle("main-members", (first,), True, hosts), NAMES, old, {}, now
    )
    members |= pki.new_bundle(
        WriteBundle("main-members", (first, second), False), NAMES, new, members, now
    )
    client = pki.new_bundle(
        WriteBundle("main-client", (first, second), True), NAMES, new, members, now
    )
    bundle = pki.bundle_of({"data": pki.encode_files(members), "metadata": {}}, is_of_members=True)
    assert (bundle.trusted, bundle.names) == ((first, second), hosts)
    for host in ("main.prod.svc", NAMES.host("main-7"), "10.0.0.7"):
        assert handshake(tmp_path, side(members), side(client), host) == "root"
    peer = side(members, "peer", "peer-ca")
    assert handshake(tmp_path, peer, peer, NAMES.host("main-7")) == "zetcd member"
    with pytest.raises(ssl.SSLError):
        handshake(tmp_path, peer, (*side(client)[:2], peer[2]), NAMES.host("main-7"))
    assert (
        pki.bundle_of(
            {"data": pki.encode_files(members | {"tls.key": client["tls.key"]})}, is_of_members=True
        )
        is None
    )


def test_without_client_certificates_only_peers_show_one_and_zetcdctl_has_the_password():
    template = replace(TEMPLATE, client_auth=False, auth=Auth(SecretKey("root")))
    config = parse_config(config_of(NAMES, "main-1", "z1", template, ("main-0",)))
    clients, peers = config.client_transport_security, config.peer_transport_security
    assert (clients.client_cert_auth, clients.trusted_ca_file) == (False, "")
    assert (bool(clients.cert_file), peers.client_cert_auth) == (True, True)
    order = CreatePod(Claim(name="volume", member="main-1", incarnation="z1"), template, ())
    (member,) = manifests.member_pod(manifests.Owner(NAMES, "uid", "zetcd"), order)["spec"][
        "containers"
    ]
    names = [each["name"] for each in member["env"]]
    # The kubelet expands only variables that are defined earlier in the list.
    assert names.index("ZETCD_ROOT_PASSWORD") < names.index("ETCDCTL_USER")
