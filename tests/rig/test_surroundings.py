"""Tests how a description of the surroundings becomes conditions."""

import pytest

from tests.rig.conditions import CONDITIONS, SlowSyncs
from tests.rig.surroundings import Surroundings, conditions_of


def test_named_conditions_and_fields_can_be_mixed():
    syncs, site = conditions_of("rtt=80,slow-syncs,tls")
    assert (syncs, site.surroundings) == (SlowSyncs(ms=300), Surroundings(rtt=80, tls=True))
    assert syncs is not CONDITIONS["slow-syncs"][0]
    assert conditions_of("") == conditions_of("healthy") == []


@pytest.mark.parametrize("text", ["thin-link,distance", "distance,loss=1", "slow-sinks", "rtt=-1"])
def test_two_networks_and_unknown_words_are_rejected(text):
    with pytest.raises(SystemExit, match=text):
        conditions_of(text)
