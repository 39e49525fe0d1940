"""Serves the console's static files."""

from __future__ import annotations

import zlib
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from zetcd.gateway.transport.http import HttpResponse, Request
from zetcd.gateway.transport.http.access import CONSOLE_PATH
from zetcd.gateway.transport.http.writing import JSON, redirect, text_error

FOLDER: Final = Path(__file__).parents[1] / "console"
_TYPES: Final = {
    ".html": "text/html; charset=utf-8",
    ".css": "text/css; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".json": JSON,
    ".svg": "image/svg+xml",
}
_SETTINGS: Final = "settings.json"
_POLICY: Final = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "form-action 'none'; base-uri 'none'; frame-ancestors 'none'; "
    "require-trusted-types-for 'script'; trusted-types 'none'"
)
_HEADERS: Final = (
    ("Content-Security-Policy", _POLICY),
    ("X-Content-Type-Options", "nosniff"),
    ("X-Frame-Options", "DENY"),
    ("Referrer-Policy", "same-origin"),
    ("Cross-Origin-Opener-Policy", "same-origin"),
    ("Cross-Origin-Resource-Policy", "same-origin"),
    ("Cache-Control", "no-cache"),
    ("Vary", "Accept-Encoding"),
)
#: The window-bits value that selects the gzip format in zlib.
_GZIP: Final = 31
#: The console's files are loaded at startup, because a running gateway must not block on disk I/O.
_CONTENTS: Final = {
    each.name: each.read_bytes() for each in FOLDER.iterdir() if each.suffix in _TYPES
}


class _File(NamedTuple):
    compressed: bytes
    tag: str


class Console:
    """Serves the console's files, and compresses each one when it is first requested."""

    def __init__(self, mode: str) -> None:
        """Initialize the console. ``mode`` is the value of the ``console`` setting."""
        self._mode = mode
        self._files: dict[str, _File] = {}

    def respond(self, request: Request) -> HttpResponse:
        """Handle a request for ``/console`` or any path under it."""
        if request.method not in ("GET", "HEAD"):
            return text_error(405, "Method Not Allowed\n", (("Allow", "GET, HEAD"),))
        if request.path == CONSOLE_PATH:
            return redirect(request, "console/")
        name = request.path.removeprefix(f"{CONSOLE_PATH}/") or "index.html"
        file = self._files.get(name) or self._read(name)
        if file is None:
            return text_error(404, "404 page not found\n")
        headers = (*_HEADERS, ("ETag", file.tag))
        kind = _TYPES[Path(name).suffix]
        if file.tag in request.header("if-none-match"):
            return HttpResponse(304, "", b"", headers)
        if "gzip" in request.header("accept-encoding"):
            return HttpResponse(
                200, kind, file.compressed, (*headers, ("Content-Encoding", "gzip"))
            )
        return HttpResponse(200, kind, zlib.decompress(file.compressed, _GZIP), headers)

    def _read(self, name: str) -> _File | None:
        if name == _SETTINGS:
            content = msgspec.json.encode({"console": self._mode})
        elif name in _CONTENTS:
            content = _CONTENTS[name]
        else:
            return None
        tag = f'W/"{zlib.crc32(content):x}-{len(content):x}"'
        self._files[name] = _File(zlib.compress(content, wbits=_GZIP), tag)
        return self._files[name]
