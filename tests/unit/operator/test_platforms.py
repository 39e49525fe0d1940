"""Tests for platform requirements: user ids, limits, placement, mounts, issuers and service meshes."""

import time
from pathlib import PurePosixPath

import msgspec
import pytest
from msgspec.structs import replace

from tests.simulation.operator.run import SPEC, Run
from tests.unit.operator.sample_objects import CLAIM, NAMES, OWNER, handshake, stored
from zetcd.config import parse_config
from zetcd.operator import manifests
from zetcd.operator.actions import Adopt, CreateJob, CreatePod, OwnClaim, WriteBundle
from zetcd.operator.decide import decide
from zetcd.operator.effects import facts, pki
from zetcd.operator.effects.act import ActionExecutor
from zetcd.operator.effects.admission import create_member_pod
from zetcd.operator.effects.kube import KubeError
from zetcd.operator.effects.observe import Observer
from zetcd.operator.names import Names
from zetcd.operator.spec import Restore, Source, Spec, template_of
from zetcd.operator.world import Orphan, Timeouts

PROVIDED = {"mode": "Provided", "secrets": {"peer": "p", "server": "s", "client": "c"}}
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def spec_with(**fields):
    return msgspec.convert(msgspec.to_builtins(SPEC) | fields, Spec)


def owner_of(spec):
    return OWNER._replace(names=Names.of("main", "prod", spec.tls))


def pods_of(**fields):
    """Return the manifests for a member pod and a restore pod."""
    spec = spec_with(**fields)
    template, order = template_of(spec), Restore("a", Source(archive="s3://bucket"))
    return (
        manifests.member_pod(owner_of(spec), CreatePod(CLAIM, template, ())),
        manifests.job_pod(owner_of(spec), CreateJob(CLAIM, template, order)),
    )


def actions_of(world, kinds):
    return [e for step in decide(world).steps for e in step.actions if isinstance(e, kinds)]


def test_the_user_ids_can_be_left_to_the_platform():
    assert pods_of()[0]["spec"]["securityContext"]["runAsUser"] == 65532
    for pod in pods_of(pod={"securityContext": {"runAsNonRoot": True}}):
        assert pod["spec"]["securityContext"] == {"runAsNonRoot": True}
        assert "65532" not in str(pod)


def test_the_archiver_has_the_limits_of_the_member_only_if_it_must(apiserver, new_client, wait):
    limits, own = {"cpu": "2", "memory": "2Gi"}, {"limits": {"memory": "1Gi"}}

    def resources(pod, **backup):
        member, _ = pods_of(pod=pod, backup={"to": "s3://bucket"} | backup)
        wait(create_member_pod(new_client(), "prod", member))
        return apiserver.objects["Pod", CLAIM.member]["spec"]["initContainers"][0]["resources"]

    assert "limits" not in resources({"resources": {"limits": limits}})
    apiserver.requires_limits = True
    assert resources({"resources": {"limits": limits}})["limits"] == limits
    assert resources({"resources": {"limits": limits}}, resources=own) == own
    with pytest.raises(KubeError):
        resources({})


def test_affinity_adds_to_the_spread_and_a_restore_avoids_no_member():
    nodes, term = {REQUIRED: {"nodeSelectorTerms": []}}, {"topologyKey": "rack"}
    affinity = {"nodeAffinity": nodes, "podAntiAffinity": {REQUIRED: [term]}}
    constraints = [term, term | {"labelSelector": {}}]
    pods = pods_of(pod={"affinity": affinity, "topologySpreadConstraints": constraints})
    member, job = (each["spec"] for each in pods)
    host, rack = member["affinity"]["podAntiAffinity"][REQUIRED]
    assert (host["topologyKey"], rack) == ("kubernetes.io/hostname", term)
    selectors = [each["labelSelector"] for each in member["topologySpreadConstraints"]]
    assert selectors == [host["labelSelector"], {}]
    assert member["affinity"]["nodeAffinity"] == nodes
    assert job["affinity"] == {"nodeAffinity": nodes}
    assert "topologySpreadConstraints" not in job


def test_mounts_and_variables_reach_member_archiver_and_restore():
    volume = {"name": "more", "persistentVolumeClaim": {"claimName": "more"}}
    mount, proxy = {"name": "more", "mountPath": "/more"}, {"name": "proxy"}
    variable = {"name": "AZURE_STORAGE_ACCOUNT_NAME", "value": "ours"}
    settings = {"volumes": [volume], "volumeMounts": [mount], "env": [variable]}
    pods = pods_of(pod=settings | {"initContainers": [proxy]}, backup={"to": "az://a"})
    for pod in pods:
        first, *containers = *pod["spec"]["initContainers"], *pod["spec"]["containers"]
        assert first == proxy
        assert all(mount in e["volumeMounts"] and variable in e["env"] for e in containers)
        assert volume in pod["spec"]["volumes"]
        assert not {"env", "volumeMounts"} & set(pod["spec"])
        assert facts.pod_of(stored(pod)).claim == CLAIM.name


def test_a_restore_has_ended_although_the_sidecar_of_a_mesh_runs():
    containers = [
        {"name": "istio-proxy", "state": {"running": {}}, "ready": True},
        {"name": "zetcd", "state": {"terminated": {"exitCode": 0}}},
    ]
    member, job = (
        facts.pod_of(stored(each, phase="Running", containerStatuses=containers))
        for each in pods_of()
    )
    assert (member.is_finished, job.is_finished, job.exit_code) == (False, True, 0)


def test_both_services_get_the_address_families_and_no_pod_changes():
    spec = spec_with(service={"ipFamilyPolicy": "PreferDualStack"})
    policies = [each["ipFamilyPolicy"] for each in manifests.services(NAMES, spec).values()]
    assert policies == ["PreferDualStack"] * 2
    assert not any("ipFamilyPolicy" in each for each in manifests.services(NAMES, SPEC).values())
    assert template_of(spec) == template_of(SPEC)


def issued(hosts):
    """Return the contents of the member Secret and the client Secret."""
    authority = pki.new_authority(NAMES, time.time(), 0)
    trusted = (pki.authority_of({"data": pki.encode_files(authority), "metadata": {}}).expires,)
    return [
        pki.new_bundle(WriteBundle(each, trusted, True, hosts), NAMES, authority, {}, time.time())
        for each in (NAMES.member_secret, NAMES.client_secret)
    ]


def test_certificates_have_the_full_names_and_addresses_of_ipv6(tmp_path):
    hosts = NAMES.server_names(("fd00:0::07",))
    members, client = issued(hosts)
    sides = [(each["tls.crt"], each["tls.key"], each["ca.crt"]) for each in (members, client)]
    full = ("main.prod.svc.cluster.local", "main-1.main-members.prod.svc.cluster.local")
    for host in (*full, "::1", "fd00::7"):
        assert handshake(tmp_path, *sides, host) == "root"
    # If the names did not round-trip, the certificates would be reissued on every reconcile pass.
    secret = {"data": pki.encode_files(members), "metadata": {}}
    assert pki.bundle_of(secret, is_of_members=True).names == hosts


def test_a_member_finds_each_file_of_provided_certificates():
    pod, _ = pods_of(tls=PROVIDED)
    volumes = {each["name"]: each for each in pod["spec"]["volumes"]}
    (member,) = pod["spec"]["containers"]
    files = {
        str(PurePosixPath(mount["mountPath"], item["path"])): (each["secret"]["name"], item["key"])
        for mount in member["volumeMounts"]
        for each in volumes[mount["name"]].get("projected", {}).get("sources", ())
        for item in each["secret"]["items"]
    }
    config = parse_config(pod["metadata"]["annotations"]["zetcd.dev/config"])
    for secret, side in (
        ("s", config.client_transport_security),
        ("p", config.peer_transport_security),
    ):
        found = [files[str(each)] for each in (side.trusted_ca_file, side.cert_file, side.key_file)]
        assert found == [(secret, "ca.crt"), (secret, "tls.crt"), (secret, "tls.key")]
    assert volumes["client"]["secret"]["secretName"] == "c"
    assert {"name": "ETCDCTL_ENDPOINTS", "value": NAMES.client_url("main-0")} in member["env"]


@pytest.fixture
def observed(new_client, wait):
    """Return a function that reads a new resource's observed state from the API server."""
    client = new_client()

    def observe(spec):
        spec = msgspec.structs.replace(spec, version="0.14.0")
        observer, owner = Observer(client, "prod", "main"), owner_of(spec)
        resource = {"metadata": {"name": "main", "namespace": "prod", "uid": owner.uid}}
        secrets = wait(observer.secrets(owner.names))
        return wait(observer.objects(resource, spec, owner, secrets, Timeouts()))

    return observe


def test_a_webhook_that_fails_closed_refuses_a_new_spec_and_ends_no_pass(apiserver, observed):
    apiserver.fails_closed = True
    assert "failed calling webhook" in decide(observed(SPEC)).status["next"]


def test_provided_certificates_are_checked_and_never_written(apiserver, observed):
    spec = spec_with(tls=PROVIDED)

    def provide(hosts):
        data = pki.encode_files(issued(hosts)[0])
        for name in "psc":
            apiserver.put({"kind": "Secret", "metadata": {"name": name}, "data": data})

    assert "spec.tls.secrets.peer requires a Secret named p " in observed(spec).refusal.text
    provide(("main.prod.svc",))
    assert observed(spec).refusal.text.endswith("valid for *.main-members.prod.svc")
    provide(NAMES.server_names(()))
    world = observed(spec)
    assert (world.refusal, world.orphans) == (None, ())

    run = Run(spec)
    run.model.secrets["main-members"] = world.member_bundle
    run.passes(10, 2)
    assert run.model.pods
    assert run.model.secrets == {"main-members": world.member_bundle}


def test_what_an_earlier_resource_has_left_ends_with_the_new_one(
    apiserver, observed, new_client, wait
):
    left = [
        ("Pod", "main-0"),
        ("Service", "main"),
        ("PodDisruptionBudget", "main"),
        ("Secret", "main-ca"),
    ]
    for kind, name in left:
        body = (
            stored(pods_of()[0])
            if kind == "Pod"
            else {"metadata": OWNER.metadata(name), "spec": {}}
        )
        del body["metadata"]["ownerReferences"]
        apiserver.put(body | {"kind": kind})
    own = {"name": "outside", "labels": {"zetcd.dev/cluster": "main"}}
    apiserver.put({"kind": "Service", "metadata": own, "spec": {}})
    world = observed(SPEC)
    assert [(each.kind, each.name) for each in world.orphans] == left
    hands = ActionExecutor(new_client(), None, OWNER, world, version="", secrets={})
    resource = {"name": "main", "uid": OWNER.uid}
    for meanwhile in ({"deletionTimestamp": "2026-01-01T00:00:00Z"}, {"uid": "next"}):
        apiserver.put({"kind": "EtcdCluster", "metadata": resource | meanwhile})
        for action in (Adopt(world.orphans[0]), OwnClaim(CLAIM, True)):
            with pytest.raises(KubeError, match="the resource has been deleted"):
                wait(hands.perform(action))
    apiserver.put({"kind": "EtcdCluster", "metadata": resource})
    for each in world.orphans:
        wait(hands.perform(Adopt(each)))
    assert observed(SPEC).orphans == ()
    assert apiserver.objects[left[0]]["metadata"]["ownerReferences"][0]["uid"] == OWNER.uid


def test_nothing_is_adopted_before_the_resource_has_its_cluster():
    run, orphan = Run(), Orphan("Pod", "main-0", "u")
    run.passes(4, 2)
    assert not actions_of(replace(run.model.observe(), orphans=(orphan,)), Adopt)
    run.settle()
    assert actions_of(replace(run.model.observe(), orphans=(orphan,)), Adopt) == [Adopt(orphan)]
