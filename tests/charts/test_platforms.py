"""The charts as subcharts, under Flux and Argo CD, and with what platforms ask of pods."""

import shutil

import pytest
import yaml

from tests.apiserver import serving
from tests.charts.test_zetcd import (
    BUCKET,
    CHART,
    PROVIDED,
    containers_of,
    helm,
    objects_of,
    pod_of,
    render,
)

pytestmark = pytest.mark.charts

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


@pytest.fixture
def apiserver(tmp_path):
    with serving(tmp_path) as server:
        yield server


def template(apiserver=None, chart=CHART, **values):
    """Render as Argo CD does, or with an apiserver as `helm upgrade` does."""
    seeing = apiserver and (
        *("--dry-run=server", f"--kubeconfig={apiserver.kubeconfig}", "--kube-version=1.34.0"),
        "--disable-openapi-validation",
    )
    return helm("template", "main", values=values, chart=chart, options=seeing or ())


def install(apiserver, objects):
    for each in objects.values():
        each["metadata"].setdefault("annotations", {})
        each["metadata"]["annotations"] |= {
            "meta.helm.sh/release-name": "main",
            "meta.helm.sh/release-namespace": "team",
        }
        apiserver.put(each)


@pytest.fixture
def parent(tmp_path):
    """Return a chart that has a Service of the release's name, and whose subcharts have versions as Flux makes them."""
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
    assert "another name would make an empty cluster" in renamed.stderr


def test_authorities_are_made_only_where_helm_sees_that_there_are_none(apiserver):
    assert "each rendering would replace them" in template().stderr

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


def test_the_names_of_the_operator_and_the_earlier_ones_mean_the_same():
    shared = {"claim": "nfs", "to": "/backup/prod"}
    earlier = render(
        tls={"mode": "Generated"},
        encryption={"keysSecret": "a"},
        native={"keysSecret": "b"},
        backup=shared | {"credentialsSecret": "c", "identitySecret": "d", "keep": "48h"},
    )
    names = {"credentials": {"name": "c"}, "identity": {"name": "d"}}
    present = render(
        tls={"mode": "Managed"},
        encryption={"keys": {"name": "a"}},
        native={"keys": {"name": "b"}},
        backup=shared | names | {"to": "prod", "window": "48h"},
    )
    assert (list(earlier), pod_of(earlier)) == (list(present), pod_of(present))
    assert {"--keep=48h", "--to=/backup/prod"} <= set(containers_of(present)["backup"]["args"])


def test_the_defaults_of_the_released_chart_can_be_reused(tmp_path):
    """`helm upgrade --reuse-values` puts them in the place of this chart's."""
    chart = shutil.copytree(CHART, tmp_path / "zetcd")
    shutil.copy(CHART.parents[1] / "tests/testdata/charts/values-0.3.0.yaml", chart / "values.yaml")
    values = {"backup": {"to": BUCKET, "keep": "7d"}}
    reused = objects_of(helm("template", "main", values=values, chart=chart))
    assert pod_of(reused) == pod_of(render(**values))


def test_every_container_has_limits_if_the_member_has():
    limits = {"cpu": "2", "memory": "2Gi"}
    containers = containers_of(render(backup={"to": BUCKET}, resources={"limits": limits}))
    assert [each["resources"]["limits"] for each in containers.values()] == [limits] * 3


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
