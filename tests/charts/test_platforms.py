"""Tests that the charts work as subcharts and under Flux and Argo CD, and meet platform pod requirements."""

import re
import shutil

import pytest
import yaml

from tests.charts.rendering import (
    BUCKET,
    CHART,
    PROVIDED,
    configs_of,
    containers_of,
    helm,
    install,
    objects_of,
    pod_of,
    render,
    template,
)
from zetcd.operator.spec import bytes_of

pytestmark = pytest.mark.charts

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


@pytest.fixture
def parent(tmp_path):
    """Return a parent chart with a Service named after the release and subcharts with Flux-style versions."""
    parent, dependencies = tmp_path / "shop", []
    for name in ("zetcd", "zetcd-operator"):
        about = shutil.copytree(CHART.with_name(name), parent / "charts" / name) / "Chart.yaml"
        about.write_text(
            yaml.safe_dump(yaml.safe_load(about.read_text()) | {"version": "1.0.0+a1"})
        )
        dependencies.append({"name": name, "version": "*", "condition": f"{name}.enabled"})
    about = {"apiVersion": "v2", "name": "shop", "version": "1.0.0", "dependencies": dependencies}
    (parent / "Chart.yaml").write_text(yaml.safe_dump(about))
    (parent / "values.yaml").write_text("zetcd-operator: {enabled: false}")
    (parent / "templates").mkdir()
    service = '{apiVersion: v1, kind: Service, metadata: {name: "{{ .Release.Name }}"}}'
    (parent / "templates/service.yaml").write_text(service)
    return parent


def test_subcharts_leave_the_name_of_the_release_to_their_parent(parent):
    values = {"zetcd": {"enabled": True, "tls": PROVIDED}, "zetcd-operator": {"enabled": True}}
    objects = objects_of(template(chart=parent, **values))
    assert [each for each in objects if each.endswith("/main")] == ["Service/main"]
    assert {"Service/main-zetcd", "Deployment/main-zetcd-operator"} <= set(objects)
    members = objects["StatefulSet/main-zetcd"]
    assert members["metadata"]["labels"]["helm.sh/chart"] == "zetcd-1.0.0_a1"
    assert "main-zetcd-2.main-zetcd-members.team.svc" in str(members)
    assert list(objects_of(template(chart=parent, zetcd={"enabled": False}))) == ["Service/main"]


def test_another_name_is_used_everywhere():
    values = {"restore": {"archive": BUCKET}, "monitoring": {"enabled": True, "dashboard": True}}
    values |= {"networkPolicy": {"enabled": True}, "tls": PROVIDED}
    other = helm("template", "other", values=values | {"fullnameOverride": "main"})
    assert objects_of(other) == render(**values)


def test_members_that_have_the_name_of_the_release_never_get_another(parent, apiserver):
    (parent / "templates/service.yaml").unlink()
    values = {"tls": PROVIDED}
    enabled = values | {"enabled": True}
    for seen in (None, apiserver):
        assert "StatefulSet/main" in objects_of(template(seen, parent, zetcd=values))
        assert "StatefulSet/main-zetcd" in objects_of(template(seen, parent, zetcd=enabled))
    install(apiserver, render(**values))
    assert "StatefulSet/main" in objects_of(template(apiserver, parent, zetcd=enabled))
    renamed = template(apiserver, fullnameOverride="other", **values)
    assert "empty cluster" in renamed.stderr


@pytest.mark.parametrize(
    ("before", "after", "name"),
    [
        ({"enabled": True}, {}, "main-zetcd"),
        ({"enabled": True}, {"fullnameOverride": "main-zetcd"}, "main-zetcd"),
        ({"enabled": True}, {"enabled": True, "fullnameOverride": "other"}, None),
        ({"fullnameOverride": "store"}, {"fullnameOverride": "other"}, None),
        ({"fullnameOverride": "store"}, {"enabled": True}, None),
    ],
)
def test_an_upgrade_keeps_the_name_or_is_refused(parent, apiserver, before, after, name):
    (parent / "templates/service.yaml").unlink()
    install(apiserver, objects_of(template(apiserver, parent, zetcd=before)))
    done = template(apiserver, parent, zetcd=after)
    if name:
        assert f"StatefulSet/{name}" in objects_of(done)
    else:
        assert done.returncode
        assert "fullnameOverride" in done.stderr


def test_volumes_keep_the_name_after_an_uninstall(parent, apiserver):
    members = objects_of(template(chart=parent, zetcd={"enabled": True}))["StatefulSet/main-zetcd"]
    (claim,) = members["spec"]["volumeClaimTemplates"]
    claim["metadata"]["name"] = "data-main-zetcd-0"
    apiserver.put(claim)
    assert "StatefulSet/main-zetcd" in objects_of(template(apiserver, parent))


def test_a_second_subchart_is_not_taken_for_a_renamed_one(parent, apiserver):
    (parent / "templates/service.yaml").unlink()
    install(apiserver, objects_of(template(apiserver, parent, zetcd={"enabled": True})))
    shutil.copytree(CHART, parent / "charts/search/charts/zetcd")
    about = "{apiVersion: v2, name: search, version: 1.0.0}"
    (parent / "charts/search/Chart.yaml").write_text(about)
    both = objects_of(template(apiserver, parent, search={"zetcd": {"fullnameOverride": "index"}}))
    assert {"StatefulSet/main-zetcd", "StatefulSet/index"} <= set(both)


def test_authorities_are_made_only_where_helm_sees_that_there_are_none(apiserver):
    def secrets(objects):
        return {key: each["data"] for key, each in objects.items() if key.startswith("Secret/")}

    first = objects_of(template(apiserver))
    install(apiserver, first)
    assert len(secrets(first)) == 5
    assert secrets(objects_of(template(apiserver))) == secrets(first)


@pytest.mark.parametrize(
    ("use", "also_missing"),
    [("peer", ("Secret", "main-peer")), ("client", ("StatefulSet", "main"))],
)
def test_a_missing_authority_of_an_installed_release_is_replaced_only_on_request(
    apiserver, use, also_missing
):
    first, secret = objects_of(template(apiserver)), f"main-{use}-authority"
    install(apiserver, first)
    del apiserver.objects["Secret", secret], apiserver.objects[also_missing]
    assert f"the Secret {secret} is missing" in template(apiserver).stderr
    second = objects_of(template(apiserver, tls={"newAuthorities": True}))
    authorities = (each for each in first if each.endswith("-authority"))
    assert [e for e in authorities if first[e]["data"] != second[e]["data"]] == [f"Secret/{secret}"]


def test_the_archiver_gets_the_window_and_the_directory_on_the_claim():
    present = render(backup={"claim": "nfs", "to": "prod", "window": "48h"})
    assert {"--keep=48h", "--to=/backup/prod"} <= set(containers_of(present)["backup"]["args"])


def test_the_manual_deletes_only_the_claims_of_the_members():
    """The instance label alone is not enough, because a parent chart's volume claims also have it."""
    page = (CHART.parents[1] / "docs/kubernetes.md").read_text()
    (selector,) = re.findall(r"delete pvc --selector (\S+)", page)
    labels = dict(each.split("=") for each in selector.split(","))
    assert labels == render()["StatefulSet/main"]["spec"]["selector"]["matchLabels"]


def test_the_manual_installs_volumes_of_seven_times_the_quota():
    page = (CHART.parents[1] / "docs/kubernetes.md").read_text()
    values = yaml.safe_load(re.search(r"```yaml\n(.*?)```", page, re.DOTALL)[1])
    quota = configs_of(render(**values))[0].quota_backend_bytes
    assert bytes_of(values["storage"]["size"]) == 7 * quota


def test_the_fields_with_kubernetes_types_reach_the_pods():
    volume, mount = {"name": "ca", "configMap": {"name": "ca"}}, {"name": "ca", "mountPath": "/ca"}
    variable, rack = (
        {"name": "ZETCD_BACKUP_CA_FILE", "value": "/ca/ca.crt"},
        {"topologyKey": "rack"},
    )
    zones = {"topologyKey": "topology.kubernetes.io/zone", "maxSkew": 2}
    settings = {"volumes": [volume], "volumeMounts": [mount], "env": [variable]} | {
        "initContainers": [{"name": "proxy"}],
        "affinity": {"nodeAffinity": {REQUIRED: {}}, "podAntiAffinity": {REQUIRED: [rack]}},
        "topologySpreadConstraints": [zones],
        "securityContext": dict.fromkeys(["runAsUser", "runAsGroup", "fsGroup"]),
    }
    objects = render(
        pod=settings, backup={"to": BUCKET}, service={"ipFamilyPolicy": "PreferDualStack"}
    )
    spec, (proxy, *own) = pod_of(objects)["spec"], containers_of(objects).values()
    assert (proxy, len(own)) == ({"name": "proxy"}, 3)
    assert all(mount in each["volumeMounts"] and variable in each["env"] for each in own)
    assert volume in spec["volumes"]
    host, given = spec["affinity"]["podAntiAffinity"][REQUIRED]
    assert (given, spec["affinity"]["nodeAffinity"]) == (rack, {REQUIRED: {}})
    assert spec["topologySpreadConstraints"] == [zones | {"labelSelector": host["labelSelector"]}]
    assert "65532" not in str(spec)
    for name in ("main", "main-members"):
        assert objects[f"Service/{name}"]["spec"]["ipFamilyPolicy"] == "PreferDualStack"


def test_the_operator_leaves_its_user_id_to_the_platform():
    done = template(chart=CHART.with_name("zetcd-operator"), securityContext={"runAsNonRoot": True})
    spec = objects_of(done)["Deployment/main"]["spec"]["template"]["spec"]
    assert spec["securityContext"] == {"runAsNonRoot": True}
