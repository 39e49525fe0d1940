"""Runs the conformance tests against the clients in ``clients/``.

A client that cannot be built on this machine is skipped, and the reason is reported.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Sequence
from concurrent.futures import Future, ProcessPoolExecutor
from multiprocessing import get_context

import pytest

from protocol.conformance import matrix
from protocol.conformance.matrix import built, clients_here, results
from protocol.conformance.play import DIALOGUES
from zetcd import __version__

CLIENTS = clients_here()


def _play(command: Sequence[str], first: int) -> dict[str, str]:
    return asyncio.run(results(command, [*DIALOGUES[first:], *DIALOGUES[:first]]))


@pytest.fixture(scope="module")
def played(request: pytest.FixtureRequest) -> dict[str, Future[dict[str, str]] | str]:
    """Return each selected client's results, or why it was not built. Dialogues mostly wait, so clients overlap."""
    selected = (
        x.callspec.params["language"]
        for x in request.session.items
        if x.path == request.path and "played" in x.fixturenames
    )
    found = {name: asyncio.run(built(CLIENTS[name])) for name in selected}
    with ProcessPoolExecutor(len(found), get_context("spawn")) as pool:
        # Each client begins elsewhere, so that the floods do not coincide.
        return {
            name: reason or pool.submit(_play, CLIENTS[name], at * len(DIALOGUES) // len(found))
            for at, (name, reason) in enumerate(found.items())
        }


# The builds may have to download packages, and the compilers compete with other tests for CPU time.
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("language", CLIENTS)
def test_a_client_does_what_the_dialogues_say(language: str, played) -> None:
    found = played[language]
    if str(found).startswith("skipped"):
        pytest.skip(found)
    assert not isinstance(found, str), found
    assert not {dialogue: why for dialogue, why in found.result().items() if why}


@pytest.mark.parametrize("language", CLIENTS)
def test_the_overview_has_the_example_that_is_tried_after_installation(language: str) -> None:
    readme = (matrix.CLIENTS / language / "README.md").read_text()
    example = re.findall(r"^```.*?\n(.*?)^```", readme, re.MULTILINE | re.DOTALL)[0]
    assert example in (matrix.CLIENTS / "README.md").read_text()


def test_the_c_example_is_the_one_that_is_compiled() -> None:
    example = (matrix.CLIENTS / "c/examples/hello.c").read_text().partition("\n")[2]
    assert example in (matrix.CLIENTS / "c/README.md").read_text()


#: The files that decide where each client connects, and how many lines they may have together.
_FOLLOWING = {
    "python": ("../zetcd/client", "membership.py", 156),
    "c": ("c/src", "route.c route.h advertised.c advertised.h listing.c", 553),
    "go": ("go", "listing.go membership.go", 242),
    "java": ("java/src/main/java/zetcd/client", "Route.java Advertised.java Listing.java", 365),
    "rust": ("rust/src", "route.rs session/listing.rs", 358),
    "typescript": ("typescript/src", "membership.ts", 187),
}


@pytest.mark.parametrize("language", _FOLLOWING)
def test_the_code_that_follows_the_membership_stays_short(language: str) -> None:
    folder, names, limit = _FOLLOWING[language]
    texts = [(matrix.CLIENTS / folder / name).read_text() for name in names.split()]
    assert sum(text.count("\n") for text in texts) <= limit


#: Maps each file to the pattern that precedes the client version in it. Go modules do not record their version in a
#: file.
_BEFORE_VERSION = {
    "c/CMakeLists.txt": r"project\(zetcd VERSION ",
    "java/pom.xml": r"zetcd[\w-]*</artifactId>\s*<version>",
    "java/README.md": r"<version>",
    "rust/Cargo.toml": r'name = "zetcd"\nversion = "',
    "rust/Cargo.lock": r'name = "zetcd"\nversion = "',
    "typescript/package.json": r'"zetcd",\s*"version": "',
    "typescript/package-lock.json": r'"zetcd",\s*"version": "',
    "typescript/README.md": r"zetcd-",
    "typescript/src/options.ts": r"zetcd-node/",
}


@pytest.mark.parametrize("file", _BEFORE_VERSION)
def test_a_client_has_the_version_of_zetcd(file: str) -> None:
    text = (matrix.CLIENTS / file).read_text()
    assert set(re.findall(_BEFORE_VERSION[file] + r"(\d+\.\d+\.\d+)", text)) == {__version__}


@pytest.mark.parametrize("language", ["python", *CLIENTS])
def test_a_package_has_the_licence(language: str) -> None:
    licence = (matrix.CLIENTS.parent / "LICENSE").read_text()
    assert (matrix.CLIENTS / language / "LICENSE").read_text() == licence
