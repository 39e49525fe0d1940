apiVersion: v2
name: zetcd-crds
description: The EtcdCluster CRD. It is packaged separately so that uninstalling the operator does not delete clusters.
type: application
version: 0.15.0
appVersion: 0.15.0
kubeVersion: ">=1.30.0-0"
