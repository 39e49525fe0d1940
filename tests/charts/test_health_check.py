"""Runs the manual's Argo CD health check in Lua against the statuses that the operator reports."""

import json
import re
import subprocess
from pathlib import Path

import pytest
import yaml

from tests.simulation.operator import faults
from tests.simulation.operator.model import BAD_IMAGE
from tests.simulation.operator.run import Run

pytestmark = pytest.mark.charts

PAGE = Path(__file__).parents[2] / "docs/operator.md"


def as_lua(value):
    if isinstance(value, dict):
        return "{" + ",".join(f"[{as_lua(k)}]={as_lua(v)}" for k, v in value.items()) + "}"
    if isinstance(value, list):
        return "{" + ",".join(map(as_lua, value)) + "}"
    return json.dumps(value, ensure_ascii=False)


def health_of(status, generation=1):
    block = re.search(r"```yaml\n(resource\.customizations.*?)```", PAGE.read_text(), re.DOTALL)
    (check,) = yaml.safe_load(block[1]).values()
    resource = {"metadata": {"generation": generation}}
    resource |= {"status": status | {"observedGeneration": 1}} if status else {}
    # Remove the Lua libraries that Argo CD does not load.
    script = "getmetatable('').__index, string, math, io = nil\n"
    script += f"obj = {as_lua(resource)}\nprint((function()\n{check}\nend)().status)"
    done = subprocess.run(["lua", "-"], input=script, capture_output=True, text=True, check=True)
    return done.stdout.strip()


def lose_quorum(run):
    faults.cut_node(run, "main-1")
    faults.lose_volume(run, "main-2")


def test_a_cluster_is_healthy_only_when_its_present_spec_is_reached():
    run = Run()
    assert health_of({}) == "Progressing"
    run.passes(10)
    assert health_of(run.status) == "Progressing"
    run.settle()
    assert health_of(run.status) == "Healthy"
    assert health_of(run.status, generation=2) == "Progressing"


@pytest.mark.parametrize(
    ("change", "state", "health"),
    [
        (lambda run: run.edit(replicas=5), "Scaling", "Progressing"),
        (lambda run: run.edit(paused=True), "Paused", "Suspended"),
        (lambda run: run.edit(hibernated=True), "Hibernated", "Suspended"),
        (lambda run: run.edit(image=BAD_IMAGE), "Stuck", "Degraded"),
        (lambda run: run.edit(version="0.99.0"), "Ready", "Degraded"),
        (lose_quorum, "QuorumLost", "Degraded"),
    ],
)
def test_each_trouble_has_its_health(change, state, health):
    run = Run()
    run.settle()
    change(run)
    if state == "Scaling":
        run.passes(15)
    else:
        run.settle(state)
    assert run.status["state"] == state
    assert health_of(run.status) == health
