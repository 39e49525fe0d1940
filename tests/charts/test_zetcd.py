"""Tests charts/zetcd with `helm lint` and `helm template`. The installation tests are in tests/kubernetes."""

import base64
import re
import subprocess

import pytest
import yaml
from cryptography import x509

from tests.charts.rendering import (
    BUCKET,
    CHART,
    PROVIDED,
    ROOT,
    configs_of,
    containers_of,
    helm,
    pod_of,
    render,
)
from tests.open_ports import open_urls, opened_switches
from zetcd import __version__
from zetcd.commands.backup.commands import backup_group
from zetcd.config.warnings import config_warnings
from zetcd.operator.manifests import KEEP_ARCHIVING

pytestmark = pytest.mark.charts

RECIPIENT = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
AWKWARD = "a\"b'c\\d: #e\n[f] $(POD_NAME) {{ .Release.Name }}"
MATRIX = {
    "defaults": {},
    "one member without TLS": {"replicas": 1, "tls": {"mode": "Disabled"}},
    "provided certificates": {"replicas": 5, "tls": PROVIDED | {"clientAuth": False}},
    "events": yaml.safe_load((CHART / "examples/events.yaml").read_text()),
    "a snapshot": {
        "restore": {"snapshot": True},
        "spread": {"hosts": "Disabled", "zones": "Disabled"},
    },
    "everything": {
        "replicas": 7,
        "image": {"pullSecrets": ["pull"]},
        "storage": {"size": "1Ti", "className": "fast"},
        "config": {"snapshot-count": 20_000_000, "raft": {"founding-wait": 1.5}, "cors": ["a"]},
        "tls": {"extraNames": ["db.example.org"], "extraAddresses": ["192.0.2.1"]},
        "encryption": {"keys": {"name": "keys"}},
        "native": {"keys": {"name": "native"}},
        "backup": {
            "to": "/backup/a",
            "claim": "nfs",
            "credentials": {"name": "s3"},
            "metadataCredentials": True,
            "recipients": [RECIPIENT],
            "identity": {"name": "identity"},
        },
        "restore": {"archive": BUCKET, "revision": 20_000_000},
        "spread": {"hosts": "Preferred", "zones": "Required"},
        "pod": {
            "labels": {"a": "b"},
            "tolerations": [{"operator": "Exists"}],
            "serviceAccountName": "a",
        },
        "networkPolicy": {"enabled": True},
        "monitoring": {"enabled": True, "dashboard": True},
    },
}


def test_the_chart_has_the_version_of_zetcd():
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == __version__


@pytest.mark.parametrize("values", MATRIX.values(), ids=MATRIX)
def test_it_passes_lint_and_zetcd_accepts_what_it_writes(values):
    linted = helm("lint", "--strict", values=values)
    assert linted.returncode == 0, linted.stdout
    objects = render(**values)
    configs = configs_of(objects)
    assert [each.name for each in configs] == [
        f"main-{n}" for n in range(values.get("replicas", 3))
    ]
    assert len({each.cluster_id() for each in configs}) == 1
    assert [list(config_warnings(each)) for each in configs] == [[]] * len(configs)
    mounted = {
        mount["name"] for each in containers_of(objects).values() for mount in each["volumeMounts"]
    }
    assert mounted == {"data", *(each["name"] for each in pod_of(objects)["spec"]["volumes"])}


def test_a_member_has_a_memory_volume_unless_the_values_mount_their_own():
    memory = {"name": "zetcd-memory", "emptyDir": {"medium": "Memory"}}
    assert memory in pod_of(render())["spec"]["volumes"]
    mount = {"name": "own", "mountPath": "/dev/shm"}
    objects = render(pod={"volumes": [memory | {"name": "own"}], "volumeMounts": [mount]})
    assert "zetcd-memory" not in str(pod_of(objects))


def test_the_automatic_disarm_can_be_turned_off():
    assert configs_of(render())[0].auto_disarm_nospace
    assert not configs_of(render(config={"auto-disarm-nospace": False}))[0].auto_disarm_nospace


def test_the_sidecar_and_the_restore_have_options_that_exist():
    containers = containers_of(render(**MATRIX["everything"]))
    assert list(containers) == ["restore", "backup", "zetcd"]
    for command, container in (("run", "backup"), ("restore", "restore")):
        known = {name for each in backup_group.commands[command].params for name in each.opts}
        given = {
            each.partition("=")[0]
            for each in containers[container]["args"]
            if each.startswith("--")
        }
        assert "ZETCD_IDENTITY_FILE" in {each["name"] for each in containers[container]["env"]}
        assert given <= known
    assert "--to-revision=20000000" in containers["restore"]["args"]
    assert "envFrom" not in containers["zetcd"]


@pytest.mark.parametrize(
    ("bump", "flags"),
    [
        (None, ""),
        (0, "--bump-revision=0"),
        (5 * 10**9, "--above-archive --bump-revision=5000000000 --mark-compacted"),
    ],
)
def test_a_restore_is_a_recovery_unless_it_is_a_planned_move(bump, flags):
    objects = render(restore={"archive": BUCKET, "bumpRevision": bump})
    words = containers_of(objects)["restore"]["args"]
    assert [e for e in words if e.startswith(("--above", "--bump", "--mark"))] == flags.split()


@pytest.mark.parametrize(
    ("values", "quota_mib", "limit"),
    [
        ({}, 2048, "2048Mi"),
        ({"storage": {"size": "1Ti"}}, 8192, "5120Mi"),
        ({"quota": "100Mi"}, 100, "1074Mi"),
    ],
)
def test_quota_and_memory_follow_the_size(values, quota_mib, limit):
    objects = render(**values)
    assert configs_of(objects)[0].quota_backend_bytes == quota_mib << 20
    assert containers_of(objects)["zetcd"]["resources"]["limits"] == {"memory": limit}
    budget = configs_of(objects)[0].gateway.write_response_bytes_max
    assert budget == (int(limit.removesuffix("Mi")) << 20) // 8


@pytest.mark.parametrize(("replicas", "available"), [(1, None), (3, 2), (5, 3), (7, 4)])
def test_the_budget_keeps_a_quorum(replicas, available):
    budget = render(replicas=replicas).get("PodDisruptionBudget/main")
    assert (budget and budget["spec"]["minAvailable"]) == available


def test_members_and_clients_have_different_authorities():
    objects = render(**MATRIX["everything"])

    def read(secret, file="tls.crt"):
        return x509.load_pem_x509_certificate(
            base64.b64decode(objects[f"Secret/main-{secret}"]["data"][file])
        )

    for secret, authority in (("peer", "peer"), ("server", "client"), ("client", "client")):
        assert read(secret, "ca.crt") == read(f"{authority}-authority")
        read(secret).verify_directly_issued_by(read(secret, "ca.crt"))
    assert read("peer-authority").public_key() != read("client-authority").public_key()
    assert read("client").subject.rfc4514_string() == "CN=root"
    names = read("server").extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    wanted = {"*.main-members.team.svc", "main.team.svc", "db.example.org", "192.0.2.1"}
    wanted |= {"main.team.svc.cluster.local", "*.main-members.team.svc.cluster.local", "::1"}
    assert wanted <= {str(each.value) for each in names}


def test_the_alerts_are_those_of_deploy_for_the_job_of_the_release():
    objects = render(
        monitoring={"enabled": True, "dashboard": True, "exceptAlerts": ["ZetcdNotArchived"]}
    )
    (original,) = yaml.safe_load((ROOT / "deploy/alerts.yml").read_text())["groups"]
    expected = [
        each | {"expr": each["expr"].replace('job="zetcd"', 'job="team/main"')}
        for each in original["rules"]
        if each["alert"] != "ZetcdNotArchived"
    ]
    assert objects["PrometheusRule/main"]["spec"]["groups"][0]["rules"] == expected
    (endpoint,) = objects["PodMonitor/main"]["spec"]["podMetricsEndpoints"]
    assert {"targetLabel": "job", "replacement": "team/main"} in endpoint["relabelings"]
    assert (
        objects["ConfigMap/main-dashboard"]["data"]["zetcd.json"]
        == (ROOT / "deploy/dashboard.json").read_text()
    )


def test_an_empty_list_of_peers_admits_nobody():
    objects = render(networkPolicy={"enabled": True, "allowFrom": [], "monitoringFrom": []})
    (rule,) = objects["NetworkPolicy/main"]["spec"]["ingress"]
    assert rule["from"] == [{"podSelector": objects["StatefulSet/main"]["spec"]["selector"]}]


@pytest.mark.parametrize("values", [{}, {"native": {"keys": {"name": "native"}}}], ids=str)
def test_no_member_opens_what_the_defaults_keep_closed(values):
    configs = configs_of(render(**values))
    assert [open_urls(each) + opened_switches(each) for each in configs] == [[]] * 3


def test_the_native_protocol_is_served_only_with_keys():
    assert configs_of(render())[0].gateway.native_processes == 0
    objects = render(**MATRIX["everything"])
    config = configs_of(objects)[1]
    assert config.gateway.native_processes == 1
    assert config.advertise_native_client_urls == ("tcp://main-1.main-members.team.svc:2382",)
    assert config.native_key_file
    assert config.native_client_keys_file
    assert [each["port"] for each in objects["Service/main"]["spec"]["ports"]] == [2379, 2382]
    assert {"port": 2382} in objects["NetworkPolicy/main"]["spec"]["ingress"][1]["ports"]


def test_the_sidecar_has_the_script_that_is_tested_with_the_operator():
    assert (CHART / "files/archive.sh").read_text().endswith(f"\n{KEEP_ARCHIVING}\n")


def test_the_shell_scripts_of_the_project_pass_shellcheck():
    scripts = [*ROOT.glob(".ci/*"), *CHART.glob("files/*.sh"), *ROOT.glob("tests/*/*.sh")]
    scripts += [*ROOT.glob("deploy/image/*"), *ROOT.glob("tools/**/*.sh")]
    done = subprocess.run(
        ["shellcheck", "--severity=warning", *scripts], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout


def test_texts_stay_texts():
    objects = render(
        config={"log-outputs": [AWKWARD]},
        backup={"to": BUCKET + AWKWARD},
        restore={"archive": BUCKET, "mark": AWKWARD},
        pod={"annotations": {"note": AWKWARD}},
    )
    assert configs_of(objects)[0].log_outputs == (AWKWARD,)
    assert pod_of(objects)["metadata"]["annotations"]["note"] == AWKWARD
    # The kubelet treats $$ as a literal $ and does not expand a variable there.
    escaped = AWKWARD.replace("$", "$$")
    assert f"--to={BUCKET}{escaped}" in containers_of(objects)["backup"]["args"]
    assert f"--to-mark={escaped}" in containers_of(objects)["restore"]["args"]


@pytest.mark.parametrize(
    ("values", "error"),
    [
        ({"replicaCount": 3}, "replicaCount"),
        ({"tls": {"enabled": True}}, "enabled"),
        ({"replicas": 2}, "replicas.*1, 3, 5, 7"),
        ({"storage": {"size": "12GB"}}, "storage.size"),
        ({"quota": "8Gi"}, "storage.size is 12Gi.*40960Mi.*57344Mi"),
        ({"replicas": 1, "storage": {"ephemeral": True}}, "ephemeral requires at least 3 replicas"),
        ({"tls": {"mode": "Provided"}}, "tls.secrets.peer must name a Secret"),
        ({"tls": {"secrets": {"client": "c"}}}, "tls.secrets.client must"),
        ({"config": {"data-dir": "/tmp"}}, "config.data-dir is set by the chart"),
        ({"config": {"a = 1\nb": 2}}, "does not match pattern"),
        ({"backup": {"to": "/backup"}}, "backup.to.*backup.claim"),
        ({"backup": {"to": "/backup/../tmp", "claim": "a"}}, "backup.to.*backup.claim"),
        ({"backup": {"to": BUCKET, "recipients": [RECIPIENT]}}, "backup.identity.name"),
        ({"tls": {"mode": "Generated"}}, "Generated is now tls.mode: Managed"),
        ({"encryption": {"keysSecret": "a"}}, "keysSecret is now encryption.keys.name"),
        ({"native": {"keysSecret": "a"}}, "keysSecret is now native.keys.name"),
        ({"backup": {"credentialsSecret": "a"}}, "is now backup.credentials.name"),
        ({"backup": {"identitySecret": "a"}}, "is now backup.identity.name"),
        ({"backup": {"keep": ""}}, "backup.keep is now backup.window"),
        ({"backup": {"to": "/backups/a", "claim": "a"}}, "is now backup.to: /backup/a"),
        ({"backup": {"claim": "a"}, "restore": {"archive": "/backups"}}, "archive: /backup. "),
        ({"restore": {"archive": BUCKET, "revision": 2, "mark": "a"}}, "at most one"),
        ({"restore": {"archive": BUCKET, "time": "10 minutes ago"}}, "restore.time"),
        ({"restore": {"revision": 2}}, "either snapshot, or archive"),
    ],
)
def test_wrong_values_are_refused_by_name(values, error):
    done = helm("template", "main", values=values)
    assert done.returncode
    assert re.search(error, done.stderr, re.DOTALL), done.stderr


def test_a_name_that_no_service_can_have_is_refused():
    assert "must begin with a letter" in helm("template", "1st", values={}).stderr
