"""An entry of a later version stops the member, and names the version."""

from __future__ import annotations

import msgspec
import pytest

from tests.doubles.backend import MemoryBackend
from zetcd.apply import Applier, ApplierOptions, Identity, initialise
from zetcd.errors import ExitCode, InvariantViolation, UnknownEntry
from zetcd.lease import Lessor, LessorOptions
from zetcd.messages.codec import encode
from zetcd.messages.kv import PutRequest
from zetcd.messages.node import ActorRole, Origin, ProposalBatch, Requirement
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.supervision.restart_policy import FATAL_EXIT_CODES
from zetcd.version import LOG_VERSION

PUT = PutRequest(b"k", b"v")
UNKNOWN = msgspec.Raw(encode([9999, b"k"]))
LATER = Requirement(LOG_VERSION + 1, "7.1.0")


def execute(request, needs: Requirement | None) -> Applier:
    backend = MemoryBackend()
    initialise(backend, Identity(1, 1), ())
    applier = Applier(backend, Lessor(LessorOptions()), ApplierOptions(1))
    batch = ProposalBatch(Origin(1, ActorRole.APPLY, 0, 1), 1, (request,), needs=needs)
    applier.apply_entries([LogEntry(EntryType.NORMAL, 1, 1, encode(batch))], 0.0)
    return applier


@pytest.mark.parametrize(
    ("request_", "needs", "text"),
    [
        (PUT, LATER, "entry 1 needs zetcd 7.1.0 or later"),
        (UNKNOWN, LATER, "entry 1 needs zetcd 7.1.0 or later"),
        (UNKNOWN, None, "entry 1 needs a later version for its request of type 9999"),
    ],
)
def test_the_member_stops_once_and_names_what_it_needs(request_, needs, text) -> None:
    with pytest.raises(UnknownEntry, match=text) as caught:
        execute(request_, needs)
    assert ExitCode(caught.value.exit_code) in FATAL_EXIT_CODES


def test_an_entry_that_needs_this_version_is_executed() -> None:
    assert execute(PUT, Requirement(LOG_VERSION, "0.3.0")).state.current_revision == 2


def test_a_damaged_request_of_a_known_type_is_no_later_version() -> None:
    with pytest.raises(InvariantViolation):
        execute(msgspec.Raw(encode([PutRequest.__struct_config__.tag, 7])), None)
