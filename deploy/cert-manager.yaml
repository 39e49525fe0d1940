# Creates the Secrets that `tls.mode: Provided` requires, for a cluster named `main` in the `prod` namespace. See
# docs/kubernetes.md. Peers and clients use separate CAs, because anyone with a certificate from the peer CA is
# trusted as a member. `rotationPolicy: Always` keeps a stolen key from fitting the next certificate.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: main-self-signed, namespace: prod}
spec: {selfSigned: {}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: main-peer-authority, namespace: prod}
spec:
  secretName: main-peer-authority
  issuerRef: {name: main-self-signed}
  isCA: true
  commonName: main-peer-authority
  duration: 87600h
  # Reuse the CA key on renewal. With a new key, previously issued certificates would no longer be trusted.
  privateKey: {algorithm: ECDSA, rotationPolicy: Never}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: main-peer-authority, namespace: prod}
spec: {ca: {secretName: main-peer-authority}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: main-client-authority, namespace: prod}
spec:
  secretName: main-client-authority
  issuerRef: {name: main-self-signed}
  isCA: true
  commonName: main-client-authority
  duration: 87600h
  # Reuse the CA key on renewal. With a new key, previously issued certificates would no longer be trusted.
  privateKey: {algorithm: ECDSA, rotationPolicy: Never}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: main-client-authority, namespace: prod}
spec: {ca: {secretName: main-client-authority}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: main-peer, namespace: prod}
spec:
  secretName: main-peer
  issuerRef: {name: main-peer-authority}
  commonName: main-peer
  dnsNames: ["*.main-members.prod.svc"]
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: main-server, namespace: prod}
spec:
  secretName: main-server
  issuerRef: {name: main-client-authority}
  commonName: main-server
  dnsNames: ["*.main-members.prod.svc", main.prod.svc, main.prod.svc.cluster.local]
  usages: [digital signature, server auth]
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: main-client, namespace: prod}
spec:
  secretName: main-client
  issuerRef: {name: main-client-authority}
  commonName: root
  usages: [digital signature, client auth]
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
