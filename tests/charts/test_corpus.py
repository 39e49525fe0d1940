"""Tests that Helm values and operator specs from each release still produce compatible objects.

Names, selectors and volume claims must be unchanged, and pods must not use more resource quota than before. The test
cases are in tests/testdata/charts. The released charts and operator are taken from the git history.
"""

import json
import os
import shutil
import subprocess
import sys
import tarfile
from collections import Counter

import pytest
import yaml
from lightkube.utils.quantity import parse_quantity

from tests.charts import operator_objects
from tests.charts.rendering import ROOT, install, objects_of, template
from tests.compatibility.record import RELEASES
from tests.compatibility.released import environment_of, is_in_history, open_archive

pytestmark = [
    pytest.mark.charts,
    pytest.mark.skipif(not is_in_history(), reason="a shallow clone lacks the releases"),
]

#: Every release must have a corpus, starting with the first one that included charts.
CORPUS = {
    release: yaml.safe_load((ROOT / f"tests/testdata/charts/corpus-{release}.yaml").read_text())
    for release in list(RELEASES)[2:]
}
FIXED = ("selector", "serviceName", "podManagementPolicy", "volumeClaimTemplates", "replicas")
FIXED += ("clusterIP", "ports", "hostname", "subdomain", "storageClassName", "resources")


def cases(*sections):
    return [
        pytest.param(release, section, case, id=f"{release}-{section}-{name}")
        for release, corpus in CORPUS.items()
        for section in sections
        for name, case in corpus[section].items()
    ]


@pytest.fixture(scope="module")
def charts(tmp_path_factory):
    """Return each release's charts directory, with an added parent chart named "subchart"."""
    found = {"today": shutil.copytree(ROOT / "charts", tmp_path_factory.mktemp("today") / "charts")}
    for release in CORPUS:
        found[release] = tmp_path_factory.mktemp(release) / "charts"
        with open_archive("charts", "deploy", revision=RELEASES[release]) as archive:
            archive.extraction_filter = getattr(tarfile, "fully_trusted_filter", None)
            archive.extractall(found[release].parent)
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


@pytest.mark.parametrize(("release", "chart", "case"), cases("zetcd", "subchart", "zetcd-operator"))
def test_values_render_without_a_cluster(charts, release, chart, case):
    values = {"zetcd": case} if chart == "subchart" else case
    before = template(chart=charts[release] / chart, **values)
    after = objects_of(template(chart=charts["today"] / chart, **values))
    if not (release == "0.4.0" and "tls.mode is Managed" in before.stderr):
        assert_upgrade(lasting(objects_of(before)), lasting(after))


@pytest.mark.parametrize(("release", "chart", "case"), cases("zetcd", "subchart"))
def test_values_upgrade_an_installed_release(charts, apiserver, release, chart, case):
    values = {"zetcd": case} if chart == "subchart" else case
    before = objects_of(template(apiserver, charts[release] / chart, **values))
    install(apiserver, before)
    after = objects_of(template(apiserver, charts["today"] / chart, **values))
    assert_upgrade(before, after)
    for name in filter(lambda each: each.endswith("-authority"), before):
        assert after[name]["data"] == before[name]["data"]


#: Values that both 0.3.0 and 0.4.0 accept. Only 0.4.0 sets resource limits on the archiver.
VALUES_OF_BOTH = {
    "tls": {"mode": "Disabled"},
    "resources": {"limits": {"cpu": 4, "memory": "4Gi"}},
    "backup": {"to": "/backups", "claim": "archive"},
}


@pytest.mark.parametrize(
    ("release", "counted", "defaults"),
    [
        ("0.3.0", "requests.memory", {}),
        ("0.3.0", "limits.memory", {"memory": "256Mi"}),
        ("0.4.0", "limits.memory", {}),
        ("0.4.0", "limits.cpu", {"memory": "256Mi"}),
    ],
)
def test_a_new_release_fits_the_quota_that_an_earlier_one_fitted(
    charts, apiserver, release, counted, defaults
):
    specs = {"ResourceQuota": {"hard": {counted: "99G"}}}
    if defaults:
        specs["LimitRange"] = {"limits": [{"type": "Container", "default": defaults}]}
    for kind, spec in specs.items():
        apiserver.put({"apiVersion": "v1", "kind": kind, "metadata": {"name": "a"}, "spec": spec})
    before = template(chart=charts[release] / "zetcd", **VALUES_OF_BOTH)
    assert_upgrade(objects_of(before), objects_of(template(apiserver, **VALUES_OF_BOTH)))


@pytest.mark.parametrize(
    "later",
    [
        {"enabled": True},
        {"fullnameOverride": "store"},
        {"encryption": {"keys": {"name": "keys"}}},
        {"pod": {"env": [{"name": "TZ", "value": "UTC"}]}},
        {"restore": {"archive": "old"}},
    ],
    ids=min,
)
def test_a_value_of_0_4_0_outside_backup_keeps_the_limits_of_the_archiver(charts, later):
    values = VALUES_OF_BOTH | later
    assert template(chart=charts["0.3.0"] / "zetcd", **values).returncode
    before = template(chart=charts["0.4.0"] / "zetcd", **values)
    assert_upgrade(objects_of(before), objects_of(template(**values)))


@pytest.mark.parametrize("release", CORPUS)
def test_the_defaults_of_a_release_can_be_reused_or_passed_as_values(charts, release, tmp_path):
    defaults = charts[release] / "zetcd/values.yaml"
    # Simulate `helm upgrade --reuse-values`, which replaces the current chart's defaults with the old release's.
    reusing = shutil.copytree(charts["today"] / "zetcd", tmp_path / "zetcd")
    shutil.copy(defaults, reusing)
    backup = {"to": "s3://bucket/prod", "keep": "7d"}
    assert objects_of(template(chart=reusing, backup=backup)) == objects_of(template(backup=backup))
    assert objects_of(template(**yaml.safe_load(defaults.read_text()))) == objects_of(template())


@pytest.mark.parametrize(("release", "section", "spec"), cases("specs"))
def test_a_spec_keeps_its_objects_and_restarts_no_pod(release, section, spec):  # noqa: ARG001
    printed = subprocess.check_output(
        [sys.executable, operator_objects.__file__],
        input=json.dumps(spec).encode(),
        env=os.environ | environment_of(release),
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


@pytest.mark.parametrize("release", CORPUS)
def test_the_definition_keeps_every_field_of_a_spec(charts, release):
    def fields(directory):
        (definition,) = objects_of(template(chart=directory / "zetcd-crds")).values()
        (version,) = definition["spec"]["versions"]
        return fields_of(version["schema"]["openAPIV3Schema"]["properties"]["spec"])

    today = fields(charts["today"])
    assert all(today[field] <= required for field, required in fields(charts[release]).items())
