"""Tests that Helm values and operator specs produce objects that can replace those of the previous release.

Names, selectors and volume claims must be unchanged, and pods must not use more resource quota than before. The test
cases are in tests/testdata/charts. The previous release's charts and operator are taken from the git history.
"""

import json
import os
import shutil
import subprocess
import sys
from collections import Counter

import pytest
import yaml
from lightkube.utils.quantity import parse_quantity

from tests.charts import operator_objects
from tests.charts.rendering import ROOT, install, objects_of, template
from tests.compatibility.record import PREVIOUS_RELEASE, RELEASES
from tests.compatibility.released import environment_of, extract, is_in_history

pytestmark = [
    pytest.mark.charts,
    pytest.mark.skipif(not is_in_history(), reason="a shallow clone lacks the releases"),
]

CORPUS = yaml.safe_load((ROOT / "tests/testdata/charts/corpus.yaml").read_text())
FIXED = ("selector", "serviceName", "podManagementPolicy", "volumeClaimTemplates", "replicas")
FIXED += ("clusterIP", "ports", "hostname", "subdomain", "storageClassName", "resources")


def cases(*sections):
    return [
        pytest.param(section, case, id=f"{section}-{name}")
        for section in sections
        for name, case in CORPUS[section].items()
    ]


@pytest.fixture(scope="module")
def charts(tmp_path_factory):
    """Return today's and the previous release's charts directory, each with a parent chart named "subchart"."""
    found = {"today": shutil.copytree(ROOT / "charts", tmp_path_factory.mktemp("today") / "charts")}
    found["previous"] = tmp_path_factory.mktemp("previous") / "charts"
    extract(found["previous"].parent, "charts", "deploy", revision=RELEASES[PREVIOUS_RELEASE])
    for each in found.values():
        shutil.copytree(each / "zetcd", each / "subchart/charts/zetcd")
        (each / "subchart/Chart.yaml").write_text("{apiVersion: v2, name: shop, version: 1.0.0}")
    return found


def amounts(container):
    resources = container.get("resources", {})
    limits = resources.get("limits", {})
    parts = {"limits": limits, "requests": limits | resources.get("requests", {})}
    return Counter(
        {f"{k}.{name}": parse_quantity(str(v[name])) for k, v in parts.items() for name in v}
    )


def charged(pod):
    """Return a pod's ResourceQuota usage, which is the highest total of the containers that run at one time."""
    sidecars, most = Counter(), Counter()
    for each in pod.get("initContainers", ()):
        most |= sidecars + amounts(each)
        if each.get("restartPolicy") == "Always":
            sidecars += amounts(each)
    return most | sum(map(amounts, pod["containers"]), sidecars)


def stated_by_all(pod):
    """Return the resource requests and limits that every container in a pod specifies.

    Without a LimitRange, these are the only ones that a ResourceQuota can require of the pod.
    """
    containers = (*pod.get("initContainers", ()), *pod["containers"])
    return set.intersection(*(set(amounts(each)) for each in containers))


def assert_upgrade(before, after):
    assert set(after) == set(before)
    for name in before:
        old, new = (each[name].get("spec", {}) for each in (before, after))
        assert [new.get(each) for each in FIXED] == [old.get(each) for each in FIXED], name
        old, new = (each.get("template", {}).get("spec", each) for each in (old, new))
        if "containers" in old:
            assert charged(new) <= charged(old)
            assert stated_by_all(new) >= stated_by_all(old)


def lasting(objects):
    """Filter out the certificate objects, which are handled by a Job when Helm has no cluster access."""
    return {k: v for k, v in objects.items() if "Secret/" not in k and "-certificates" not in k}


@pytest.mark.parametrize(("chart", "case"), cases("zetcd", "subchart", "zetcd-operator"))
def test_values_render_without_a_cluster(charts, chart, case):
    values = {"zetcd": case} if chart == "subchart" else case
    before = template(chart=charts["previous"] / chart, **values)
    after = objects_of(template(chart=charts["today"] / chart, **values))
    assert_upgrade(lasting(objects_of(before)), lasting(after))


@pytest.mark.parametrize(("chart", "case"), cases("zetcd", "subchart"))
def test_values_upgrade_an_installed_release(charts, apiserver, chart, case):
    values = {"zetcd": case} if chart == "subchart" else case
    before = objects_of(template(apiserver, charts["previous"] / chart, **values))
    install(apiserver, before)
    after = objects_of(template(apiserver, charts["today"] / chart, **values))
    assert_upgrade(before, after)
    for name in filter(lambda each: each.endswith("-authority"), before):
        assert after[name]["data"] == before[name]["data"]


@pytest.mark.parametrize(
    ("counted", "defaults"),
    [
        ("requests.memory", {}),
        ("limits.memory", {"memory": "256Mi"}),
        ("limits.memory", {}),
        ("limits.cpu", {"memory": "256Mi"}),
    ],
)
def test_a_new_release_fits_the_quota_that_the_previous_one_fitted(
    charts, apiserver, counted, defaults
):
    values = {
        "tls": {"mode": "Disabled"},
        "resources": {"limits": {"cpu": 4, "memory": "4Gi"}},
        "backup": {"to": "s3://bucket/prod"},
    }
    specs = {"ResourceQuota": {"hard": {counted: "99G"}}}
    if defaults:
        specs["LimitRange"] = {"limits": [{"type": "Container", "default": defaults}]}
    for kind, spec in specs.items():
        apiserver.put({"apiVersion": "v1", "kind": kind, "metadata": {"name": "a"}, "spec": spec})
    before = template(apiserver, charts["previous"] / "zetcd", **values)
    assert_upgrade(objects_of(before), objects_of(template(apiserver, **values)))


def test_the_defaults_of_the_previous_release_can_be_reused_or_passed_as_values(charts, tmp_path):
    defaults = charts["previous"] / "zetcd/values.yaml"
    # Simulate `helm upgrade --reuse-values`, which replaces the current chart's defaults with the old release's.
    reusing = shutil.copytree(charts["today"] / "zetcd", tmp_path / "zetcd")
    shutil.copy(defaults, reusing)
    backup = {"to": "s3://bucket/prod", "window": "7d"}
    assert objects_of(template(chart=reusing, backup=backup)) == objects_of(template(backup=backup))
    assert objects_of(template(**yaml.safe_load(defaults.read_text()))) == objects_of(template())


@pytest.mark.parametrize(("section", "spec"), cases("specs"))
def test_a_spec_keeps_its_objects_and_restarts_no_pod(section, spec):  # noqa: ARG001
    spec = spec | {"version": PREVIOUS_RELEASE}
    printed = subprocess.check_output(
        [sys.executable, operator_objects.__file__],
        input=json.dumps(spec).encode(),
        env=os.environ | environment_of(PREVIOUS_RELEASE),
    )
    before, after = json.loads(printed), operator_objects.objects_for(spec)
    assert_upgrade(before, after)
    for name in ("Pod/main-0", "PersistentVolumeClaim/claim"):
        old, new = before[name]["metadata"], after[name]["metadata"]
        assert new["labels"].items() >= old["labels"].items()
        digest = "zetcd.dev/template"
        assert new["annotations"].get(digest) == old["annotations"].get(digest)


def fields_of(schema, path=""):
    """Map the path and type of each field in a schema to whether the field is required."""
    found = {}
    for name, each in schema.get("properties", {}).items():
        found[f"{path}.{name}", each.get("type")] = name in schema.get("required", ())
        found |= fields_of(each, f"{path}.{name}")
    return found


def test_the_definition_keeps_every_field_of_a_spec(charts):
    def fields(directory):
        (definition,) = objects_of(template(chart=directory / "zetcd-crds")).values()
        (version,) = definition["spec"]["versions"]
        return fields_of(version["schema"]["openAPIV3Schema"]["properties"]["spec"])

    today = fields(charts["today"])
    assert all(today[field] <= required for field, required in fields(charts["previous"]).items())
