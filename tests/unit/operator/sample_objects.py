"""Sample Kubernetes objects, and functions that use them as Kubernetes would."""

import ssl
from contextlib import suppress

from zetcd.operator import manifests
from zetcd.operator.names import Names
from zetcd.operator.world import Claim

NAMES = Names("main", "prod")
OWNER = manifests.Owner(NAMES, "uid", "registry/zetcd")
CLAIM = Claim(name="main-0-volume-1", member="main-0", incarnation="z1")


def as_the_kubelet_runs_it(container):
    assert not any("$(" in each.replace("$$", "") for each in container["command"])
    return [each.replace("$$", "$") for each in container["command"]]


def stored(manifest, **status):
    metadata = manifest["metadata"] | {"uid": "u", "creationTimestamp": "2023-11-14T22:13:20Z"}
    return manifest | {"metadata": metadata, "status": status}


def handshake(tmp_path, server, client, host):
    """Perform an in-memory TLS handshake. Each side is a (certificate, key, trusted CAs) tuple."""
    contexts = [ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)]
    for context, (certificate, key, trusted) in zip(contexts, (server, client), strict=True):
        (tmp_path / "pair").write_bytes(certificate + key)
        context.load_cert_chain(tmp_path / "pair")
        context.load_verify_locations(cadata=trusted.decode())
        context.verify_mode, context.verify_flags = ssl.CERT_REQUIRED, ssl.VERIFY_X509_STRICT
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = [
        contexts[1].wrap_bio(back, there, server_hostname=host),
        contexts[0].wrap_bio(there, back, server_side=True),
    ]
    for end in ends * 3:
        with suppress(ssl.SSLWantReadError):
            end.do_handshake()
    return dict(each[0] for each in ends[1].getpeercert()["subject"])["commonName"]
