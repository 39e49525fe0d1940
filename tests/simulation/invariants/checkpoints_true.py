"""Checks that each checkpoint matches the state of a fault-free store at the same index.

This covers the term, the revision, the membership and the tables.
"""

from __future__ import annotations

from tests.doubles.backend import MemoryBackend
from tests.simulation.invariants.durable_member import checkpoint_files
from tests.simulation.invariants.invariant import Invariant, Observed, require
from tests.simulation.invariants.reference import Reference
from tests.simulation.store import described
from zetcd.common.keys.encryption import CLEAR, NO_KEYS
from zetcd.core.apply.checkpoint_content import load
from zetcd.core.checkpoint.blocks import decode_blocks
from zetcd.core.checkpoint.checkpoint_format import CheckpointInfo, name_of
from zetcd.errors import CorruptCheckpoint
from zetcd.messages.raft import SnapshotMetadata
from zetcd.runtime.files import checkpoint_tables
from zetcd.runtime.files.checkpoint_tables import TablesDescription

_NAME = "checkpoints true"


def _described(info: CheckpointInfo, tables: bytes) -> TablesDescription:
    if info.description.content is None:
        return described(tables)
    store = MemoryBackend()
    load(decode_blocks([tables], info.snapshot.index, NO_KEYS), store, CLEAR)
    with store.read() as transaction:
        return checkpoint_tables.describe_store(transaction)


class CheckpointsTrue(Invariant):
    """Compares the metadata in a checkpoint and in its tables with the reference.

    The table contents are compared after they have been restored (see `state_machine_safety`).
    """

    def __init__(self, reference: Reference) -> None:
        self._reference = reference

    def offered(self, node: Observed, snapshot: SnapshotMetadata) -> None:
        files, name = checkpoint_files(node), name_of(snapshot)
        try:
            info = files.verify(name)
        except FileNotFoundError, CorruptCheckpoint:
            # A different invariant reports missing or corrupt checkpoints.
            return
        index = snapshot.index
        term, revision, conf_state = self._reference.at(index)
        tables = _described(info, files.open_for_reading(name).pread(info.trailer.tables_bytes, 0))
        wanted = SnapshotMetadata(index, term, conf_state)
        for what, found in (
            ("announced", snapshot),
            ("described", info.snapshot),
            ("in the tables", tables.snapshot),
        ):
            require(
                found == wanted,
                _NAME,
                f"the checkpoint of {node.name} should be at {wanted}, {what} is {found}",
            )
        require(
            revision == info.description.revision == tables.revision,
            _NAME,
            f"the checkpoint of {node.name} at {index} says revision {info.description.revision}, its "
            f"tables {tables.revision}; it is {revision}",
        )
