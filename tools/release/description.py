"""Turns a README into a package's description, which is read on a package index, outside the repository.

The build hooks of both Python packages run this file, so it may import only the standard library.
"""

from __future__ import annotations

import os
import posixpath
import re
import shutil
import subprocess
from pathlib import Path

#: A Git remote in URL or scp form. The user name, the password and an SSH port are not captured.
_REMOTE = re.compile(
    r"(?:https://(?:[^/]*@)?(?P<web>[^/@]+)/|ssh://(?:[^/]*@)?(?P<ssh>[^/:@]+)(?::\d+)?/|[\w.-]+@(?P<scp>[^/:@]+):)"
    r"(?P<path>[\w./~-]+?)(?:\.git)?/?"
)
_RELATIVE_LINK = re.compile(r"(!?)(\[[^\]]*\])\((?!\w+:|#)([^)\s]+)\)")
#: The passages that apply only to a checkout, and their replacements.
_PUBLISHED = {
    r"pip install '\..*": "pip install 'zetcd[backup]'",
    r"`ZETCD_COMPILE=0` skips compiling.*?\. ": "",
    r'pip install "git\+.*"': "pip install zetcd-client",
    r" and is not published on PyPI": "",
    r" For \[Kubernetes\]\S+ you have to build the image yourself\.": "",
}


def repository_of(root: Path) -> str:
    """Return the web address of the repository that hosts a checkout, or "" if it has none."""
    remote = given = os.environ.get("ZETCD_REPOSITORY", "")
    if not given and (root / ".git").exists() and shutil.which("git"):
        command = ["git", "-C", str(root), "config", "remote.origin.url"]
        remote = subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()
    if found := _REMOTE.fullmatch(remote):
        return f"https://{found['web'] or found['ssh'] or found['scp']}/{found['path']}"
    if given:
        raise ValueError(f"ZETCD_REPOSITORY is {given!r}; use the form https://HOST/OWNER/NAME")
    return ""


def describe(root: Path, readme: str, version: str) -> dict[str, str]:
    """Return a package's ``readme`` metadata. Its links lead to the version's tag, so they stay valid."""
    text, repository = (root / readme).read_text(encoding="utf-8"), repository_of(root)

    def absolute(link: re.Match[str]) -> str:
        image, label, target = link.groups()
        path = posixpath.normpath(posixpath.join(posixpath.dirname(readme), target))
        return f"{image}{label}({repository}/{'raw' if image else 'blob'}/v{version}/{path})"

    if repository:
        for passage, replacement in _PUBLISHED.items():
            text = re.sub(passage, replacement, text)
        text = _RELATIVE_LINK.sub(absolute, text).replace("URL-OF-THIS-REPOSITORY", repository)
    return {"content-type": "text/markdown", "text": text}
