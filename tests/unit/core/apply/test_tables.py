"""Tests for the metadata that is stored alongside the keys, including the store's identity."""

from __future__ import annotations

import pytest

from tests.doubles.backend import MemoryBackend
from tests.unit.core.apply.machine import Machine
from zetcd.core.apply.auth_tables import WritableAuthTables
from zetcd.core.apply.tables import (
    SCHEMA_VERSION,
    Identity,
    adopt,
    conf_state_of,
    delete_member,
    initialise,
    load_conf_state,
    load_encryption_keys,
    load_leases,
    load_members,
    reset_for_new_cluster,
    save_encryption_keys,
    save_lease,
    save_member,
)
from zetcd.core.lease import Lease
from zetcd.core.mvcc.backend import Table
from zetcd.errors import DataDirMismatch
from zetcd.messages.auth import (
    AuthDisableRequest,
    AuthEnableRequest,
    AuthState,
    Caller,
    User,
    UserAddRequest,
    UserGrantRoleRequest,
)
from zetcd.messages.cluster import Member
from zetcd.messages.codec import decoder_of
from zetcd.messages.raft import ConfState

MEMBERS = (Member(5), Member(2), Member(3, is_learner=True))


def test_the_first_start_fills_an_empty_store_once() -> None:
    backend = MemoryBackend()
    assert initialise(backend, Identity(9, 5), MEMBERS)
    assert not initialise(backend, Identity(9, 5), ())
    with backend.read() as transaction:
        assert list(load_members(transaction)) == [2, 3, 5]
        assert load_conf_state(transaction) == ConfState((2, 5), (3,))
    assert conf_state_of(MEMBERS) == ConfState((2, 5), (3,))


@pytest.mark.parametrize(
    ("identity", "names"),
    [
        (Identity(8, 5), "cluster"),
        (Identity(9, 6), "member"),
    ],
)
def test_the_store_of_another_is_refused(identity: Identity, names: str) -> None:
    backend = MemoryBackend()
    initialise(backend, Identity(9, 5), MEMBERS)
    with pytest.raises(DataDirMismatch) as caught:
        initialise(backend, identity, MEMBERS)
    assert names in caught.value.detail


def test_a_store_of_a_later_version_is_refused() -> None:
    backend = MemoryBackend()
    initialise(backend, Identity(9, 5, schema_version=SCHEMA_VERSION + 1), MEMBERS)
    with pytest.raises(DataDirMismatch) as caught:
        initialise(backend, Identity(9, 5), MEMBERS)
    assert f"schema version {SCHEMA_VERSION + 1}," in caught.value.detail


def test_while_authentication_is_on_programs_that_know_no_users_are_shut_out() -> None:
    """The first release accepts only schema version 1, both in its own store and in one sent by the leader."""

    def schema_version() -> int:
        with machine.backend.read() as transaction:
            packed = transaction.table(Table.META).get(b"identity")
        assert packed is not None
        return decoder_of(Identity).decode(packed).schema_version

    machine = Machine()
    machine.apply(machine.entry(UserAddRequest("root"), UserGrantRoleRequest("root", "root")))
    assert schema_version() == 1
    machine.apply(machine.entry(AuthEnableRequest(b"key")))
    assert schema_version() == 2
    machine.restart()
    root = Caller("root", 3)
    machine.apply(machine.entry(AuthDisableRequest(), callers=(root,)))
    assert schema_version() == 1
    machine.apply(machine.entry(AuthEnableRequest(b"key")))
    adopt(machine.backend, Identity(9, 2))
    assert schema_version() == 2
    with machine.backend.write() as transaction:
        reset_for_new_cluster(transaction, Identity(10, 6), (Member(6),))
    assert schema_version() == 2


def test_members_and_leases_come_back() -> None:
    backend = MemoryBackend()
    with backend.write() as transaction:
        save_member(transaction, Member(2**64 - 1, "big"))
        save_member(transaction, Member(1))
        delete_member(transaction, 1)
        save_lease(transaction, Lease(-7, 60, 12))
        assert load_members(transaction) == {2**64 - 1: Member(2**64 - 1, "big")}
        assert load_leases(transaction) == [Lease(-7, 60, 12)]
        assert load_conf_state(transaction) == ConfState()


def test_a_new_cluster_has_the_users_of_the_old_one_but_not_its_key_for_tokens() -> None:
    backend = MemoryBackend()
    initialise(backend, Identity(9, 5), MEMBERS)
    root = User("root", b"hash", ("root",), since=2)
    with backend.write() as transaction:
        users = WritableAuthTables(transaction)
        users.save_state(AuthState(True, 7, b"key"))
        users.save_user(root)
        reset_for_new_cluster(transaction, Identity(10, 6), (Member(6),))
        assert users.state() == AuthState(True, 7)
        assert users.user("root") == root


def test_earlier_programs_are_shut_out_of_an_encrypted_store() -> None:
    """Earlier releases would misinterpret the encrypted data as plain records."""
    machine = Machine()
    for ids, version in (((0, 7), 3), ((7,), 3), ((0,), 1)):
        with machine.backend.write() as transaction:
            save_encryption_keys(transaction, ids)
            packed = transaction.table(Table.META).get(b"identity")
            assert load_encryption_keys(transaction) == (ids if any(ids) else ())
        assert packed is not None
        assert decoder_of(Identity).decode(packed).schema_version == version
