"""Issues certificates from inside the Kubernetes cluster. Usage: certificates.py PLAN.

This is the equivalent of templates/certificates.yaml for cases where Helm cannot access the cluster.

Each certificate authority is created only once, and a certificate is reissued only when its specification changes. PLAN
is the JSON output of the zetcd.certificatePlan template. The chart can run the image of another release, so the
script uses the libraries that every image has, and none of zetcd's internal modules.
"""

import base64
import hashlib
import ipaddress
import json
import os
import ssl
import sys
from datetime import UTC, datetime, timedelta

import httpx2
import lightkube
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID
from lightkube import KubeConfig
from lightkube.config.client_adapter import ConnectionParams
from lightkube.resources.apps_v1 import StatefulSet
from lightkube.resources.core_v1 import Secret
from lightkube.types import PatchType

AUTHORITY_DAYS = 3650
ISSUED_FOR = "zetcd.dev/issued-for"
#: Earlier rendered manifests included the Secrets, so a GitOps tool would prune them without these annotations.
KEPT = {
    "argocd.argoproj.io/sync-options": "Prune=false,Delete=false",
    "argocd.argoproj.io/compare-options": "IgnoreExtraneous",
}


def new_pair(common_name, days, extensions, authority=None):
    """Return the files for a new certificate that is signed by `authority`, or self-signed if that is None."""
    key = signer = ec.generate_private_key(ec.SECP256R1())
    subject = issuer = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])
    extensions = [*extensions, x509.SubjectKeyIdentifier.from_public_key(key.public_key())]
    if authority:
        parent = x509.load_pem_x509_certificate(authority["tls.crt"])
        signer = serialization.load_pem_private_key(authority["tls.key"], None)
        issuer = parent.subject
        key_id = parent.extensions.get_extension_for_class(x509.SubjectKeyIdentifier).value
        extensions.append(x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(key_id))
    now = datetime.now(UTC)
    builder = (
        x509.CertificateBuilder(issuer, subject, key.public_key(), x509.random_serial_number())
        .not_valid_before(now - timedelta(hours=1))
        .not_valid_after(now + timedelta(days=days))
    )
    for each in extensions:
        is_critical = isinstance(each, x509.BasicConstraints | x509.KeyUsage)
        builder = builder.add_extension(each, is_critical)
    pem, form = serialization.Encoding.PEM, serialization.PrivateFormat.TraditionalOpenSSL
    return {
        "tls.crt": builder.sign(signer, hashes.SHA256()).public_bytes(pem),
        "tls.key": key.private_bytes(pem, form, serialization.NoEncryption()),
    }


def new_authority(name):
    usage = x509.KeyUsage(
        digital_signature=True,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=True,
        crl_sign=True,
        encipher_only=False,
        decipher_only=False,
    )
    return new_pair(name, AUTHORITY_DAYS, [x509.BasicConstraints(ca=True, path_length=None), usage])


def new_certificate(wanted, days, authority):
    hosts = [x509.DNSName(each) for each in wanted["names"]]
    hosts += [x509.IPAddress(ipaddress.ip_address(each)) for each in wanted["addresses"]]
    usages = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
    extensions = [x509.ExtendedKeyUsage(usages)]
    if hosts:
        extensions.append(x509.SubjectAlternativeName(hosts))
    pair = new_pair(wanted["subject"], days, extensions, authority)
    return pair | {"ca.crt": authority["tls.crt"]}


class Release:
    def __init__(self, plan):
        self.plan, self.name = plan, plan["name"]
        # As with kubectl, KUBECONFIG takes precedence over the pod's service account.
        file = os.environ.get("KUBECONFIG")
        config = KubeConfig.from_file(file) if file else KubeConfig.from_service_account()
        context = ConnectionParams(trust_env=False).httpx_params(config.get())["verify"]
        # Many clusters have a CA without the extensions that Python 3.13 demands by default.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        transport = httpx2.HTTPTransport(verify=context)
        self.client = lightkube.Client(config, trust_env=False, transport=transport)

    def find(self, kind, name):
        try:
            return self.client.get(kind, name).to_dict()
        except lightkube.ApiError as error:
            if error.status.code != 404:
                raise
            return {}

    def save(self, name, found, files, annotations):
        """Write a Secret. This fails if another Job has modified the Secret since `found` was read."""
        metadata = {"name": name, "annotations": KEPT | annotations}
        body = {"metadata": metadata}
        if files:
            body["data"] = {key: base64.b64encode(each).decode() for key, each in files.items()}
        if found:
            metadata["resourceVersion"] = found["metadata"]["resourceVersion"]
            self.client.patch(Secret, name, body, patch_type=PatchType.MERGE)
        else:
            self.client.create(Secret.from_dict(body | {"type": "kubernetes.io/tls"}))
        print(f"The Secret {name} was {'written' if files else 'kept'}.", flush=True)

    def is_installed(self):
        """Return whether the release is already installed, in which case an earlier CA may still be trusted.

        The existence of the StatefulSet does not prove this, because it is applied together with this Job.
        """
        return self.find(StatefulSet, self.name).get("status", {}).get("readyReplicas") or any(
            self.find(Secret, f"{self.name}-{use}") for use in self.plan["certificates"]
        )

    def authority(self, use, owner):
        """Return a certificate authority's files, creating the authority if the release is new."""
        name = f"{owner}-{use}-authority"
        if found := self.find(Secret, name):
            if owner == self.name:
                self.save(name, found, {}, {})
            return {key: base64.b64decode(each) for key, each in found["data"].items()}
        if owner != self.name:
            sys.exit(
                f'tls.clientAuthorityOf is "{owner}", but the Secret {name} is missing: '
                "install that release first"
            )
        if self.is_installed():
            sys.exit(
                f"{self.name} is installed, but the Secret {name} is missing, and its members and clients would "
                "not trust a new authority. Restore the Secret, or render and apply once with tls.newAuthorities=true"
            )
        files = new_authority(name)
        self.save(name, {}, files, {})
        return files

    def provide(self):
        days, generation = self.plan["days"], self.plan["generation"]
        authorities = {use: self.authority(use, each) for use, each in self.plan["owners"].items()}
        for use, wanted in self.plan["certificates"].items():
            name, authority = f"{self.name}-{use}", authorities[wanted["by"]]
            # Helm computes the same digest, so Helm and this script do not replace each other's certificates.
            inputs = [wanted, authority["tls.crt"].decode(), days, generation]
            digest = hashlib.sha256(json.dumps(inputs, separators=(",", ":")).encode()).hexdigest()
            found = self.find(Secret, name)
            is_current = (
                found and found["metadata"].get("annotations", {}).get(ISSUED_FOR) == digest
            )
            files = {} if is_current else new_certificate(wanted, days, authority)
            self.save(name, found, files, {ISSUED_FOR: digest})


if __name__ == "__main__":
    try:
        Release(json.loads(sys.argv[1])).provide()
    except lightkube.ApiError as refusal:
        sys.exit(f"The Kubernetes API rejected a request: {refusal}")
