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
		found = append(found, Member{NativeURLs: []string{"tcp://" + each}})
	}
	return found
}

func TestOnlyAddressesThatAreSafeToDialAreLearned(t *testing.T) {
	const local, remote = "LocalHost 127.8.0.1 [::1] [::ffff:127.0.0.1]", "db 192.0.2.1 [2001:db8::1]"
	members := append(voters(local+" "+remote+" db 0.0.0.0 [::] *"),
		Member{NativeURLs: []string{"", "x:1", "tcp://x", "tcp://x:0", "tcp://:1", "ipc://x:1", "tcp://x:1/y"}},
		Member{NativeURLs: []string{"tcp://learner:1"}, IsLearner: true})
	for _, each := range []struct {
		source      string
		isEncrypted bool
		want        string
	}{
		{"db:1", false, remote},
		{"db:1", true, remote},
		{"127.0.0.1:1", false, local},
		{"localhost:1", true, local + " " + remote},
	} {
		m := newMembership([]string{each.source}, each.isEncrypted)
		if got := m.usable(each.source, members); !slices.Equal(got, addresses(each.want)) {
			t.Errorf("%+v: %v", each, got)
		}
	}
}

func TestEveryMemberGetsAPlaceBeforeTheListIsFull(t *testing.T) {
	members := voters("a b")
	for i := range 100 {
		members[0].NativeURLs = append(members[0].NativeURLs, fmt.Sprintf("tcp://a%d:1", i))
	}
	m := newMembership(addresses("a"), false)
	if got := m.usable("a:1", members); len(got) != 64 || !slices.Equal(got[:4], addresses("a b a0 a1")) {
		t.Error(got)
	}
}

func TestListsChangeWhatIsPreferred(t *testing.T) {
	m := newMembership(addresses("a b proxy"), false)
	for _, step := range []struct{ source, list, preferred, spares string }{
		{"a", "a b c", "a b proxy", "c"},
		{"a", "a c d", "a proxy", "c d b"},
		{"a", "b c d", "a b proxy", "c d"},
		{"c", "b c d", "b c d", "a proxy"},
		{"b", "b d", "b d", "a proxy"},
		{"proxy", "d e", "proxy", "d e a b"},
		{"d", "", "proxy", "a b"},
	} {
		m.learn(step.source+":1", 0, voters(step.list), time.Time{})
		if !slices.Equal(m.preferred, addresses(step.preferred)) || !slices.Equal(m.spares, addresses(step.spares)) {
			t.Fatalf("%+v: it prefers %v to %v", step, m.preferred, m.spares)
		}
	}
}

func TestOnlyAnOwnAddressChangesTheCluster(t *testing.T) {
	now, own := time.Now(), addresses("a b")
	m := newMembership(own, false)
	m.welcomed("a:1", 1, now)
	m.learn("c:1", 1, voters("c d"), now)
	if m.welcomed("c:1", 2, now) || !m.welcomed("d:1", 1, now) || !m.isPreferred("c:1") {
		t.Errorf("a stranger has changed %+v", m)
	}
	if !m.welcomed("b:1", 2, now) || m.welcomed("d:1", 1, now) {
		t.Errorf("the cluster is %d", m.clusterID)
	}
	m.learn("c:1", 1, voters("c d"), now) // A session with the old cluster may still be open.
	if !slices.Equal(m.all(), own) {
		t.Errorf("after a restore it uses %v", m.all())
	}
}

func TestTheListIsAskedForOnceAMinuteAtOneAddress(t *testing.T) {
	start := time.Now()
	m := newMembership(addresses("a b"), false)
	m.welcomed("a:1", 1, start)
	m.learn("a:1", 1, nil, start.Add(5*time.Second))
	m.welcomed("b:1", 1, start.Add(9*time.Second))
	if a, b := m.firstAsk("a:1").Sub(start), m.firstAsk("b:1").Sub(start); a != 65*time.Second || b != time.Second {
		t.Errorf("it asks after %v and %v", a, b)
	}
}
