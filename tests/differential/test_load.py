"""Whatever etcd serves under load, zetcd serves: the short forms of the stories in ``load``."""

from __future__ import annotations

from pathlib import Path

import pytest

from bench.peers.build import BuildUnavailable, build_program
from tests.differential.load.run import run
from tests.differential.load.stories import STORIES, Story

# Building etcd takes minutes where it was never built.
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
    errors = run(story, story.short, "zetcd", tmp_path / "zetcd").errors
    # etcd runs only to show whether the story asks too much, of the machine or of any store.
    assert not errors, f"etcd: {run(story, story.short, 'etcd', tmp_path / 'etcd').errors}"
