package zetcd

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func addresses(hosts string) []string {
	var found []string
	for each := range strings.FieldsSeq(hosts) {
		found = append(found, each+":1")
	}
	return found
}

func voters(hosts string) []Member {
	var found []Member
	for _, each := range addresses(hosts) {
		found = append(found, Member{ID: uint64(each[0]), NativeURLs: []string{"tcp://" + each}})
	}
	return found
}

func following(own string, follows *bool) membership {
	return newMembership(Config{Endpoints: addresses(own), FollowMembers: follows})
}

func TestOnlyAddressesThatAreSafeToDialAreLearned(t *testing.T) {
	const local, remote = "LocalHost 127.8.0.1 [::1] [::ffff:127.0.0.1]", "db 192.0.2.1 [2001:db8::1]"
	members := append(voters(local+" "+remote+" db 0.0.0.0 [::] *"),
		Member{NativeURLs: []string{"", "x:1", "tcp://x", "tcp://x:0", "tcp://:1", "ipc://x:1", "tcp://x:1/y"}},
		Member{NativeURLs: []string{"tcp://learner:1"}, IsLearner: true})
	for _, each := range []struct {
		own     string
		follows *bool
		want    string
	}{
		{"db proxy", nil, "192.0.2.1 [2001:db8::1]"},
		{"tunnel proxy", nil, ""},
		{"127.8.0.1 LocalHost", nil, ""},
		{"tunnel", new(true), local + " " + remote},
	} {
		m := following(each.own, each.follows)
		if m.learn(m.own[0], members, time.Time{}); !slices.Equal(m.spares, addresses(each.want)) {
			t.Errorf("%+v: %v", each, m.spares)
		}
	}
}

func TestEveryMemberGetsAPlaceBeforeTheListIsFull(t *testing.T) {
	members := voters("a b")
	for i := range 100 {
		members[0].NativeURLs = append(members[0].NativeURLs, fmt.Sprintf("tcp://a%d:1", i))
	}
	if got := listed(members); len(got) != 64 || !slices.Equal(got[:4], addresses("a b a0 a1")) {
		t.Error(got)
	}
}

func TestListsChangeWhatIsPreferred(t *testing.T) {
	m := following("a b proxy", nil)
	for _, step := range []struct{ source, list, preferred, spares string }{
		{"a", "a b c", "a b proxy", "c"},
		{"a", "a c d", "a proxy", "c d b"},
		{"a", "b c d", "a b proxy", "c d"},
		{"c", "b c d", "b c d", "a proxy"},
		{"b", "b d", "b d", "a proxy"},
		{"proxy", "d e", "a proxy", "d e b"}, // a has given a list since it was last in one.
		{"d", "", "d", "a b proxy"},
	} {
		m.learn(step.source+":1", voters(step.list), time.Time{})
		if !slices.Equal(m.preferred, addresses(step.preferred)) || !slices.Equal(m.spares, addresses(step.spares)) {
			t.Fatalf("%+v: it prefers %v to %v", step, m.preferred, m.spares)
		}
	}
}

func TestAnAddressThatHasLeftTheListIsChecked(t *testing.T) {
	now := time.Now()
	m := following("a b proxy", nil)
	m.opened("a:1", 1, now)
	m.learn("a:1", voters("a b"), now)
	m.learn("a:1", voters("a c"), now)
	if !m.trusts("a:1") || !m.trusts("proxy:1") || m.trusts("b:1") || m.trusts("c:1") {
		t.Errorf("it trusts the wrong addresses: %+v", m)
	}
	for _, each := range []struct {
		cluster, member uint64
		passes          bool
	}{{1, 'c', true}, {1, 'z', true}, {1, 'b', false}, {2, 'c', false}} {
		shown := &welcome{ClusterID: each.cluster, MemberID: each.member}
		if m.isEncrypted = false; (m.check(shown) == nil) != each.passes {
			t.Errorf("%+v: %v", each, m.check(shown))
		}
		if m.isEncrypted = true; m.check(shown) != nil {
			t.Errorf("%+v with keys: %v", each, m.check(shown))
		}
	}
}

func TestTheListIsAskedForOnceAMinuteAtOneAddressOfOneCluster(t *testing.T) {
	start := time.Now()
	m := following("a b", nil)
	m.opened("a:1", 1, start)
	m.learn("a:1", voters("a b c"), start.Add(5*time.Second))
	asks := func(address string, clusterID uint64) time.Duration {
		return m.opened(address, clusterID, start.Add(9*time.Second)).Sub(start) / time.Second
	}
	if got := []time.Duration{asks("a:1", 1), asks("b:1", 1), asks("a:1", 2)}; !slices.Equal(got, []time.Duration{65, 1, 1}) {
		t.Errorf("it asks after %d seconds", got)
	}
	if !slices.Equal(m.all(), addresses("a b c")) {
		t.Errorf("after a restore it uses %v", m.all())
	}
}
