"""Defines the state of a one-way network link between two nodes."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(slots=True)
class Link:
    """A one-way network link between two nodes."""

    is_cut: bool = False
    loss: float = 0.0
    duplication: float = 0.0
    #: The delay range in seconds. Each frame gets its own random delay, so frames can be reordered.
    delay_min: float = 0.0002
    delay_max: float = 0.002
    #: The fraction of snapshot chunks that are corrupted in transit. Raft frames are never corrupted.
    damage: float = 0.0
