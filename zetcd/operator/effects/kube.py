"""A client for the Kubernetes apiserver that works with plain JSON objects.

lightkube only loads the configuration and authenticates, because it has no preconditions on deletes. kopf stores its
progress on the objects and includes no API client, and kubernetes-asyncio is much larger.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import contextmanager
from typing import Final

import httpx2
import lightkube
import msgspec
from lightkube.config.client_adapter import ConnectionParams

from zetcd.common.client_tls import accept_chains_like_go
from zetcd.operator.names import API_VERSION
from zetcd.operator.spec import Json

#: The API version and plural resource name for each kind that the operator uses.
KINDS: Final = {
    "EtcdCluster": (API_VERSION, "etcdclusters"),
    "Event": ("v1", "events"),
    "Lease": ("coordination.k8s.io/v1", "leases"),
    "Node": ("v1", "nodes"),
    "PersistentVolumeClaim": ("v1", "persistentvolumeclaims"),
    "Pod": ("v1", "pods"),
    "PodDisruptionBudget": ("policy/v1", "poddisruptionbudgets"),
    "Secret": ("v1", "secrets"),
    "Service": ("v1", "services"),
}
#: The timeout for API calls. It is also passed to the apiserver so that a call cannot take effect long after the
#: operator has given up on it.
CALL_SECONDS: Final = 5
#: The timeout for writes while admission control is slow. The apiserver gives up on an unresponsive webhook after at
#: most 30 s.
SLOW_CALL_SECONDS: Final = 35
#: How long admission control is assumed to remain slow after the most recent slow write.
_SLOW_SECONDS: Final = 600
#: Watches use a short timeout because a dead connection is indistinguishable from an idle watch.
_WATCH_SECONDS: Final = 60
_CONCURRENT_CALLS_MAX: Final = 8


class KubeError(Exception):
    """Raised when an apiserver call is rejected or its outcome is unknown."""

    def __init__(self, text: str, code: int = 0) -> None:
        """Create an error with HTTP status ``code``, which is 0 if no response was received."""
        super().__init__(text)
        self.code = code


@contextmanager
def _translate_errors() -> Iterator[None]:
    try:
        yield
    except httpx2.HTTPStatusError as error:
        status = lightkube.ApiError(error.request, error.response).status
        raise KubeError(status.message or str(error), error.response.status_code) from None
    except lightkube.ConfigError as error:
        # A credential error can occur during any call, because lightkube reads the token file or runs the credential
        # plugin on demand.
        raise KubeError(f"cannot obtain credentials for the apiserver: {error}") from None
    except (httpx2.HTTPError, OSError, msgspec.DecodeError) as error:
        raise KubeError(
            f"no response from the apiserver: {str(error) or type(error).__name__}"
        ) from None


class Kube:
    """A Kubernetes apiserver client. All calls raise `KubeError` on failure.

    lightkube is used to load the configuration, authenticate and refresh tokens. Requests are built directly because
    lightkube's methods do not support delete preconditions, and its watch implementation does not report missed events.
    """

    def __init__(self) -> None:
        """Configure the client from the pod's service account, falling back to the user's kubeconfig."""
        try:
            config = lightkube.KubeConfig.from_env().get()
        except lightkube.ConfigError as error:
            raise KubeError(f"{error}; run the operator in a pod, or set KUBECONFIG") from None
        if config is None:
            raise KubeError(
                "the kubeconfig has no current context; select one with kubectl config use-context NAME"
            )
        #: The namespace in which the operator runs.
        self.namespace: str = config.namespace
        if config.user is None:
            raise KubeError("the current kubeconfig context does not specify a user")
        try:
            params = ConnectionParams(timeout=httpx2.Timeout(CALL_SECONDS + 1)).httpx_params(config)
            accept_chains_like_go(params["verify"])
            self._http = httpx2.AsyncClient(**params)
        except (lightkube.ConfigError, OSError) as error:
            raise KubeError(f"cannot use the credentials in the kubeconfig: {error}") from None
        #: Limits the number of concurrent API calls made to reconcile resources. Lease calls are exempt from this
        #: limit.
        self.call_slots = asyncio.Semaphore(_CONCURRENT_CALLS_MAX)
        #: The monotonic time until which writes need the longer `SLOW_CALL_SECONDS` timeout.
        self.slow_until = 0.0
        #: The longest API call timeout that can safely be used, given the current Lease duration.
        self.covered_seconds: float = CALL_SECONDS

    async def close(self) -> None:
        await self._http.aclose()

    @contextmanager
    def _limit(self, method: str, path: str) -> Iterator[float]:
        """Yield the timeout to use for a call, and keep track of unusually slow writes."""
        if method == "GET":
            yield CALL_SECONDS
            return
        began = time.monotonic()
        # Lease writes are not capped by `covered_seconds`. They are needed to extend the Lease, and a delayed Lease
        # write would fail its precondition.
        is_lease = path.startswith(f"apis/{KINDS['Lease'][0]}/")
        longest = SLOW_CALL_SECONDS if is_lease else self.covered_seconds
        try:
            yield longest if began < self.slow_until else CALL_SECONDS
        finally:
            if (now := time.monotonic()) - began >= 0.9 * CALL_SECONDS:
                self.slow_until = now + _SLOW_SECONDS

    async def _call(self, method: str, path: str, body: object = None, **params: str) -> Json:
        patch_type = "json-patch" if isinstance(body, list) else "merge-patch"
        content_type = f"application/{patch_type}+json" if method == "PATCH" else "application/json"
        with _translate_errors(), self._limit(method, path) as seconds:
            response = await self._http.request(
                method,
                path,
                params={"timeout": f"{seconds}s", **params},
                content=None if body is None else msgspec.json.encode(body),
                headers={"Content-Type": content_type},
                timeout=httpx2.Timeout(CALL_SECONDS + 1, read=seconds + 1),
            )
            response.raise_for_status()
            return msgspec.json.decode(response.content, type=Json)

    async def get(self, kind: str, namespace: str, name: str) -> Json | None:
        """Get an object, or return None if it does not exist."""
        try:
            return await self._call("GET", _path(kind, namespace, name))
        except KubeError as error:
            if error.code == 404:
                return None
            raise

    async def select(self, kind: str, namespace: str, labels: str) -> list[Json]:
        """List the objects that currently match a label selector."""
        return list(
            (await self._call("GET", _path(kind, namespace), labelSelector=labels))["items"]
        )

    async def create(self, kind: str, namespace: str, body: Json, *, is_dry: bool = False) -> Json:
        """Create an object. In a dry run, the object is validated but not created."""
        whole = {"apiVersion": KINDS[kind][0], "kind": kind} | body
        dry = {"dryRun": "All"} if is_dry else {}
        return await self._call(
            "POST", _path(kind, namespace), whole, fieldValidation="Strict", **dry
        )

    async def patch(self, kind: str, namespace: str, name: str, patch: Json | list[Json]) -> Json:
        """Apply a merge patch, or a JSON patch if given a list.

        Any uid or resourceVersion in the patch acts as a precondition.
        """
        return await self._call("PATCH", _path(kind, namespace, name), patch)

    async def delete(self, kind: str, namespace: str, name: str, uid: str) -> None:
        """Gracefully delete the object with the given uid."""
        await self._call("DELETE", _path(kind, namespace, name), {"preconditions": {"uid": uid}})

    async def evict(self, namespace: str, name: str, uid: str) -> None:
        """Evict the pod with the given uid, subject to its PodDisruptionBudget."""
        eviction = {
            "apiVersion": "policy/v1",
            "kind": "Eviction",
            "metadata": {"name": name},
            "deleteOptions": {"preconditions": {"uid": uid}},
        }
        await self._call("POST", _path("Pod", namespace, f"{name}/eviction"), eviction)

    async def watch(self, kind: str, namespace: str, labels: str) -> AsyncIterator[Json]:
        """Yield the metadata of all existing objects, then of each object that changes in the next minute."""
        params = {"watch": "true", "labelSelector": labels, "timeoutSeconds": str(_WATCH_SECONDS)}
        only_metadata = {"Accept": "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1"}
        timeout = httpx2.Timeout(CALL_SECONDS, read=_WATCH_SECONDS + CALL_SECONDS)
        with _translate_errors():
            async with self._http.stream(
                "GET", _path(kind, namespace), params=params, headers=only_metadata, timeout=timeout
            ) as response:
                if response.is_error:
                    await response.aread()
                    response.raise_for_status()
                async for line in _lines(response):
                    event = msgspec.json.decode(line, type=Json)
                    if event["type"] == "ERROR":
                        return
                    yield event["object"]["metadata"]


async def _lines(response: httpx2.Response) -> AsyncIterator[bytes]:
    """Yield complete lines from a streaming response.

    The HTTP library's line iterator is not used because it also splits on U+0085, which can appear inside a JSON
    string.
    """
    rest = b""
    async for chunk in response.aiter_bytes():
        *lines, rest = (rest + chunk).split(b"\n")
        for line in lines:
            yield line


def _path(kind: str, namespace: str, name: str = "") -> str:
    version, plural = KINDS[kind]
    parts = ["apis" if "/" in version else "api", version]
    parts += ["namespaces", namespace] if namespace else []
    return "/".join(filter(None, [*parts, plural, name]))
