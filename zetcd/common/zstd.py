"""Turns a failed allocation in zstd into MemoryError. The library reports it with the same class as damaged data."""

from __future__ import annotations

import zstandard


def raise_if_out_of_memory(error: Exception) -> None:
    """Raise MemoryError if ``error`` reports a failed allocation in zstd."""
    if isinstance(error, zstandard.ZstdError) and "Allocation error" in str(error):
        raise MemoryError(str(error)) from error


def compress(compressor: zstandard.ZstdCompressor, data: bytes) -> bytes:
    """Return the zstd frame for ``data``."""
    try:
        return compressor.compress(data)
    except zstandard.ZstdError as error:
        raise_if_out_of_memory(error)
        raise
