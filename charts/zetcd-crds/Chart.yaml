apiVersion: v2
name: zetcd-crds
description: The resource EtcdCluster. It has a chart of its own, so that uninstalling the operator deletes no cluster.
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.30.0-0"
