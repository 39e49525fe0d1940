"""Runs zetcd and etcd as local three-member clusters, started in the same way with the same settings."""

from __future__ import annotations

from bench.systems.cluster import Cluster, ClusterFailed, ClusterLate
from bench.systems.etcd import etcd_cluster
from bench.systems.zetcd import zetcd_cluster

__all__ = ["Cluster", "ClusterFailed", "ClusterLate", "etcd_cluster", "zetcd_cluster"]
