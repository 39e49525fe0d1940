// Apiserver drives a cluster with the storage layer of kube-apiserver, and prints a line for each check.
//
//	apiserver ENDPOINTS OBJECTS BYTES
//
// It stores so many pods of that size. Further pods come and go during all checks.
package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.uber.org/zap"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/apimachinery/pkg/runtime/serializer/versioning"
	"k8s.io/apiserver/pkg/apis/example"
	examplev1 "k8s.io/apiserver/pkg/apis/example/v1"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/etcd3"
	storagefeature "k8s.io/apiserver/pkg/storage/feature"
	"k8s.io/apiserver/pkg/storage/value/encrypt/identity"
	"k8s.io/apiserver/pkg/util/feature"
	"k8s.io/utils/clock"
)

const (
	prefix = "/pods/"
	// patience ends a run that hangs. It is no measure of speed.
	patience = 10 * time.Minute
	writers  = 32
)

var resource = schema.GroupResource{Resource: "pods"}

func newPod() runtime.Object     { return &example.Pod{} }
func newPodList() runtime.Object { return &example.PodList{} }

// scene is a store with its pods.
type scene struct {
	ctx    context.Context
	client *kubernetes.Client
	codec  runtime.Codec
	store  storage.Interface
	// Pods that stay, and the annotation that makes them large.
	count   int
	ballast string
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func newScene(ctx context.Context, endpoints []string, count, size int) *scene {
	scheme := runtime.NewScheme()
	metav1.AddToGroupVersion(scheme, metav1.SchemeGroupVersion)
	check(example.AddToScheme(scheme))
	check(examplev1.AddToScheme(scheme))
	wire := protobuf.NewSerializer(scheme, scheme)
	codec := versioning.NewDefaultingCodecForScheme(
		scheme, wire, wire, examplev1.SchemeGroupVersion, runtime.InternalGroupVersioner)
	client := must(kubernetes.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()}))
	return &scene{ctx, client, codec, newStore(client, codec), count, strings.Repeat("x", size)}
}

func newStore(client *kubernetes.Client, codec runtime.Codec) storage.Interface {
	versioner := storage.APIObjectVersioner{}
	return must(etcd3.New(
		client, etcd3.NewCompactor(client.Client, 0, clock.RealClock{}, nil), codec, newPod, newPodList,
		"/registry", prefix, resource, identity.NewEncryptCheckTransformer(),
		etcd3.NewDefaultLeaseManagerConfig(), etcd3.NewDefaultDecoder(codec, versioner), versioner))
}

func stayingName(number int) string { return fmt.Sprintf("p%07d", number) }
func keyOf(name string) string      { return prefix + "default/" + name }

func (s *scene) create(name, kind, ballast string) {
	pod := &example.Pod{}
	pod.Namespace, pod.Name = "default", name
	pod.Labels, pod.Annotations = map[string]string{"kind": kind}, map[string]string{"ballast": ballast}
	check(s.store.Create(s.ctx, keyOf(name), pod, nil, 0))
}

func (s *scene) fill() {
	var group sync.WaitGroup
	for writer := range writers {
		group.Go(func() {
			for number := writer; number < s.count; number += writers {
				s.create(stayingName(number), "staying", s.ballast)
			}
		})
	}
	group.Wait()
}

// churn creates and deletes pods all over the range.
func (s *scene) churn(round int) {
	name := fmt.Sprintf("%s-%d", stayingName(round*7919%s.count), round)
	s.create(name, "passing", "")
	check(s.store.Delete(
		s.ctx, keyOf(name), newPod(), nil, storage.ValidateAllObjectFunc, nil, storage.DeleteOptions{}))
}

// repeat calls step again and again, until the function that it returns is called.
func repeat(step func(round int)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var group sync.WaitGroup
	group.Go(func() {
		for round := 0; ctx.Err() == nil; round++ {
			step(round)
		}
	})
	return func() { cancel(); group.Wait() }
}

func main() {
	if len(os.Args) != 4 {
		fmt.Fprintln(os.Stderr, "usage: apiserver ENDPOINTS OBJECTS BYTES")
		os.Exit(2)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	s := newScene(ctx, strings.Split(os.Args[1], ","), must(strconv.Atoi(os.Args[2])), must(strconv.Atoi(os.Args[3])))
	s.fill()
	defer repeat(s.churn)()
	report := func(name string, err error) {
		if err != nil {
			fmt.Printf("FAILED %s: %v\n", name, err)
		} else {
			fmt.Println("ok", name)
		}
	}
	for _, gate := range []string{"EtcdRangeStream=true", "EtcdRangeStream=false"} {
		check(feature.DefaultMutableFeatureGate.Set(gate))
		report("pages, "+gate, s.pages())
		report("a continue token that has expired, "+gate, s.expiredToken())
		report("lists that compactions overtake, "+gate, s.overtakenLists())
		report("the watch cache, "+gate, s.watchCache())
	}
	for _, name := range []storage.Feature{storage.RangeStream, storage.RequestWatchProgress} {
		var err error
		if !storagefeature.DefaultFeatureSupportChecker.Supports(name) {
			err = fmt.Errorf("kube-apiserver does without it")
		}
		report("support of "+name, err)
	}
}
