"""Checks that the Compose files and their page name the image that `make image` builds."""

import re

import pytest

from tests.kubernetes.rig.images import KUBEADM_TAG
from tests.kubernetes.rig.programs import PROJECT


@pytest.mark.parametrize(
    "file",
    ["docs/compose.md", "deploy/compose/one-member.yaml", "deploy/compose/three-members.yaml"],
)
def test_the_image_has_the_tag_of_this_version(file):
    tags = re.findall(r"localhost/etcd:([\w.-]+)", (PROJECT / file).read_text())
    assert set(tags) == {KUBEADM_TAG}
