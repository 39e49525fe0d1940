apiVersion: v2
name: zetcd
description: A fixed-size zetcd cluster with TLS and continuous backup. No operator is required.
type: application
version: 0.15.0
appVersion: "0.15.0"
# The backup is a native sidecar.
kubeVersion: ">=1.30.0-0"
keywords: [etcd, key-value, raft]
