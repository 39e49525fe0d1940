"""Sections of the manual that earlier releases name in their messages, and that have since moved.

During an upgrade, an administrator may look up an old member's advice in the new manual. A row can be removed when
upgrades from the releases that name it are no longer supported.
"""

from __future__ import annotations

from typing import Final

#: Maps a page and a case-folded heading of 0.4.0 and 0.5.0 to the current page and heading.
MOVED_SECTIONS: Final = {
    ("backups", "prove it"): ("backups", "Run a trial restore"),
    ("kubernetes", "a roll-out that waits"): ("kubernetes", "A stalled rollout"),
    ("operator", "damage during an upgrade"): ("earlier-releases", "On Kubernetes"),
    ("troubleshooting", "damage during an upgrade"): (
        "earlier-releases",
        "Damage during an upgrade",
    ),
    ("troubleshooting", "damage in every member"): ("earlier-releases", "Damage in every member"),
}
