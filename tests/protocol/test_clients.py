"""The clients in ``clients/`` keep the rules for clients. One that cannot be built here is skipped, with the reason."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Sequence

import pytest

from protocol.conformance import matrix
from protocol.conformance.matrix import built, clients_here, results
from protocol.conformance.play import DIALOGUES

CLIENTS = clients_here()


# Packages may have to be downloaded, and compilers share the processors with other tests.
@pytest.mark.timeout(900)
@pytest.mark.parametrize("command", CLIENTS.values(), ids=CLIENTS)
def test_a_client_does_what_the_dialogues_say(command: Sequence[str]) -> None:
    reason = asyncio.run(built(command))
    if reason.startswith("skipped"):
        pytest.skip(reason)
    assert not reason
    found = asyncio.run(results(command, DIALOGUES))
    assert not {dialogue: why for dialogue, why in found.items() if why}


@pytest.mark.parametrize("language", CLIENTS)
def test_the_overview_has_the_example_that_is_tried_after_installation(language: str) -> None:
    readme = (matrix.CLIENTS / language / "README.md").read_text()
    example = re.findall(r"^```.*?\n(.*?)^```", readme, re.MULTILINE | re.DOTALL)[0]
    assert example in (matrix.CLIENTS / "README.md").read_text()
