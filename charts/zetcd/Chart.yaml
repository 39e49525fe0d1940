apiVersion: v2
name: zetcd
description: A zetcd cluster of fixed size, with TLS and continuous backup. It needs no operator.
type: application
version: 0.5.0
appVersion: "0.5.0"
# The backup is a native sidecar.
kubeVersion: ">=1.30.0-0"
keywords: [etcd, key-value, raft]
