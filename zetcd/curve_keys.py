"""Re-exports `zetcd.common.keys.curve` for compatibility with programs written for version 0.2.0."""

from zetcd.common.keys.curve import (
    KeyOwner,
    KeyPair,
    UnusableKeys,
    read_pair,
    read_public,
    write_keys,
)

__all__ = ["KeyOwner", "KeyPair", "UnusableKeys", "read_pair", "read_public", "write_keys"]
