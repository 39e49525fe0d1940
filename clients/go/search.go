package zetcd

import "slices"

const (
	// featureRedirect asks the member to send REDIRECT while it lacks a leader for longer than an election.
	featureRedirect = "redirect"
	// featureLeaderless is listed in the WELCOME of a member that has no leader.
	featureLeaderless = "leaderless"
)

// startSearch handles REDIRECT (see "Leaving a live member" in the protocol).
func (s *session) startSearch() {
	if !s.isSearching {
		s.isSearching = true
		s.client.workers.Go(s.search)
	}
}

// search moves the client to another member that has a leader, unless a write is in flight.
func (s *session) search() {
	better, isFound := s.findLeader()
	c := s.client
	c.mu.Lock()
	defer c.mu.Unlock()
	s.isSearching = false
	if isFound && s.err == nil && s.mutations == 0 {
		c.dialer.choose(better)
		s.leave(s.lost("it has no leader"), true)
	}
}

// findLeader greets the other members in turn, and returns the first that has a leader.
func (s *session) findLeader() (string, bool) {
	s.client.mu.Lock()
	others := s.client.dialer.others(s.address)
	s.client.mu.Unlock()
	for _, address := range others {
		if s.hasEnded() {
			return "", false
		}
		if peer, found, err := s.client.reach(address, ""); err == nil {
			_ = peer.Close()
			if !slices.Contains(found.Features, featureLeaderless) {
				return address, true
			}
		}
	}
	return "", false
}
