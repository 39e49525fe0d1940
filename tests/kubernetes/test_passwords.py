"""Tests features that users of Bitnami's chart rely on: parent charts, offline rendering and passwords."""

import base64
import json
import shutil

import pytest
import yaml

from tests.kubernetes.release import CHART, Release
from tests.kubernetes.rig.programs import PROJECT
from tests.kubernetes.rig.waiting import SECONDS, until

pytestmark = pytest.mark.kubernetes

PASSWORD = "a b:c'$(POD_NAME)\"é"


def assert_password_is_needed_and_enough(release, url, *options):
    def post(path, body, *more):
        command = ("curl", "-s", f"{url}/v3/{path}", "-d", json.dumps(body), *options, *more)
        return json.loads(release.namespace.rig.run(*command, check=False).stdout or "{}")

    put = dict.fromkeys(("key", "value"), base64.b64encode(b"word").decode())
    assert until(lambda: post("kv/put", put), "the Service")["code"] == 3
    token = post("auth/authenticate", {"name": "root", "password": PASSWORD})["token"]
    assert "header" in post("kv/put", put, "-H", f"Authorization: {token}")
    assert release.zetcdctl("get", "word", "--print-value-only") == "word\n"


@pytest.fixture(autouse=True)
def _secret(namespace):
    entry = f"--from-literal=password={PASSWORD}"
    namespace.kubectl("create", "secret", "generic", "etcd-root", entry)


def test_a_parent_chart_has_a_password_without_tls_and_keeps_its_name(namespace, image, tmp_path):
    parent = tmp_path / "gateway"
    shutil.copytree(PROJECT / CHART, parent / "charts/zetcd")
    (parent / "Chart.yaml").write_text("{apiVersion: v2, name: gateway, version: 1.0.0}")
    values = yaml.safe_load((PROJECT / CHART / "examples/apisix.yaml").read_text())
    store = Release(namespace, image, values["zetcd"]["fullnameOverride"])
    values["zetcd"] |= store.values
    upgrade = ("helm", f"-n{namespace.name}", "upgrade", "--install", "shop", parent, "--values=-")
    namespace.rig.run(*upgrade, stdin=json.dumps(values))
    store.await_members()
    (host,) = values["apisix"]["externalEtcd"]["host"]
    url = host.replace(":2379", f".{namespace.name}.svc:2379")
    assert_password_is_needed_and_enough(store, url)

    del values["zetcd"]["fullnameOverride"]
    renamed = namespace.rig.run(*upgrade, stdin=json.dumps(values), check=False)
    assert renamed.returncode
    assert "fullnameOverride" in renamed.stderr


def test_renderings_keep_their_authorities_and_take_a_password_over_tls(namespace, image):
    main = Release(namespace, image)

    def apply(generation):
        values = main.values | {"auth": {"rootPassword": {"name": "etcd-root"}}}
        values["tls"] = {"clientAuth": False, "generation": generation}
        rendered = namespace.helm("template", "main", CHART, "--values=-", stdin=json.dumps(values))
        namespace.apply(*filter(None, yaml.safe_load_all(rendered)))
        complete = ("--for=condition=Complete", f"--timeout={SECONDS}s")
        namespace.kubectl("wait", "jobs", "--all", *complete)
        main.await_members()
        return namespace.get("secret", "main-server")["data"]

    first = apply(1)
    assert apply(1) == first
    second = apply(2)
    assert second["ca.crt"] == first["ca.crt"]
    assert second["tls.crt"] != first["tls.crt"]
    url = f"https://main.{namespace.name}.svc:2379"
    assert_password_is_needed_and_enough(main, url, "--cacert", main.tls() / "ca.crt")
