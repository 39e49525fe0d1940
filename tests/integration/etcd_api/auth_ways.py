"""A common interface for calls and watches over gRPC, JSON and the native protocol.

`auth_etcdctl` implements the same interface for etcdctl.

All implementations use etcd's message types for requests and responses.
"""

from __future__ import annotations

import http.client
import json
import queue
import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Generator, Iterator
from contextlib import AbstractContextManager, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple, Self, cast

import grpc
from google.protobuf.json_format import MessageToJson, ParseDict
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

from tests.certificates import client_context
from tests.integration.cluster import PATIENCE_SECONDS, wait_until
from tests.integration.etcd_api.auth_cases import OK, Status
from tests.integration.etcd_api.stubs import METHODS, EtcdClient, Metadata
from zetcd.api.calls import JSON_PATHS
from zetcd.client import Client, ClientOptions, recipe
from zetcd.client.curve import CurveOptions
from zetcd.client.watch import Watch
from zetcd.errors import Code, ZetcdError
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.etcd.readers import READERS
from zetcd.gateway.etcd.responses import ResponseEncoder
from zetcd.messages.cluster import SnapshotReadRequest, SnapshotReadResponse


class Who(NamedTuple):
    """A caller's credentials. etcdctl logs in with the name and password, and other clients send the token."""

    name: str = ""
    password: str = ""
    token: str = ""
    #: The base name of the certificate files or, for the native protocol, of the key files.
    certificate: str = ""


class Ports(NamedTuple):
    """A member's listening ports on 127.0.0.1."""

    plain: int
    tls: int = 0
    native: int = 0


class Refused(Exception):
    """Raised when a call fails. The exception message is the complete error that the caller received."""

    def __init__(self, status: Status, said: str = "") -> None:
        super().__init__(said or status[1])
        self.status = status


class Inexpressible(Exception):
    """Raised when a client type has no command or field for a call. The message gives the reason."""


class Watches(NamedTuple):
    """Watches that share a stream or a session."""

    #: Adds a watch, given the key, the range end and the start revision.
    add: Callable[[bytes, bytes, int], object]
    #: Waits for and returns either the next event's key or the reason why a watch was rejected or canceled.
    next: Callable[[], bytes | Status]


@dataclass(frozen=True)
class Way(ABC):
    """Base class for the client types that call one member. Each call uses a new connection."""

    ports: Ports
    #: The directory that contains the certificates and keys.
    directory: Path

    @abstractmethod
    def call(self, who: Who, method: str, request: Any) -> Any:
        """Return the first response, or a whole snapshot as bytes. May raise `Refused` or `Inexpressible`."""

    @abstractmethod
    def watches(self, who: Who) -> AbstractContextManager[Watches]:
        """Open a watch stream."""

    def at(self, ports: Ports) -> Self:
        return type(self)(ports, self.directory)

    def ask(self, who: Who, method: str, request: Message) -> Status:
        """Make a call and return its status."""
        try:
            self.call(who, method, request)
        except Refused as refusal:
            return refusal.status
        return OK

    def get(self, who: Who, key: bytes) -> Status:
        return self.ask(who, "KV.Range", pb.RangeRequest(key=key))

    def put(self, who: Who, key: bytes, lease: int = 0) -> Status:
        return self.ask(who, "KV.Put", pb.PutRequest(key=key, lease=lease))

    def try_login(self, name: str, password: str) -> Status:
        request = pb.AuthenticateRequest(name=name, password=password)
        return self.ask(Who(), "Auth.Authenticate", request)

    def log_in(self, name: str, password: str = "") -> Who:
        """Log in. The password defaults to the user name."""
        request = pb.AuthenticateRequest(name=name, password=password or name)
        return Who(name, request.password, self.call(Who(), "Auth.Authenticate", request).token)

    def tls_files(self, who: Who) -> list[Path]:
        """Return the paths of the CA certificate, the client key and the client certificate."""
        names = ("authority", f"{who.certificate}-key", who.certificate)
        return [self.directory / f"{name}.pem" for name in names]


def empty_answer(method: str) -> Any:
    return GetMessageClass(METHODS[method].output_type)()


def _creation(key: bytes, end: bytes, revision: int) -> pb.WatchRequest:
    create = pb.WatchCreateRequest(key=key, range_end=end, start_revision=revision)
    return pb.WatchRequest(create_request=create)


def _news(responses: Iterator[pb.WatchResponse]) -> Iterator[bytes | Status]:
    for response in responses:
        yield from (event.kv.key for event in response.events)
        if response.canceled:
            # A rejected watch is reported as "created" but has no id. A watch that is canceled later does have an id.
            assert response.created is (response.watch_id == -1)
            reason = re.fullmatch(r"rpc error: code = (\w+) desc = (.*)", response.cancel_reason)
            assert reason, response
            yield re.sub(r"\B(?=[A-Z])", "_", reason[1]).upper(), reason[2]


class Grpc(Way):
    """Calls a member over gRPC, using grpcio."""

    def connect(self, who: Who) -> closing[EtcdClient]:
        if not who.certificate:
            return closing(EtcdClient(f"127.0.0.1:{self.ports.plain}"))
        shown = grpc.ssl_channel_credentials(*map(Path.read_bytes, self.tls_files(who)))
        return closing(EtcdClient(f"127.0.0.1:{self.ports.tls}", shown))

    def call(self, who: Who, method: str, request: Any) -> Any:
        kind, metadata = type(empty_answer(method)), _metadata(who)
        try:
            with self.connect(who) as client:
                if not METHODS[method].server_streaming:
                    return client.call(method, request, kind, metadata=metadata)
                sent = iter([request]) if METHODS[method].client_streaming else request
                answers = client.stream(method, sent, kind, metadata=metadata)
                if method == "Maintenance.Snapshot":
                    return b"".join(part.blob for part in answers)
                return next(answers, None)
        except grpc.RpcError as error:
            status = cast(grpc.Call, error)
            hint = dict(status.trailing_metadata() or ()).get("zetcd-hint", "")
            raise Refused((status.code().name, status.details() or ""), str(hint)) from None

    @contextmanager
    def watches(self, who: Who) -> Iterator[Watches]:
        sent: queue.SimpleQueue[pb.WatchRequest | None] = queue.SimpleQueue()
        with self.connect(who) as client:
            stream = client.stream(
                "Watch.Watch", iter(sent.get, None), pb.WatchResponse, metadata=_metadata(who)
            )
            try:
                yield Watches(lambda *what: sent.put(_creation(*what)), _news(stream).__next__)
            finally:
                sent.put(None)


def _metadata(who: Who) -> Metadata:
    return (("token", who.token),) if who.token else ()


class Json(Way):
    """Calls a member using JSON over HTTP/1.1."""

    def connect(self, who: Who) -> closing[http.client.HTTPConnection]:
        if not who.certificate:
            return closing(
                http.client.HTTPConnection("127.0.0.1", self.ports.plain, timeout=PATIENCE_SECONDS)
            )
        authority, key, certificate = self.tls_files(who)
        context = client_context(authority)
        context.load_cert_chain(certificate, key)
        return closing(
            http.client.HTTPSConnection(
                "127.0.0.1", self.ports.tls, timeout=PATIENCE_SECONDS, context=context
            )
        )

    def call(self, who: Who, method: str, request: Any) -> Any:
        path = JSON_PATHS[_path(method)][0]
        with self.connect(who) as connection:
            connection.request("POST", path, MessageToJson(request), _headers(who))
            with closing(_json_answers(connection, method)) as answers:
                if method == "Maintenance.Snapshot":
                    return b"".join(part.blob for part in answers)
                return next(answers)

    @contextmanager
    def watches(self, who: Who) -> Iterator[Watches]:
        def add(key: bytes, end: bytes, revision: int) -> None:
            body = MessageToJson(_creation(key, end, revision)).encode()
            link.sendall(b"%x\r\n%s\r\n" % (len(body), body))

        with self.connect(who) as connection:
            headers = _headers(who) | {"Transfer-Encoding": "chunked"}
            connection.request("POST", "/v3/watch", headers=headers)
            # Save the socket, because http.client drops its reference once the response starts.
            link = connection.sock
            with closing(_json_answers(connection, "Watch.Watch")) as answers:
                yield Watches(add, _news(answers).__next__)


def _headers(who: Who) -> dict[str, str]:
    return {"Authorization": who.token} if who.token else {}


def _json_answers(connection: http.client.HTTPConnection, method: str) -> Generator[Any]:
    is_stream = METHODS[method].server_streaming
    with connection.getresponse() as response:
        for line in response:
            if not line.startswith(b"{"):
                raise Refused((str(response.status), line.decode().strip()))
            answer = json.loads(line)
            error = answer.get("error", answer) if is_stream else answer
            if "code" in error:
                assert not response.read(), "an error ends the stream"
                raise Refused((Code(error["code"]).name, error["message"]), error.get("hint", ""))
            yield ParseDict(answer["result"] if is_stream else answer, empty_answer(method))


class Native(Way):
    """Calls a member using the native Python client, which uses a key instead of a certificate."""

    def connect(self, who: Who) -> Client:
        curve = CurveOptions()
        if who.certificate:
            curve = CurveOptions(
                server_keys_file=str(self.directory / "members.pub"),
                key_file=str(self.directory / f"{who.certificate}.key"),
            )
        options = ClientOptions(curve=curve, token=who.token, timeout=PATIENCE_SECONDS)
        return Client(f"tcp://127.0.0.1:{self.ports.native}", options=options)

    def call(self, who: Who, method: str, request: Any) -> Any:
        service, name = method.split(".")
        if name == "Hash":
            raise Inexpressible(f"no request for {name}")
        try:
            with self.connect(who) as client:
                if service in ("Lock", "Election"):
                    return _run_recipe(client, name, request)
                if name == "Snapshot":
                    return _read_snapshot(client)
                answer = client.call_any(READERS[_path(method)](request.SerializeToString()))
        except ZetcdError as error:
            raise Refused((error.code.name, error.text), str(error)) from None
        return empty_answer(method).FromString(ResponseEncoder(0, 0).encode(answer))

    @contextmanager
    def watches(self, who: Who) -> Iterator[Watches]:
        with self.connect(who) as client:
            watches = _NativeWatches(client)
            yield Watches(watches.add, watches.next)


class _NativeWatches:
    def __init__(self, client: Client) -> None:
        self._client = client
        self._open: list[Watch] = []
        self._news: list[bytes | Status] = []

    def add(self, key: bytes, end: bytes, revision: int) -> None:
        try:
            self._open.append(self._client.watch(key, range_end=end, start_revision=revision))
        except ZetcdError as error:
            self._news.append((error.code.name, error.text))

    def next(self) -> bytes | Status:
        wait_until(self._has_news, "a watch has news")
        return self._news.pop(0)

    def _has_news(self) -> bool:
        for watch in self._open.copy():
            try:
                response = watch.next(0.01)
            except ZetcdError as error:
                self._open.remove(watch)
                self._news.append((error.code.name, error.text))
            else:
                self._news += [event.kv.key for event in response.events] if response else []
        return bool(self._news)


def _path(method: str) -> str:
    return f"/{METHODS[method].containing_service.full_name}/{METHODS[method].name}"


def _run_recipe(client: Client, name: str, request: Any) -> object:
    """Run a lock or election recipe. Native clients build these operations from ordinary requests."""
    if name == "Unlock":
        return client.run(recipe.release(recipe.Ownership(request.key, 1)))
    if name == "Leader":
        return client.run(recipe.find_leader(request.name))
    if name == "Observe":
        return next(client.observe(recipe.observe(request.name)))
    contender = recipe.Contender(request.name, client.lease_grant(600).id)
    return client.run(recipe.acquire(contender), PATIENCE_SECONDS)


def _read_snapshot(client: Client) -> bytes:
    part = client.call(SnapshotReadRequest(), SnapshotReadResponse)
    content = part.blob
    while len(content) < part.total_bytes:
        content += client.call(
            SnapshotReadRequest(part.id, len(content)), SnapshotReadResponse
        ).blob
    return content
