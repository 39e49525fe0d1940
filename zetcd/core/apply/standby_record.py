"""Defines how the cluster's role is stored in the META table."""

from __future__ import annotations

from typing import Final

from zetcd.core.mvcc.backend import ReadTransaction, Table, WriteTransaction
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.standby import StandbyRecord

STANDBY_KEY: Final = b"standby"
#: The default role record, used if the store does not contain one.
NO_RECORD: Final = StandbyRecord()
_DECODER: Final = decoder_of(StandbyRecord)


def load_record(transaction: ReadTransaction | WriteTransaction) -> StandbyRecord:
    """Read the role record in the given transaction."""
    packed = transaction.table(Table.META).get(STANDBY_KEY)
    return NO_RECORD if packed is None else _DECODER.decode(packed)


def save_record(transaction: WriteTransaction, record: StandbyRecord) -> None:
    """Save the role record."""
    transaction.table(Table.META).put(STANDBY_KEY, encode(record))
