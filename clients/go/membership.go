package zetcd

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"
)

const (
	// firstListDelay keeps short programs from asking for the member list.
	firstListDelay = time.Second
	// listInterval is the time between requests for the member list.
	listInterval = time.Minute
	// listedMax is the number of addresses that a client takes from a member list.
	listedMax = 64
)

// membership decides which addresses a client uses, and when it asks for new ones. It has no side effects.
//
// See "Following the membership" in the protocol specification for the rules.
type membership struct {
	own         []string // from Config.Endpoints
	isEncrypted bool
	isForced    bool // Config.FollowMembers is true
	isFollowing bool

	// preferred is never empty. Together with spares, it holds each own and each learned address once.
	preferred, spares []string
	sparesTaken       int // since the last list
	prefersLearned    bool

	clusterID    uint64 // of the last session
	firstWelcome time.Time
	source       string // the address that gave this cluster's last list
	listedAt     time.Time
	// isGone has the own addresses and the voters' ids that a list has had. It is true if the last one lacks them.
	isGone map[any]bool
}

func newMembership(config Config) membership {
	own, isForced := config.Endpoints, config.FollowMembers != nil && *config.FollowMembers
	return membership{own: own, isEncrypted: config.Security != nil, isForced: isForced, preferred: own, isGone: map[any]bool{}}
}

func (m *membership) isOwn(address string) bool { return slices.Contains(m.own, address) }

// trusts reports whether an address needs no check.
func (m *membership) trusts(address string) bool { return m.isOwn(address) && !m.isGone[address] }

func (m *membership) isPreferred(address string) bool { return slices.Contains(m.preferred, address) }

func (m *membership) all() []string { return slices.Concat(m.preferred, m.spares) }

func (m *membership) hasSeveral() bool { return len(m.preferred)+len(m.spares) > 1 }

// check returns why the client must not use an untrusted address that has answered with w, or nil if it may.
func (m *membership) check(w *welcome) error {
	if m.isEncrypted || w.ClusterID == m.clusterID && !m.isGone[w.MemberID] {
		return nil
	}
	return fmt.Errorf("its member %x of cluster %x is no member of cluster %x; restart the client if you have restored that",
		w.MemberID, w.ClusterID, m.clusterID)
}

// opened records a new session, and returns when it asks for the member list.
func (m *membership) opened(address string, clusterID uint64, now time.Time) time.Time {
	setDefault(&m.firstWelcome, now)
	if clusterID != m.clusterID {
		m.clusterID, m.source = clusterID, ""
		maps.DeleteFunc(m.isGone, func(_ any, isGone bool) bool { return !isGone }) // A stranger must not retire them.
	}
	if address == m.source {
		return m.listedAt.Add(listInterval)
	}
	return m.firstWelcome.Add(firstListDelay)
}

// learn replaces the list with the one that source gave.
func (m *membership) learn(source string, members []Member, now time.Time) {
	m.source, m.listedAt, m.sparesTaken = source, now, 0
	for each := range m.isGone {
		m.isGone[each] = true
	}
	delete(m.isGone, source)
	voters := slices.DeleteFunc(slices.Clone(members), func(each Member) bool { return each.IsLearner })
	for _, each := range voters {
		m.isGone[each.ID] = false
	}
	var learned []string
	for _, each := range listed(voters) {
		if m.isOwn(each) {
			m.isGone[each] = false
		}
		if m.isForced || !isLoopback(each) {
			learned = append(learned, each)
		}
	}
	if m.isFollowing = m.isFollowing || m.isForced || slices.ContainsFunc(learned, m.isOwn); !m.isFollowing {
		learned = nil
	}
	if m.prefersLearned = !m.isOwn(source) || m.prefersLearned && slices.Contains(learned, source); !m.prefersLearned {
		m.preferred = slices.DeleteFunc(slices.Clone(m.own), func(each string) bool { return m.isGone[each] })
	} else if m.preferred = learned; len(learned) == 0 {
		m.preferred = []string{source}
	}
	m.spares = nil
	for _, each := range slices.Concat(learned, m.own) {
		if !m.isPreferred(each) && !slices.Contains(m.spares, each) {
			m.spares = append(m.spares, each)
		}
	}
}

// listed returns the addresses that a client can dial: each member's first, then its second, and so on.
func listed(members []Member) (found []string) {
	for rank := 0; len(members) > 0; rank++ {
		members = slices.DeleteFunc(members, func(each Member) bool { return len(each.NativeURLs) <= rank })
		for _, each := range members {
			address, isTCP := strings.CutPrefix(each.NativeURLs[rank], "tcp://")
			host, ip := hostOf(address)
			if len(found) < listedMax && isTCP && isHostPort(address) && host != "*" && !ip.IsUnspecified() &&
				!slices.Contains(found, address) {
				found = append(found, address)
			}
		}
	}
	return found
}

// inTurn returns the preferred addresses, ending with left if it is one of them.
func (m *membership) inTurn(left string) []string {
	after := slices.Index(m.preferred, left) + 1
	return slices.Concat(m.preferred[after:], m.preferred[:after])
}

// others returns the addresses that a search asks, in order.
func (m *membership) others(current string) []string {
	return slices.DeleteFunc(append(m.inTurn(current), m.spares...), func(each string) bool { return each == current })
}

// takeSpare returns the spare for one round, if there is one.
func (m *membership) takeSpare() (string, bool) {
	if len(m.spares) == 0 {
		return "", false
	}
	m.sparesTaken++
	return m.spares[(m.sparesTaken-1)%len(m.spares)], true
}

func isLoopback(address string) bool {
	host, ip := hostOf(address)
	return strings.EqualFold(strings.TrimSuffix(host, "."), "localhost") || ip.IsLoopback()
}

// hostOf returns the host of an address, and its IP address unless it is a name.
func hostOf(address string) (string, netip.Addr) {
	host, _, _ := net.SplitHostPort(address)
	ip, _ := netip.ParseAddr(host)
	return host, ip.WithZone("").Unmap()
}
