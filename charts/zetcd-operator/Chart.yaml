apiVersion: v2
name: zetcd-operator
description: Runs zetcd clusters that repair themselves. Needs the chart zetcd-crds.
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.30.0-0"
