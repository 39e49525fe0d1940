"""Checks that zetcd handles any load that etcd does, using short versions of the stories."""

from __future__ import annotations

from pathlib import Path

import pytest

from bench.peers.build import BuildUnavailable, build_program
from tests.rig.stories import STORIES, Story, errors_in
from tests.rig.systems import TREE, etcd

# Building etcd for the first time takes minutes.
pytestmark = [pytest.mark.integration, pytest.mark.timeout(2400)]


@pytest.mark.parametrize(
    "story", [each for each in STORIES if each.short], ids=lambda story: story.name
)
def test_zetcd_serves_what_etcd_serves(story: Story, tmp_path: Path) -> None:
    try:
        build_program("etcd")
        build_program("stories")
    except BuildUnavailable as error:
        pytest.skip(f"no etcd to compare with: {error}")
    outcome = story.tell(story.short, TREE, tmp_path / "zetcd")
    # etcd is only run on failure, to show whether the story is too demanding for this machine or for any store.
    assert not errors_in(outcome), (
        f"etcd: {story.tell(story.short, etcd(), tmp_path / 'etcd').notes}"
    )
