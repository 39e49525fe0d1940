"""Chooses addresses for the peers in a test."""

from __future__ import annotations

from tests.ports import free_port


def free_url() -> str:
    return f"tcp://127.0.0.1:{free_port()}"
