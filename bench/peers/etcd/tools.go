//go:build tools

// Pins the versions of etcdctl and etcdutl that the tests build.
package main

import (
	_ "go.etcd.io/etcd/etcdctl/v3"
	_ "go.etcd.io/etcd/etcdutl/v3"
)
