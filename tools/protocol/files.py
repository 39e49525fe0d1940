"""Maps each generated protocol file to the function that generates it."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Final

from protocol import tables
from tools import zetcdpb
from tools.protocol import codec_vectors, server_vectors

MADE: Final[dict[Path, Callable[[], str]]] = {
    tables.BODIES_FILE: tables.bodies_text,
    **{each.FILE: each.text for each in (tables, codec_vectors, server_vectors, zetcdpb)},
}
