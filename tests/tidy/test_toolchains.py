"""Checks that the workflows and the manual agree with the toolchains that they run on."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
#: The latest major release of each action. They run on Node.js 24, and GitHub's runners drop Node.js 20.
ACTIONS = {
    "actions/checkout": "v7",
    "actions/download-artifact": "v8",
    "actions/setup-python": "v7",
    "actions/upload-artifact": "v7",
    "mamba-org/setup-micromamba": "v3",
}


def test_every_workflow_uses_the_same_release_of_an_action():
    text = "".join(each.read_text() for each in ROOT.glob(".github/workflows/*.yml"))
    assert set(re.findall(r"uses: (\S+)@(\S+)", text)) == set(ACTIONS.items())


def test_every_guide_that_builds_the_wheel_names_the_compiler():
    pages = [each for each in ROOT.glob("docs/*.md") if "make wheel" in each.read_text()]
    assert {each.name for each in pages if "GCC 14" in each.read_text()} == {e.name for e in pages}
    assert pages


def test_an_upgrade_is_tried_as_the_user_of_the_service():
    """Root could also run a Python that the service cannot read."""
    (user,) = re.findall(r"^User=(.+)", (ROOT / "deploy/zetcd.service").read_text(), re.MULTILINE)
    page = (ROOT / "docs/upgrade.md").read_text()
    (trial,) = re.findall(r"^.*/bin/zetcd config check .*", page, re.MULTILINE)
    assert trial.startswith(f"runuser -u {user} -- /opt/")
