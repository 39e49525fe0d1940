"""Decides when to issue certificates. Members reload updated certificate files without restarting.

A CA is rotated in three steps: trust both CAs, issue certificates from the new CA, and stop trusting the old CA. Before
moving to the next step, the operator waits until all members have loaded the updated files, and gives clients the
`Timeouts.overlap` period to do the same.
"""

from __future__ import annotations

from typing import Final

from zetcd.operator.actions import NewAuthority, RefreshPod, State, Step, WriteBundle, step
from zetcd.operator.cluster import Cluster
from zetcd.operator.world import Authority, Bundle

DAY: Final = 86_400
LEAF_SECONDS: Final = 90 * DAY
AUTHORITY_SECONDS: Final = 3650 * DAY
#: Certificates are renewed when their remaining validity drops below this threshold. Below `URGENT_SECONDS`, they are
#: renewed without waiting for a new CA to be loaded.
_RENEW_SECONDS: Final = 30 * DAY
URGENT_SECONDS: Final = 7 * DAY
_RENEW_AUTHORITY_SECONDS: Final = 365 * DAY


def is_changing(cluster: Cluster) -> bool:
    """Return whether a CA rotation is in progress."""
    bundle, authority = cluster.world.member_bundle, cluster.world.authority
    return bundle is not None and authority is not None and bundle.trusted != (authority.expires,)


def renew(cluster: Cluster) -> Step | None:
    """Write the first Secret that is missing or due for renewal.

    The CA Secret is checked first, followed by the member Secret and the client Secret.
    """
    if cluster.spec.tls.mode != "Managed":
        return None
    authority, generation = cluster.world.authority, cluster.spec.tls.authority
    # A lower generation means that an old manifest was applied. Keep the higher generation, so that a later return to
    # that value is not mistaken for a new rotation request.
    generation = max(generation, authority.generation if authority else 0)
    is_due = authority is not None and (
        authority.generation < generation
        or authority.expires - cluster.now < _RENEW_AUTHORITY_SECONDS
    )
    if authority is None or (is_due and not is_changing(cluster)):
        return step(State.UPDATING, "create a certificate authority", NewAuthority(generation))
    return _member_bundle_step(cluster, authority) or _client_bundle_step(cluster, authority)


def _member_bundle_step(cluster: Cluster, authority: Authority) -> Step | None:
    bundle, newest = cluster.world.member_bundle, authority.expires
    names = cluster.names.server_names(cluster.spec.tls.extra_names)

    def write(text: str, trusted: tuple[float, ...], *, issues: bool) -> Step:
        return step(
            State.UPDATING, text, WriteBundle(cluster.names.member_secret, trusted, issues, names)
        )

    if bundle is None:
        return write("issue the member certificates", (newest,), issues=True)
    if newest not in bundle.trusted:
        return write(
            "add the new certificate authority to the trust bundle",
            (*bundle.trusted, newest),
            issues=False,
        )
    left, is_loaded = bundle.expires - cluster.now, _is_loaded(cluster, bundle)
    if bundle.issuer != newest:
        if is_loaded or left < URGENT_SECONDS:
            return write(
                "issue certificates signed by the new certificate authority",
                bundle.trusted,
                issues=True,
            )
    elif left < _RENEW_SECONDS or bundle.names != names:
        return write("renew the member certificates", bundle.trusted, issues=True)
    elif len(bundle.trusted) > 1 and is_loaded:
        return write(
            "remove the old certificate authority from the trust bundle", (newest,), issues=False
        )
    return None


def _is_loaded(cluster: Cluster, bundle: Bundle) -> bool:
    """Return whether all members have loaded a certificate bundle and clients have had time to load it too."""
    client, loaded = cluster.world.client_bundle, (bundle.expires, max(bundle.trusted))
    return (
        client is not None
        and client.trusted == bundle.trusted
        and client.issuer >= bundle.issuer
        and cluster.now - max(bundle.changed, client.changed) >= cluster.waits.overlap
        and all(
            (each.response.leaf_expires, each.response.authority_expires) == loaded
            for each in cluster.replicas
            if each.pod is not None
        )
    )


def _client_bundle_step(cluster: Cluster, authority: Authority) -> Step | None:
    members, client = cluster.world.member_bundle, cluster.world.client_bundle
    assert members is not None
    issues = client is None or (
        members.issuer == authority.expires
        and (client.issuer != members.issuer or client.expires - cluster.now < _RENEW_SECONDS)
    )
    if client is not None and not issues and client.trusted == members.trusted:
        return None
    write = WriteBundle(cluster.names.client_secret, members.trusted, issues)
    return step(State.UPDATING, f"write the Secret {write.secret}", write)


def refresh(cluster: Cluster) -> Step | None:
    """Make the kubelets propagate updated certificates to pods immediately, instead of after a minute or two."""
    bundle = cluster.world.member_bundle
    if bundle is None:
        return None
    pods = (each.pod for each in cluster.replicas if each.pod and each.pod.is_running)
    actions = [RefreshPod(e, bundle.changed) for e in pods if e.certificates != bundle.changed]
    return step(State.UPDATING, "", *actions) if actions else None
