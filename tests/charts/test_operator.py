"""Tests the operator's charts with `helm lint` and `helm template`.

The installation tests are in tests/kubernetes/operator.
"""

import re
import subprocess
from pathlib import Path

import pytest
import yaml

from zetcd import __version__
from zetcd.commands.operator import operator_command
from zetcd.operator.effects.kube import KINDS
from zetcd.operator.world import Timeouts

pytestmark = pytest.mark.charts

ROOT = Path(__file__).parents[2]
CHART = ROOT / "charts/zetcd-operator"


def helm(*arguments):
    return subprocess.run(
        ["helm", *map(str, arguments)], capture_output=True, text=True, check=False
    )


def rendered(*settings):
    done = helm(
        "template", "op", CHART, "--namespace=system", *(f"--set={each}" for each in settings)
    )
    assert done.returncode == 0, done.stderr
    return list(filter(None, yaml.safe_load_all(done.stdout)))


@pytest.mark.parametrize("chart", [CHART, ROOT / "charts/zetcd-crds"], ids=lambda each: each.name)
def test_a_chart_passes_lint_and_has_this_version(chart):
    done = helm("lint", "--strict", chart)
    assert done.returncode == 0, done.stdout
    about = yaml.safe_load((chart / "Chart.yaml").read_text())
    assert about["version"] == about["appVersion"] == __version__


def test_chart_command_and_rules_have_the_same_waits():
    (deployment,) = (each for each in rendered() if each["kind"] == "Deployment")
    (container,) = deployment["spec"]["template"]["spec"]["containers"]
    given = operator_command.make_context("operator", container["command"][2:]).params
    assert given == operator_command.make_context("operator", []).params
    assert Timeouts(*(given[each] for each in Timeouts.__struct_fields__)) == Timeouts()


def test_the_roles_name_only_kinds_that_the_operator_uses():
    rules = [rule for each in rendered() for rule in each.get("rules", ())]
    resources = {name.partition("/")[0] for rule in rules for name in rule["resources"]}
    assert resources == {plural for _, plural in KINDS.values()}
    assert not {"*", "update", "deletecollection"} & {
        verb for rule in rules for verb in rule["verbs"]
    }


def test_an_operator_for_one_namespace_may_only_read_nodes_beyond_it():
    roles = [each for each in rendered("ownNamespaceOnly=true") if each["kind"] == "ClusterRole"]
    assert [each["rules"] for each in roles] == [
        [{"apiGroups": [""], "resources": ["nodes"], "verbs": ["get"]}]
    ]


@pytest.mark.parametrize("setting", ["replica=2", "waits.settle=soon", "image.repository=a b"])
def test_wrong_values_are_refused(setting):
    done = helm("template", CHART, f"--set={setting}")
    assert done.returncode != 0
    assert re.split(r"[.=]", setting)[0] in done.stderr
