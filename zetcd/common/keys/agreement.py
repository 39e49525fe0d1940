"""Selects the encryption keys for a member's store and proposals, based on the keys its peers have.

Every member applies every proposal, so the log must be encrypted with a key that all members have. A store, by
contrast, is only read by the member that owns it.

    the other members                     store                              proposals
    share a key, or are unknown           the preferred shared key           the same key
    lack the keys                         current key, if any                unencrypted, with a warning
    lack the keys, encryption required    current key, or first key in file  rejected

While a member is replaying its log, its view of the other members is out of date. Until it catches up, it continues to
use its current store key and refuses to propose unencrypted data.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import NamedTuple

from zetcd.common.keys.encryption import CLEAR, EncryptionKeys


class KeySelection(NamedTuple):
    """The encryption keys selected for the store and the log. `CLEAR` means no encryption."""

    store_key: int
    log_key: int
    #: The sorted names of the members that do not have the preferred key. Only set if the members have no key in
    #: common.
    members_without_key: tuple[str, ...] = ()
    #: The reason for rejecting writes, or an empty string if writes are allowed.
    refusal: str = ""


def select_keys(
    keys: EncryptionKeys,
    others: Mapping[str, Collection[int]],
    store_key: int,
    *,
    is_caught_up: bool,
    is_required: bool,
) -> KeySelection:
    """Select the encryption keys for the store and the log.

    Args:
        keys: this member's keys.
        others: the key ids that the other members have published, keyed by member name.
        store_key: the key that the store is currently encrypted with.
        is_caught_up: whether ``others`` is up to date. During log replay, it reflects an earlier state.
        is_required: the value of ``encryption-required``.
    """
    common = keys.preferred_key(
        [each for each in keys.ids if all(each in ids for ids in others.values())]
    )
    if common != CLEAR:
        is_kept = store_key != CLEAR and not is_caught_up
        return KeySelection(store_key if is_kept else common, common)
    if keys.allows_clear:
        return KeySelection(CLEAR, CLEAR)
    first = keys.preferred_key(keys.ids)
    lacking = tuple(sorted(name for name, ids in others.items() if first not in ids))
    if is_required:
        refusal = f"encryption-required is set, but the key has not been installed on {', '.join(lacking)} yet"
        return KeySelection(store_key or first, first, lacking, refusal)
    if not is_caught_up:
        return KeySelection(store_key, first, lacking, "the member is still starting")
    return KeySelection(store_key, CLEAR, lacking)
