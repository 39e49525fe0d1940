"""Tests for the explanation that `zetcdctl member replace` gives when none of its endpoints is usable."""

import pytest
from msgspec.structs import replace

from tests.datadriven.health_text import NOW, described, view_of
from tests.wording import mentions
from zetcd.commands.zetcdctl.replace import why_unusable
from zetcd.health import assess, most_informed

ALONE = assess(view_of(described("a\nb down\nc down")), NOW)
WORKING = assess(view_of(described("b leader\nc\na down")), NOW)


@pytest.mark.parametrize("field", ["cluster_id", "history"])
def test_an_endpoint_of_another_cluster_is_named_and_no_lost_quorum(field):
    text = why_unusable(most_informed([replace(ALONE, **{field: "c2"}), WORKING]))
    assert "any member that has a quorum" not in text
    assert f"c2 (a): {ALONE.summary}" in text
    assert f"(b): {WORKING.summary}" in text


def test_a_lost_quorum_is_called_so():
    assert mentions(why_unusable(ALONE), "quorum", ALONE.summary)
