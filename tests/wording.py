"""Helpers for checking the key details of a message, so that tests do not depend on its exact wording."""

from __future__ import annotations

import re


def mentions(text: str, *parts: str) -> bool:
    """Return whether ``text`` contains the given parts in order.

    A number does not match part of a longer number.
    """
    pattern = ".*".join(
        r"(?<!\d)" * part[0].isdigit() + re.escape(part) + r"(?!\d)" * part[-1].isdigit()
        for part in parts
    )
    return re.search(pattern, text, re.DOTALL) is not None
