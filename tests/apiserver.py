"""A minimal fake apiserver on loopback that supports the operator's requests and Helm's `lookup`."""

import json
import ssl
import threading
from contextlib import contextmanager
from copy import deepcopy
from functools import reduce
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit

from zetcd.operator.effects.kube import KINDS

_KINDS = KINDS | {
    "StatefulSet": ("apps/v1", "statefulsets"),
    "ConfigMap": ("v1", "configmaps"),
    "Role": ("rbac.authorization.k8s.io/v1", "roles"),
    "RoleBinding": ("rbac.authorization.k8s.io/v1", "rolebindings"),
    "ResourceQuota": ("v1", "resourcequotas"),
    "LimitRange": ("v1", "limitranges"),
}
_KIND_OF = {plural: kind for kind, (_, plural) in _KINDS.items()}


def _discovery():
    """Return the API discovery documents, keyed by path."""
    found = {"/version": {"major": "1", "minor": "34", "gitVersion": "v1.34.0"}}
    groups = {}
    for kind, (version, plural) in _KINDS.items():
        path = f"/apis/{version}" if "/" in version else f"/api/{version}"
        listed = {"kind": "APIResourceList", "groupVersion": version, "resources": []}
        resource = {"name": plural, "kind": kind, "namespaced": True, "verbs": ["get", "list"]}
        found.setdefault(path, listed)["resources"].append(resource)
        if "/" in version:
            group, _, number = version.partition("/")
            groups[group] = {
                "name": group,
                "versions": [{"groupVersion": version, "version": number}],
            }
    return found | {"/api": {"versions": ["v1"]}, "/apis": {"groups": list(groups.values())}}


class Apiserver:
    """Stores the objects in one namespace, with a fake clock that only the test or a hung webhook advances."""

    def __init__(self, kubeconfig):
        self.kubeconfig = kubeconfig
        self.objects = {}
        self.now = 1000.0
        #: How long each write waits for an unresponsive webhook that fails open.
        self.webhook_seconds = 0
        #: If true, an admission webhook for new objects is down and fails closed.
        self.fails_closed = False
        #: Status fields that are dropped because an older resource definition does not include them.
        self.unknown_status_fields = ()
        #: If true, a ResourceQuota requires every container to have resource limits.
        self.requires_limits = False
        self.closing = threading.Event()
        self._version = 0

    def monotonic(self):
        return self.now

    def put(self, body):
        self._version += 1
        metadata = body["metadata"]
        metadata.setdefault("uid", f"uid-{self._version}")
        metadata.setdefault("creationTimestamp", "2023-11-14T22:13:20Z")
        metadata["resourceVersion"] = str(self._version)
        self.objects[body["kind"], metadata["name"]] = body
        return body

    def answer(self, method, path, query, body):
        """Handle a request and return the status code and response body."""
        if path in (discovery := _discovery()):
            return 200, discovery[path]
        plural, _, name = path.partition("/namespaces/")[2].partition("/")[2].partition("/")
        kind = _KIND_OF.get(plural)
        if method != "GET":
            limit = float(query.get("timeout", "60s").removesuffix("s"))
            self.now += min(limit, self.webhook_seconds)
            if limit <= self.webhook_seconds:
                return _failure(504, "Timeout")
        if method == "POST":
            return self._create(query, body)
        if kind and not name:
            label = query.get("labelSelector", "").partition("=")[0]
            items = [
                each
                for each in self.objects.values()
                if each["kind"] == kind
                and (not label or label in each["metadata"].get("labels", {}))
            ]
            return 200, {"apiVersion": _KINDS[kind][0], "kind": f"{kind}List", "items": items}
        if (found := self.objects.get((kind, name.removesuffix("/status")))) is None:
            return _failure(404, "NotFound")
        return (200, found) if method == "GET" else self._patch(found, body)

    def _create(self, query, body):
        if self.fails_closed:
            return _failure(500, 'Internal error occurred: failed calling webhook "example.org"')
        sidecars = body.get("spec", {}).get("initContainers", ())
        if self.requires_limits and not all("limits" in each["resources"] for each in sidecars):
            return _failure(403, "Forbidden")
        return 201, body if "dryRun" in query else self.put(body | {"status": {}})

    def _json_patch(self, found, operations):
        found = deepcopy(found)
        for each in operations:
            *path, key = each["path"].split("/")[1:]
            parent = reduce(dict.get, path, found)
            if each["op"] == "add":
                parent[key] = each["value"]
            elif each["op"] == "remove" and key in parent:
                del parent[key]
            elif each["op"] == "remove" or parent[key] != each["value"]:
                return _failure(422, "Invalid")
        return 200, self.put(found)

    def _patch(self, found, patch):
        if isinstance(patch, list):
            return self._json_patch(found, patch)
        for key in ("uid", "resourceVersion"):
            if patch["metadata"].get(key, found["metadata"][key]) != found["metadata"][key]:
                return _failure(409, "Conflict")
        changed = found | {key: found.get(key, {}) | part for key, part in patch.items()}
        for key in self.unknown_status_fields:
            changed.get("status", {}).pop(key, None)
        return 200, self.put(changed)


def _failure(code, reason):
    status = {"apiVersion": "v1", "kind": "Status", "status": "Failure"}
    return code, status | {"code": code, "reason": reason, "message": reason}


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        url, apiserver = urlsplit(self.path), self.server.apiserver
        query = dict(parse_qsl(url.query))
        if "watch" in query:
            # Simulate a watch connection that has silently died.
            apiserver.closing.wait()
            return
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "null")
        code, content = apiserver.answer(self.command, url.path, query, body)
        self.send_response(code)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(content).encode())

    do_POST = do_PATCH = do_GET  # noqa: N815

    def log_message(self, *_):
        pass


@contextmanager
def serving(directory, issuer=None, trusted=None):
    """Run a fake apiserver and write its kubeconfig to ``directory``.

    With an ``issuer``, it uses TLS, and the kubeconfig names the authority ``trusted``.
    """
    with ThreadingHTTPServer(("127.0.0.1", 0), _Handler) as server:
        server.apiserver = apiserver = Apiserver(directory / "kubeconfig")
        cluster = {"server": f"http{'s' if issuer else ''}://127.0.0.1:{server.server_port}"}
        if issuer:
            issued = issuer.issue("apiserver", addresses=("127.0.0.1",))
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(issued.certificate, issued.key)
            server.socket = context.wrap_socket(server.socket, server_side=True)
            cluster["certificate-authority"] = str(trusted.file)
        config = {
            "clusters": [{"name": "a", "cluster": cluster}],
            "users": [{"name": "a", "user": {"token": "test"}}],
            "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
            "current-context": "a",
        }
        apiserver.kubeconfig.write_text(json.dumps(config))
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield apiserver
        finally:
            apiserver.closing.set()
            server.shutdown()
            thread.join()
