package zetcd

import (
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

	// preferred is never empty. Together with spares, it holds each own and each listed address once.
	preferred, spares []string
	sparesTaken       int // since the last list

	clusterID    uint64
	firstWelcome time.Time

	source        string // the address that gave the last list
	listedAt      time.Time
	wasListed     map[string]bool // by own address
	prefersListed bool
}

func newMembership(own []string, isEncrypted bool) membership {
	return membership{own: own, isEncrypted: isEncrypted, preferred: own, wasListed: map[string]bool{}}
}

func (m *membership) isOwn(address string) bool { return slices.Contains(m.own, address) }

func (m *membership) isPreferred(address string) bool { return slices.Contains(m.preferred, address) }

func (m *membership) all() []string { return slices.Concat(m.preferred, m.spares) }

func (m *membership) hasSeveral() bool { return len(m.preferred)+len(m.spares) > 1 }

// welcomed records a WELCOME, and reports whether its sender belongs to the client's cluster.
func (m *membership) welcomed(address string, clusterID uint64, now time.Time) bool {
	setDefault(&m.firstWelcome, now)
	if m.isOwn(address) && clusterID != m.clusterID {
		fresh := newMembership(m.own, m.isEncrypted)
		fresh.clusterID, fresh.firstWelcome = clusterID, m.firstWelcome
		*m = fresh
	}
	return clusterID == m.clusterID
}

// firstAsk returns when a new session at address asks for the member list.
func (m *membership) firstAsk(address string) time.Time {
	if address == m.source {
		return m.listedAt.Add(listInterval)
	}
	return m.firstWelcome.Add(firstListDelay)
}

// learn replaces the list with the one that source gave, unless the client has seen another cluster id since.
func (m *membership) learn(source string, clusterID uint64, members []Member, now time.Time) {
	if clusterID != m.clusterID {
		return
	}
	listed := m.usable(source, members)
	m.source, m.listedAt, m.sparesTaken = source, now, 0
	m.prefersListed = len(listed) > 0 && (!m.isOwn(source) || m.prefersListed && slices.Contains(listed, source))
	m.preferred = nil
	for _, each := range m.own {
		isListed := slices.Contains(listed, each)
		if isListed || !m.wasListed[each] || each == source {
			m.preferred = append(m.preferred, each)
		}
		m.wasListed[each] = m.wasListed[each] || isListed
	}
	if m.prefersListed {
		m.preferred = listed
	} else if len(m.preferred) == 0 {
		m.preferred = m.own
	}
	m.spares = nil
	for _, each := range slices.Concat(listed, m.own) {
		if !m.isPreferred(each) && !slices.Contains(m.spares, each) {
			m.spares = append(m.spares, each)
		}
	}
}

// usable returns the addresses that the client may take from source: each voter's first, then its second, and so on.
func (m *membership) usable(source string, members []Member) []string {
	var found []string
	members = slices.DeleteFunc(slices.Clone(members), func(each Member) bool { return each.IsLearner })
	for rank := 0; len(members) > 0; rank++ {
		members = slices.DeleteFunc(members, func(each Member) bool { return len(each.NativeURLs) <= rank })
		for _, each := range members {
			address, ok := advertisedAddress(each.NativeURLs[rank])
			if !ok || !m.mayUse(address, source) || slices.Contains(found, address) {
				continue
			}
			if found = append(found, address); len(found) == listedMax {
				return found
			}
		}
	}
	return found
}

// mayUse refuses another machine's loopback, and a way around a tunnel that may be what protects the password.
func (m *membership) mayUse(address, source string) bool {
	if isLoopback(source) {
		return isLoopback(address) || m.isEncrypted
	}
	return !isLoopback(address)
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

// advertisedAddress converts a member's URL to host:port form, and reports whether a client can dial it.
func advertisedAddress(url string) (string, bool) {
	address, isTCP := strings.CutPrefix(url, "tcp://")
	host, ip := hostOf(address)
	return address, isTCP && isHostPort(address) && host != "*" && !ip.IsUnspecified()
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
