"""Tests the operator with platform-assigned user ids, a quota, an external issuer, sidecars and webhooks."""

import sys

import pytest

from tests.certificates import Authority
from tests.kubernetes.operator.steps import BACKUP, archive_claim, restored, started
from tests.kubernetes.rig.network import address_of
from tests.kubernetes.rig.waiting import until
from tests.ports import free_port

pytestmark = [pytest.mark.kubernetes, pytest.mark.usefixtures("operator")]

LIMITED = {"requests": {"cpu": "10m", "memory": "64Mi"}, "limits": {"cpu": "2", "memory": "2Gi"}}


def provide_certificates(namespace, directory):
    """Create the three Secrets and return the value for `spec.tls`."""
    members, clients = Authority(directory, "members"), Authority(directory, "clients")
    hosts = (f"*.main-members.{namespace.name}.svc", f"main.{namespace.name}.svc")
    for use, authority in {"peer": members, "server": clients, "client": clients}.items():
        issued = authority.issue("root" if use == "client" else use, hosts=hosts, days=30)
        files = {"ca.crt": authority.file, "tls.crt": issued.certificate, "tls.key": issued.key}
        options = (f"--from-file={key}={file}" for key, file in files.items())
        namespace.kubectl("create", "secret", "generic", f"main-{use}", *options)
    return {"mode": "Provided", "secrets": {e: f"main-{e}" for e in ("peer", "server", "client")}}


def test_a_cluster_with_another_user_a_quota_an_issuer_and_a_sidecar_is_restored(
    main, namespace, image, writer, tmp_path
):
    namespace.kubectl("create", "quota", "limits", "--hard=limits.cpu=99,limits.memory=99Gi")
    namespace.apply(archive_claim())
    user = {"runAsUser": 1000680000, "fsGroup": 1000680000, "runAsNonRoot": True}
    sidecar = {
        "name": "proxy",
        "image": image,
        "command": ["sh", "-c", "trap exit TERM; sleep infinity & wait"],
        "restartPolicy": "Always",
        "resources": LIMITED,
        "securityContext": {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}},
    }
    pod = {"resources": LIMITED, "initContainers": [sidecar]}
    pod["securityContext"] = user | {"seccompProfile": {"type": "RuntimeDefault"}}
    tls = provide_certificates(namespace, tmp_path)
    client = started(main, writer, pod=pod, tls=tls, backup=BACKUP)
    client.stop()
    assert main.kubectl("exec", "main-0", "--", "id", "-u") == "1000680000\n"
    main.mark("last")
    restored(main, lambda: main.edit(restore={"id": "all"}))
    client.check(main.endpoints)
    assert namespace.get("secret", "main-ca") is None


def test_a_lost_pod_is_started_while_a_webhook_hangs(main, namespace, rig, writer):
    client, port = started(main, writer), free_port()
    webhook = {
        "name": "hangs.example.org",
        "clientConfig": {"url": f"https://{address_of('lan')}:{port}"},
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace.name}},
        "rules": [
            {
                "apiGroups": [""],
                "apiVersions": ["v1"],
                "resources": ["pods"],
                "operations": ["CREATE"],
            }
        ],
        "failurePolicy": "Ignore",
        "timeoutSeconds": 9,
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    kind = {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
    }
    silent = f"import socket, signal; s = socket.create_server(('{address_of('lan')}', {port})); signal.pause()"
    with rig.popen(sys.executable, "-c", silent) as listener:
        try:
            rig.apply(kind | {"metadata": {"name": namespace.name}, "webhooks": [webhook]})
            old = main.uids()
            with main.witness.pods_may_stop():
                main.kubectl("delete", "pod", "main-1")
            main.await_ready(lambda pods: main.uids(pods) != old)
        finally:
            listener.kill()
            rig.kubectl("delete", kind["kind"], namespace.name, "--ignore-not-found")
    client.check(main.endpoints)


def test_pods_that_were_orphaned_end_with_the_next_resource(main, namespace):
    main.create(replicas=1)
    main.await_ready()
    main.kubectl("delete", "zetcd", "main", "--cascade=orphan")
    main.create(replicas=1)
    main.await_ready(lambda pods: all(e["metadata"].get("ownerReferences") for e in pods.values()))
    with main.witness.pods_may_stop():
        main.kubectl("delete", "zetcd", "main")
        until(lambda: not namespace.list("pods,services", "zetcd.dev/cluster=main"), "their end")
