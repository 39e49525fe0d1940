"""A minimal local S3 server that can simulate errors, delays, dropped connections and duplicate requests."""

from __future__ import annotations

import ssl
import time
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Lock, Thread
from typing import NamedTuple
from urllib.parse import parse_qs, unquote, urlsplit
from xml.sax.saxutils import escape

#: The faults that can be injected into a request.
FAULTS = ("refused", "lost", "unanswered", "slow", "doubled")
_DATE = "Tue, 22 Dec 2026 10:00:00 GMT"
_PAGE = 5


class Answer(NamedTuple):
    """An HTTP response from the server."""

    status: int
    body: bytes = b""
    headers: tuple[tuple[str, str], ...] = ()


class S3Server(ThreadingHTTPServer):
    """Serves a single bucket from memory."""

    daemon_threads = True

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.objects: dict[str, bytes] = {}
        self.uploads: dict[str, dict[int, bytes]] = {}
        #: The fault to inject into each upcoming request: one of `FAULTS`, `denied`, or None for no fault.
        self.faults: list[str | None] = []
        #: The method, path and headers of each request received.
        self.seen: list[tuple[str, str, dict[str, str]]] = []
        self.lock = Lock()
        #: If set, every request fails with this HTTP status and error code.
        self.refusal: tuple[int, str] | None = None
        #: Simulates a policy that restricts object access and listings to these prefixes.
        self.allowed: tuple[str, ...] = ("",)
        #: Whether to require checksums, as a bucket with Object Lock does.
        self.needs_checksums = False
        self.ignores_conditions = False
        self.rejects_conditions = False

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignore errors caused by clients that disconnect early."""

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.server_port}"

    def answer(self, method: str, path: str, head: dict[str, str], body: bytes) -> Answer:
        parts = urlsplit(path)
        key = unquote(parts.path).lstrip("/").partition("/")[2]
        query = {name: each[0] for name, each in parse_qs(parts.query, True).items()}
        if self.refusal is not None:
            return _error(*self.refusal)
        if not query.get("prefix", key).startswith(self.allowed):
            return _error(403, "AccessDenied")
        if self.needs_checksums and method == "PUT" and "x-amz-checksum-sha256" not in head:
            return _error(400, "Content-MD5 OR x-amz-checksum- HTTP header is required")
        if self.rejects_conditions and "if-none-match" in head:
            return _error(501, "NotImplemented")
        if "uploads" in query or "uploadId" in query:
            return self._upload(method, key, query, body)
        if method == "PUT":
            if (
                head.get("if-none-match") == "*"
                and key in self.objects
                and not self.ignores_conditions
            ):
                return _error(412, "PreconditionFailed")
            self.objects[key] = body
            return Answer(200, headers=(("ETag", '"1"'),))
        if method == "DELETE":
            self.objects.pop(key, None)
            return Answer(204)
        if method == "POST" and "delete" in query:
            # Like some S3-compatible servers, this server does not implement DeleteObjects.
            return _error(501, "NotImplemented")
        if "list-type" in query:
            return self._listed(query)
        return self._read(key, head.get("range", ""))

    def _read(self, key: str, wanted: str) -> Answer:
        if key not in self.objects:
            return _error(404, "NoSuchKey")
        content = self.objects[key]
        headers = (("ETag", '"1"'), ("Last-Modified", _DATE))
        if not wanted:
            return Answer(200, content, headers)
        first, last = (int(each) for each in wanted.removeprefix("bytes=").split("-"))
        if first >= len(content):
            return _error(416, "InvalidRange")
        part = content[first : last + 1]
        shown = f"bytes {first}-{first + len(part) - 1}/{len(content)}"
        return Answer(206, part, (*headers, ("Content-Range", shown)))

    def _listed(self, query: dict[str, str]) -> Answer:
        prefix, after = query.get("prefix", ""), query.get("start-after", "")
        after = query.get("continuation-token", after)
        names = [each for each in sorted(self.objects) if each.startswith(prefix) and each > after]
        common: list[str] = []
        if query.get("delimiter"):
            rest = {each[len(prefix) :].partition("/") for each in names}
            common = sorted({prefix + each[0] + "/" for each in rest if each[1]})
            names = [each for each in names if "/" not in each[len(prefix) :]]
        page, is_cut = names[:_PAGE], len(names) > _PAGE
        shown = [f"<IsTruncated>{str(is_cut).lower()}</IsTruncated>"]
        shown += [f"<NextContinuationToken>{page[-1]}</NextContinuationToken>"] if is_cut else []
        shown += [
            f"<Contents><Key>{escape(each)}</Key><LastModified>2026-12-22T10:00:00.000Z</LastModified>"
            f"<ETag>1</ETag><Size>{len(self.objects[each])}</Size></Contents>"
            for each in page
        ]
        shown += [f"<CommonPrefixes><Prefix>{each}</Prefix></CommonPrefixes>" for each in common]
        return Answer(200, f"<ListBucketResult>{''.join(shown)}</ListBucketResult>".encode())

    def _upload(self, method: str, key: str, query: dict[str, str], body: bytes) -> Answer:
        upload = query.get("uploadId", f"u{len(self.uploads)}")
        if "uploads" in query:
            self.uploads[upload] = {}
            told = f"<InitiateMultipartUploadResult><UploadId>{upload}</UploadId>"
            return Answer(200, f"{told}</InitiateMultipartUploadResult>".encode())
        if method == "PUT":
            self.uploads[upload][int(query["partNumber"])] = body
            return Answer(200, headers=(("ETag", '"1"'),))
        parts = self.uploads.pop(upload, {})
        if method == "POST":
            self.objects[key] = b"".join(parts[each] for each in sorted(parts))
            told = "<CompleteMultipartUploadResult><ETag>1</ETag></CompleteMultipartUploadResult>"
            return Answer(200, told.encode())
        return Answer(204)


def _error(status: int, code: str) -> Answer:
    return Answer(status, f"<Error><Code>{code}</Code><Message>{code}</Message></Error>".encode())


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: S3Server

    def _serve(self) -> None:
        head = {name.lower(): value for name, value in self.headers.items()}
        body = self.rfile.read(int(head.get("content-length", "0")))
        with self.server.lock:
            self.server.seen.append((self.command, self.path, head))
            fault = self.server.faults.pop() if self.server.faults else None
            answer = _error(503, "SlowDown")
            if fault == "denied":
                answer = _error(403, "SignatureDoesNotMatch")
            elif fault not in ("refused", "lost"):
                answer = self.server.answer(self.command, self.path, head, body)
            if fault == "doubled":
                answer = self.server.answer(self.command, self.path, head, body)
        if fault == "slow":
            time.sleep(0.2)
        if fault in ("lost", "unanswered"):
            self.close_connection = True
            return
        self.send_response(answer.status)
        for name, value in answer.headers:
            self.send_header(name, value)
        self.send_header("Content-Length", str(len(answer.body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(answer.body)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = _serve  # noqa: N815 - the library's names

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002 - the library's name
        """Suppress request logging."""


@contextmanager
def s3_server(
    kind: type[S3Server] = S3Server, tls: ssl.SSLContext | None = None
) -> Iterator[S3Server]:
    """Run a server with an empty bucket until the context exits."""
    with kind() as server:
        if tls is not None:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        thread = Thread(target=server.serve_forever, kwargs={"poll_interval": 0.02})
        thread.start()
        try:
            yield server
        finally:
            server.shutdown()
            thread.join()
