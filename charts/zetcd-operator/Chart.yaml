apiVersion: v2
name: zetcd-operator
description: An operator for self-healing zetcd clusters. Requires the zetcd-crds chart.
type: application
version: 0.15.0
appVersion: 0.15.0
kubeVersion: ">=1.30.0-0"
