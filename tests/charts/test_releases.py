"""Tests that the chart neither restores with an image older than 0.14.0, nor rolls a cluster past that release."""

import os
import subprocess

import pytest

from tests.charts.rendering import BUCKET, containers_of, install, pod_of, render, template
from tests.wording import mentions

pytestmark = pytest.mark.charts


@pytest.mark.parametrize("tag", ["0.13.0", "v0.9.1-arm64", "0.13.0@sha256:" + "0" * 64])
def test_an_older_image_is_refused(tag):
    done = template(image={"repository": "example.org:5000/zetcd", "tag": tag})
    assert done.returncode
    assert mentions(done.stderr, "image.tag", "0.14.0")


@pytest.mark.parametrize(
    ("version", "code"), [("0.9.0", 3), ("0.13.1", 3), ("0.14.0", 0), ("0.120.0", 0), ("1.2.0", 0)]
)
def test_a_restore_checks_an_image_whose_tag_names_no_release(tmp_path, version, code):
    objects = render(image={"tag": "stable"}, replicas=1, restore={"archive": BUCKET})
    command = [each.replace("$$", "$") for each in containers_of(objects)["restore"]["command"]]
    for name, text in {"zetcd": f"zetcd {version}, compiled", "python3": "restored"}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\necho {text}")
        (tmp_path / name).chmod(0o755)
    variables = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}
    done = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (code, "" if code else "restored\n")
    assert not code or mentions(done.stderr, version, "image.tag", "0.14.0")


@pytest.mark.parametrize(
    ("installed", "running", "wanted", "is_refused"),
    [
        ("0.13.0", ["0.13.0"] * 3, "0.15.0", True),
        ("0.14.0", ["0.13.0", "0.14.0", "0.14.0"], "0.15.0", True),
        ("0.13.0", ["0.13.0"] * 3, "0.14.0", False),
        ("0.14.0", ["0.14.0"] * 3, "0.15.0", False),
        ("0.12.0", ["0.12.0"] * 3, "0.14.0", True),
        ("0.13.0", [], "0.15.0", False),
        ("0.13.0", ["0.13.0"], "0.15.0", False),
    ],
)
def test_releases_are_skipped_only_through_a_full_stop(
    apiserver, installed, running, wanted, is_refused
):
    values = {"replicas": len(running) or 3, "tls": {"mode": "Disabled"}}
    objects = render(**values)

    def spec_with(tag):
        return {"containers": [{"name": "zetcd", "image": f"example.org:5000/zetcd:{tag}"}]}

    pod_of(objects)["spec"] |= spec_with(installed)
    status = {"currentRevision": min(running, default=installed), "updateRevision": installed}
    objects["StatefulSet/main"]["status"] = status
    for number, tag in enumerate(running):
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": f"main-{number}"}}
        objects[f"Pod/main-{number}"] = pod | {"spec": spec_with(tag)}
    install(apiserver, objects)
    done = template(apiserver, image={"tag": wanted}, **values)
    assert bool(done.returncode) == is_refused, done.stderr
    assert not is_refused or mentions(done.stderr, "main-0", "image.tag: 0.14.0", "--replicas=0")
