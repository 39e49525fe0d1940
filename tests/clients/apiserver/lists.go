package main

import (
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apiserver/pkg/apis/example"
	"k8s.io/apiserver/pkg/storage"
)

func listOptions(limit int, selector labels.Selector) storage.ListOptions {
	return storage.ListOptions{Recursive: true, Predicate: storage.SelectionPredicate{
		Label: selector, Field: fields.Everything(), GetAttrs: storage.DefaultNamespaceScopedAttr, Limit: int64(limit),
	}}
}

// list reads all pages. They must have one resource version, true counts, and each staying pod once.
func (s *scene) list(from storage.Interface, options storage.ListOptions) (*example.PodList, error) {
	all := &example.PodList{}
	var totals []int
	for {
		page := &example.PodList{}
		if err := from.GetList(s.ctx, prefix, options, page); err != nil {
			return nil, err
		}
		if all.ResourceVersion != "" && page.ResourceVersion != all.ResourceVersion {
			return nil, fmt.Errorf("a page of version %s follows one of %s", page.ResourceVersion, all.ResourceVersion)
		}
		all.ResourceVersion, all.Items = page.ResourceVersion, append(all.Items, page.Items...)
		if page.RemainingItemCount != nil {
			totals = append(totals, len(all.Items)+int(*page.RemainingItemCount))
		}
		if options.Predicate.Continue = page.Continue; page.Continue == "" {
			break
		}
	}
	for _, total := range totals {
		if total != len(all.Items) {
			return nil, fmt.Errorf("a page announces %d pods, and there are %d", total, len(all.Items))
		}
	}
	return all, s.verify(all.Items)
}

func (s *scene) verify(pods []example.Pod) error {
	count := 0
	for _, pod := range pods {
		if pod.Labels["kind"] != "staying" {
			continue
		}
		if pod.Name != stayingName(count) || pod.Annotations["ballast"] != s.ballast {
			return fmt.Errorf("%s is damaged, or in the place of %s", pod.Name, stayingName(count))
		}
		count++
	}
	if count != s.count {
		return fmt.Errorf("%d of %d pods", count, s.count)
	}
	return nil
}

func (s *scene) pages() error {
	for _, options := range []storage.ListOptions{
		listOptions(0, labels.Everything()),
		listOptions(500, labels.Everything()),
		listOptions(s.count/3, labels.Everything()),
		listOptions(s.count, labels.Everything()),
		listOptions(500, labels.SelectorFromSet(labels.Set{"kind": "staying"})),
	} {
		if _, err := s.list(s.store, options); err != nil {
			return fmt.Errorf("limit %d: %w", options.Predicate.Limit, err)
		}
	}
	return nil
}

// compact discards all history.
func (s *scene) compact(int) {
	revision := must(s.client.KV.Put(s.ctx, "compaction", "")).Header.Revision
	if _, err := s.client.KV.Compact(s.ctx, revision); !errors.Is(err, rpctypes.ErrCompacted) {
		check(err)
	}
}

// expiredToken: the apiserver must recognize the error, for it then offers a token for the rest of the list.
func (s *scene) expiredToken() error {
	options, page := listOptions(10, labels.Everything()), &example.PodList{}
	if err := s.store.GetList(s.ctx, prefix, options, page); err != nil {
		return err
	}
	s.compact(0)
	options.Predicate.Continue = page.Continue
	err := s.store.GetList(s.ctx, prefix, options, &example.PodList{})
	var expired *apierrors.StatusError
	if !apierrors.IsResourceExpired(err) || !errors.As(err, &expired) {
		return fmt.Errorf("not expired: %v", err)
	}
	options.Predicate.Continue = expired.Status().Continue
	return s.store.GetList(s.ctx, prefix, options, &example.PodList{})
}

// overtakenLists: a list is whole or expired, and its client starts again.
func (s *scene) overtakenLists() error {
	defer repeat(s.compact)()
	for round := range 6 {
		_, err := s.list(s.store, listOptions(round%2*s.count/2, labels.Everything()))
		if err != nil && !apierrors.IsResourceExpired(err) {
			return err
		}
	}
	return nil
}
