"""The public names for reading and writing the key files of native clients."""

from zetcd.common.keys.curve import (
    KeyOwner,
    KeyPair,
    UnusableKeys,
    read_pair,
    read_public,
    write_keys,
)

__all__ = ["KeyOwner", "KeyPair", "UnusableKeys", "read_pair", "read_public", "write_keys"]
