"""Renders the charts with Helm, and picks objects out of the result."""

import json
import subprocess
from pathlib import Path

import yaml

from zetcd.config import parse_config

ROOT = Path(__file__).parents[2]
CHART = ROOT / "charts/zetcd"
BUCKET = "s3://bucket/prod"
PROVIDED = {"mode": "Provided", "secrets": {"peer": "p", "server": "s", "client": "c"}}


def helm(*arguments, values, chart=CHART, options=("--set=tls.newAuthorities=true",)):
    command = ["helm", *arguments, str(chart), "--namespace=team", "--values=-", *options]
    return subprocess.run(
        command, input=json.dumps(values), capture_output=True, text=True, check=False
    )


def render(**values):
    """Render the chart and return its objects, keyed by kind and name."""
    return objects_of(helm("template", "main", values=values))


def objects_of(done):
    assert done.returncode == 0, done.stderr
    found = filter(None, yaml.load_all(done.stdout, yaml.CSafeLoader))
    return {f"{each['kind']}/{each['metadata']['name']}": each for each in found}


def pod_of(objects):
    return objects["StatefulSet/main"]["spec"]["template"]


def containers_of(objects):
    spec = pod_of(objects)["spec"]
    return {each["name"]: each for each in (*spec.get("initContainers", ()), *spec["containers"])}


def configs_of(objects):
    annotations = pod_of(objects)["metadata"]["annotations"]
    return [parse_config(text) for key, text in annotations.items() if key.endswith(".toml")]


def template(apiserver=None, chart=CHART, **values):
    """Render a chart offline like Argo CD or, if an apiserver is given, like `helm upgrade`."""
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
