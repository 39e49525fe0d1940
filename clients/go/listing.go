package zetcd

import (
	"errors"
	"time"
)

// listing is a session's unanswered request for the member list. It is not a call: it takes no slot, and its outcome
// does not show whether the member serves.
type listing struct {
	id     uint64 // 0 = there is none
	logins int
}

// followMembers asks for the member list until the session ends.
func (s *session) followMembers(first time.Time) {
	timer := time.NewTimer(time.Until(first))
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
			s.askForMembers(0)
			timer.Reset(listInterval)
		case <-s.done:
			return
		}
	}
}

func (s *session) askForMembers(logins int) {
	c := s.client
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.err != nil {
		return
	}
	c.lastID++
	s.listing = listing{c.lastID, logins}
	header := frameHeader{frameReq, c.lastID, deadlineMS(min(c.config.Timeout, listInterval))}
	s.appendFrame(header, appendMessage(nil, &MemberListRequest{Linearizable: true}))
}

func (l listing) isAnsweredBy(header frameHeader) bool {
	return l.id != 0 && header.requestID == l.id && (header.kind == frameRes || header.kind == frameErr)
}

// receiveMembers handles the RES or ERR that answers the request for the member list.
func (s *session) receiveMembers(kind byte, body []byte) error {
	c, asked := s.client, s.listing
	s.listing = listing{}
	if kind == frameRes {
		var response MemberListResponse
		if err := decode(body, &response); err != nil {
			return err
		}
		c.dialer.learn(s.address, response.Members, time.Now())
		return nil
	}
	refusal, err := fromWire(body)
	if err == nil {
		c.workers.Go(func() { s.listRefused(asked, refusal) })
	}
	return err
}

// listRefused asks again if a login helps. Otherwise, the client keeps its list until the next request.
func (s *session) listRefused(asked listing, err error) {
	c := s.client
	if isAboutLogin(err) && asked.logins < loginsMax && c.canFix(err) {
		if err = s.logIn(c.life, asked.id); err == nil {
			s.askForMembers(asked.logins + 1)
			return
		}
	}
	if !errors.Is(err, errNotSent) {
		c.config.Logger.Debug("member list refused", "endpoint", s.address, "error", err)
	}
}
