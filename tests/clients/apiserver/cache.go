package main

import (
	"fmt"
	"maps"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/apis/example"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/cacher"
	"k8s.io/utils/clock"
)

// versions has the resource version of each pod.
type versions map[string]string

func versionsOf(list *example.PodList) versions {
	found := versions{}
	for _, pod := range list.Items {
		found[pod.Name] = pod.ResourceVersion
	}
	return found
}

// watchCache fills a cache. Its consistent lists, and a client that follows its events, must agree with the store.
func (s *scene) watchCache() error {
	store := newStore(s.client, s.codec) // A store takes one cache.
	cache := must(cacher.NewCacherFromConfig(cacher.Config{
		Storage: store, Versioner: store.Versioner(), GroupResource: resource, ResourcePrefix: prefix,
		EventsHistoryWindow: cacher.DefaultEventFreshDuration, GetAttrsFunc: storage.DefaultNamespaceScopedAttr,
		KeyFunc: func(pod runtime.Object) (string, error) { return keyOf(pod.(*example.Pod).Name), nil },
		NewFunc: newPod, NewListFunc: newPodList, Codec: s.codec, Clock: clock.RealClock{},
	}))
	defer cache.Stop()
	if err := cache.Wait(s.ctx); err != nil {
		return err
	}
	cached := cacher.NewCacheDelegator(cache, store)
	defer cached.Stop()
	list, err := s.list(cached, listOptions(0, labels.Everything()))
	if err != nil {
		return err
	}
	known := versionsOf(list)
	if err := s.compare(known, list.ResourceVersion); err != nil {
		return fmt.Errorf("list: %w", err)
	}
	version, err := s.follow(cached, known, list.ResourceVersion)
	if err != nil {
		return err
	}
	return s.compare(known, version)
}

// compare returns an error unless the store had just these pods at that version.
func (s *scene) compare(known versions, version string) error {
	options := listOptions(0, labels.Everything())
	options.ResourceVersion, options.ResourceVersionMatch = version, metav1.ResourceVersionMatchExact
	stored, err := s.list(s.store, options)
	if err == nil && !maps.Equal(known, versionsOf(stored)) {
		err = fmt.Errorf("the cache and the store differ at version %s", version)
	}
	return err
}

// follow applies some events after a version to known, and returns the version of the last one.
func (s *scene) follow(cached storage.Interface, known versions, version string) (string, error) {
	options := listOptions(0, labels.Everything())
	options.ResourceVersion = version
	watcher, err := cached.Watch(s.ctx, prefix, options)
	if err != nil {
		return "", err
	}
	defer watcher.Stop()
	for range 51 {
		event := <-watcher.ResultChan()
		if wrapped, is := event.Object.(runtime.CacheableObject); is {
			event.Object = wrapped.GetObject()
		}
		pod, is := event.Object.(*example.Pod)
		if !is {
			return "", fmt.Errorf("the watch ends with %v", event)
		}
		if _, isKnown := known[pod.Name]; isKnown != (event.Type == watch.Deleted) {
			return "", fmt.Errorf("an event was lost or repeated before %s of %s", event.Type, pod.Name)
		}
		version, known[pod.Name] = pod.ResourceVersion, pod.ResourceVersion
		if event.Type == watch.Deleted {
			delete(known, pod.Name)
		}
	}
	return version, nil
}
