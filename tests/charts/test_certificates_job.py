"""Tests the Job that issues certificates when Helm has no cluster access, using a fake apiserver."""

import base64
import os
import subprocess
import sys

import pytest
from cryptography import x509

from tests.apiserver import serving
from tests.certificates import Authority
from tests.charts.rendering import install, objects_of, render, template

pytestmark = pytest.mark.charts


def run_job(apiserver, **values):
    (job,) = (each for each in objects_of(template(**values)).values() if each["kind"] == "Job")
    (container,) = job["spec"]["template"]["spec"]["containers"]
    arguments = (each.replace("$$", "$") for each in container["command"][1:])
    environment = {"PATH": os.environ["PATH"], "KUBECONFIG": str(apiserver.kubeconfig)}
    return subprocess.run([sys.executable, *arguments], env=environment, check=False).returncode


def secrets(objects):
    return {e["metadata"]["name"]: e["data"] for e in objects.values() if e["kind"] == "Secret"}


def assert_issued(found):
    def read(name, file="tls.crt"):
        return x509.load_pem_x509_certificate(base64.b64decode(found[f"main-{name}"][file]))

    for use, authority in (("peer", "peer"), ("server", "client"), ("client", "client")):
        assert read(use, "ca.crt") == read(f"{authority}-authority")
        read(use).verify_directly_issued_by(read(use, "ca.crt"))


def test_a_rendering_without_a_cluster_is_repeatable_and_has_no_secret():
    objects = objects_of(template())
    assert objects == objects_of(template())
    assert not secrets(objects)


@pytest.mark.parametrize(
    "tls",
    [{"generation": 2}, {"days": 90}, {"extraNames": ["db"]}, {"extraAddresses": ["192.0.2.1"]}],
    ids=min,
)
def test_a_certificate_change_shows_outside_the_hooks_and_restarts_no_pod(tls):
    before, after = (
        objects_of(each)["StatefulSet/main"] for each in (template(), template(tls=tls))
    )
    assert after["metadata"]["annotations"] != before["metadata"]["annotations"]
    assert "helm.sh/hook" not in after["metadata"]["annotations"]
    assert after["spec"] == before["spec"]


def test_authorities_are_made_once_and_helm_continues_with_them(apiserver):
    assert run_job(apiserver) == 0
    first = secrets(apiserver.objects)
    assert_issued(first)
    assert run_job(apiserver) == 0
    assert secrets(apiserver.objects) == first
    for each in apiserver.objects.values():
        each["metadata"]["labels"] = {"app.kubernetes.io/managed-by": "Helm"}
    install(apiserver, apiserver.objects)
    assert secrets(objects_of(template(apiserver))) == first


@pytest.mark.parametrize(("trusted", "count"), [("root", 5), ("intermediate", 5), ("stranger", 0)])
def test_an_authority_without_a_key_usage_is_trusted_as_by_the_operator(trusted, count, tmp_path):
    root = Authority(tmp_path, "root")
    authority = root if trusted == "root" else Authority(tmp_path, trusted, root)
    with serving(tmp_path, root if trusted == "stranger" else authority, authority) as apiserver:
        assert run_job(apiserver) == (0 if count else 1)
        assert len(secrets(apiserver.objects)) == count


def test_secrets_of_an_earlier_rendering_are_kept_from_pruning_and_renewed_on_request(apiserver):
    install(apiserver, render())
    first = secrets(apiserver.objects)
    assert run_job(apiserver, tls={"extraNames": ["db.example.org"]}) == 0
    second = secrets(apiserver.objects)
    assert_issued(second)
    assert [name for name in first if first[name] != second[name]] == ["main-server"]
    assert first["main-server"]["tls.key"] != second["main-server"]["tls.key"]
    for name in first:
        annotations = apiserver.objects["Secret", name]["metadata"]["annotations"]
        assert "Prune=false" in annotations["argocd.argoproj.io/sync-options"].split(",")


def test_a_renewal_by_helm_replaces_every_key_but_those_of_the_authorities(apiserver):
    install(apiserver, render())
    first = secrets(apiserver.objects)
    second = secrets(objects_of(template(apiserver, tls={"generation": 2})))
    kept = {name for name in first if first[name]["tls.key"] == second[name]["tls.key"]}
    assert kept == {"main-peer-authority", "main-client-authority"}


@pytest.mark.parametrize(("lost", "ready"), [("main-peer-authority", 0), ("main-", 3)])
def test_a_lost_authority_is_not_replaced(apiserver, lost, ready, capfd):
    install(apiserver, {k: v for k, v in render().items() if not k.startswith(f"Secret/{lost}")})
    apiserver.objects["StatefulSet", "main"]["status"] = {"replicas": 3, "readyReplicas": ready}
    before = secrets(apiserver.objects)
    assert run_job(apiserver) == 1
    assert "tls.newAuthorities" in capfd.readouterr().err
    assert secrets(apiserver.objects) == before
