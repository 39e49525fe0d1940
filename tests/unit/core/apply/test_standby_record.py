"""Tests for how the cluster's role is recorded in the store."""

from __future__ import annotations

from tests.unit.core.apply.machine import MEMBERS, Machine
from zetcd.core.apply import Identity
from zetcd.core.apply.standby_record import NO_RECORD, load_record
from zetcd.core.apply.tables import (
    IDENTITY_KEY,
    SCHEMA_VERSION,
    make_standby,
    reset_for_new_cluster,
)
from zetcd.core.mvcc.backend import Table
from zetcd.messages.codec import decoder_of


def test_earlier_releases_refuse_a_standby_and_a_restore_ends_the_role():
    with Machine().backend.write() as transaction:
        make_standby(transaction, 7)
        identity = decoder_of(Identity).decode(transaction.table(Table.META).get(IDENTITY_KEY))
        assert (load_record(transaction).peer, identity.schema_version) == (7, SCHEMA_VERSION)
        reset_for_new_cluster(transaction, Identity(10, 1), MEMBERS)
        assert load_record(transaction) == NO_RECORD
