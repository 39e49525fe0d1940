package zetcd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"time"

	"zetcd/internal/zmtp"
)

const (
	// The client tries another member after this many consecutive requests are rejected because there is no leader.
	unavailableMax = 3
	// The minimum age of a session before the client may abandon it because the member is not serving requests.
	moveInterval = time.Second
	// How long a member may complete neither a lease renewal nor a write. This is longer than an election.
	stallTime = 2500 * time.Millisecond
	// New requests block while this many bytes are waiting to be sent.
	unsentBytesMax = 16 << 20
	// The time allowed for sending the final frames when the client disconnects.
	farewellTime = 200 * time.Millisecond
	// The time allowed for reading the remaining frames after a socket write fails.
	lastFramesTime = time.Second

	maxDeadlineMS = math.MaxUint32
)

// session represents a connection to one member after the WELCOME frame has been received. All but the first few
// fields are guarded by Client.mu.
//
// Each session runs three goroutines: a reader, a writer, and one that detects an unresponsive member. They all exit
// after finish is called.
type session struct {
	client  *Client
	address string // as host:port
	peer    *zmtp.Conn
	limits  *welcome
	// slots contains one element for each in-flight request.
	slots chan struct{}
	// done is closed when the session ends. err then holds the reason.
	done chan struct{}
	err  error

	inflight map[uint64]*call
	streams  map[uint64]*Watch

	unsent  []byte
	wake    chan struct{} // tells the writer that there is something
	drained chan struct{} // closed, and made anew, when unsent was too long and no longer is

	// State used to decide when to switch away from a member that is still alive.
	// See "Leaving a live member" in the protocol.
	readyAt     time.Time
	lastAnswer  time.Time
	writtenAt   time.Time
	unavailable int
	mutations   int // unanswered
	// learnerRefusal is set if the member is a learner. The client sends no more requests to a learner, and disconnects
	// once all in-flight writes have received a response.
	learnerRefusal *Error
	isSearching    bool

	pulse   pulse
	listing listing
	// loginID is the id of the latest login request. Requests with lower ids were sent with an older token.
	loginID   uint64
	loggingIn chan struct{} // has an element while somebody logs in
}

func (c *Client) newSession(address string, peer *zmtp.Conn, limits *welcome) *session {
	now := time.Now()
	s := &session{
		client: c, address: address, peer: peer, limits: limits,
		slots:    make(chan struct{}, min(max(limits.RequestsInflightMax, 1), 1<<16)),
		done:     make(chan struct{}),
		inflight: map[uint64]*call{},
		streams:  map[uint64]*Watch{},
		wake:     make(chan struct{}, 1),
		drained:  make(chan struct{}),
		readyAt:  now, lastAnswer: now, writtenAt: now,
		pulse: newPulse(limits, now), loggingIn: make(chan struct{}, 1),
	}
	peer.OnPing = func(pong []byte) {
		c.mu.Lock()
		defer c.mu.Unlock()
		s.unsent = append(s.unsent, pong...)
		s.wakeWriter()
	}
	c.workers.Go(s.read)
	c.workers.Go(s.write)
	c.workers.Go(s.watchSilence)
	return s
}

// finish closes the session with err as the reason. If farewell is true, the writer first flushes any buffered
// frames.
func (s *session) finish(err error, farewell bool) {
	if s.err != nil {
		return
	}
	s.err = err
	close(s.done)
	if farewell {
		_ = s.peer.SetWriteDeadline(time.Now().Add(farewellTime))
	} else {
		s.unsent = nil
		_ = s.peer.Close()
	}
	for id := range s.inflight {
		s.answer(id, answer{lost: err})
	}
	for _, w := range s.streams {
		w.suspend()
	}
	clear(s.streams)
}

// leave closes the session with err as the reason and lets the client reconnect. If moves is true, the client
// switches to another member.
func (s *session) leave(err error, moves bool) {
	if s.err != nil {
		return
	}
	s.finish(err, false)
	c := s.client
	if c.session == s { // Otherwise the dialer still has it, and looks at s.err.
		c.session = nil
		c.current.Store(nil)
		c.config.Logger.Warn("session ended", "endpoint", s.address, "error", err)
		c.dialer.failed(s.address, err, moves)
		c.connectIfWanted()
	}
}

// hasEnded reports whether the session is over. It needs no lock, and neither does reading err afterwards.
func (s *session) hasEnded() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// bound returns a copy of ctx that is also canceled when the session ends.
func (s *session) bound(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		select {
		case <-s.done:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

func (s *session) lost(format string, arguments ...any) error {
	return failure(ErrNotConnected, codeUnavailable, RetrySafe, s.address, fmt.Sprintf(format, arguments...))
}

// moveOn switches away from a member that is alive but not serving requests, unless that would leave a write with an
// unknown outcome.
func (s *session) moveOn(reason error, now time.Time) {
	if s.client.dialer.hasSeveral() && now.Sub(s.readyAt) >= moveInterval && s.mutations == 0 {
		s.leave(s.lost("%v", reason), true)
	}
}

// renewalFailed switches away from a stalled member even if writes are in flight, because the lease would expire if
// the client waited for them.
func (c *Client) renewalFailed(err error, begun time.Time) {
	e, ok := errors.AsType[*Error](err)
	if !ok || e.Code == codeResourceExhausted || errors.Is(err, context.Canceled) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.session
	if s != nil && c.dialer.hasSeveral() && min(time.Since(begun), time.Since(s.writtenAt)) >= stallTime {
		s.leave(s.lost("a lease renewal failed: %v", err), true)
	}
}

// leaveLearner switches to the next member if the current one is a learner and no writes are in flight.
func (s *session) leaveLearner() {
	if s.learnerRefusal != nil && s.mutations == 0 {
		s.leave(s.lost("%v", s.learnerRefusal), true)
	}
}

// --- sending ---

func (s *session) appendFrame(header frameHeader, body []byte) {
	var head [headerBytes]byte
	s.unsent = zmtp.AppendMessage(s.unsent, header.appendTo(head[:0]), body)
	s.wakeWriter()
}

func (s *session) wakeWriter() { signal(s.wake) }

// write sends the buffered frames in batches.
func (s *session) write() {
	var batch []byte
	isShared := false // several calls were unanswered at the last batch
	for ended := false; !ended; {
		select {
		case <-s.wake:
			if isShared {
				runtime.Gosched() // Other callers that are ready to run get into this batch too.
			}
		case <-s.done:
			ended = true
		}
		s.client.mu.Lock()
		batch, s.unsent = s.unsent, batch[:0]
		isShared = len(s.inflight) > 1
		if len(batch) > unsentBytesMax {
			close(s.drained)
			s.drained = make(chan struct{})
		}
		s.client.mu.Unlock()
		if len(batch) == 0 {
			continue
		}
		if err := s.peer.Write(batch); err != nil {
			s.awaitReader()
			s.client.mu.Lock()
			s.leave(s.lost("%v", err), true)
			s.client.mu.Unlock()
		}
		if cap(batch) > unsentBytesMax {
			batch = nil
		}
	}
	_ = s.peer.Close()
}

// awaitReader gives the reader time to process any frames, such as GOAWAY, that arrived before the connection was
// closed.
func (s *session) awaitReader() {
	select {
	case <-s.done:
	case <-time.After(lastFramesTime):
	}
}

// --- receiving ---

// read processes incoming frames until the connection is closed. It closes the connection if a frame violates the
// protocol.
func (s *session) read() {
	for {
		frame, err := s.peer.Read()
		if err == nil {
			err = s.receive(frame)
		}
		if err != nil {
			s.client.mu.Lock()
			s.leave(s.lost("%v", err), true)
			s.client.mu.Unlock()
			return
		}
	}
}

func (s *session) receive(frame []byte) error {
	header, body, err := parseFrame(frame)
	if err != nil {
		return err
	}
	if header.kind == frameWatch {
		return s.receiveWatch(header.requestID, body)
	}
	s.client.mu.Lock()
	defer s.client.mu.Unlock()
	if s.err != nil {
		return nil
	}
	if s.listing.isAnsweredBy(header) {
		return s.receiveMembers(header.kind, body)
	}
	defer s.leaveLearner()
	switch header.kind {
	case frameRes:
		if call := s.inflight[header.requestID]; call != nil {
			s.served(call)
			s.answer(header.requestID, answer{body: body})
		}
	case frameErr:
		return s.receiveError(header.requestID, body)
	case framePartial:
		s.lastAnswer = time.Now()
		if call := s.inflight[header.requestID]; call != nil && !call.addPart(body, s.client.config.ResponseBytesMax) {
			s.appendFrame(frameHeader{kind: frameCancel, requestID: header.requestID}, nil)
			s.answer(header.requestID, answer{refusal: errResponseTooLarge})
		}
	case framePing:
		if len(s.unsent) > 2*unsentBytesMax {
			return errors.New("it sends, and does not read")
		}
		s.appendFrame(frameHeader{kind: framePong, requestID: header.requestID}, nil)
	case framePong:
		s.pulse.answered(header.requestID)
	case frameRedirect:
		if header.requestID == 0 {
			s.startSearch()
		}
	case frameGoaway:
		return s.receiveGoaway(body)
	}
	return nil // Other types belong to later versions.
}

// served records a successful response, which shows that the member is serving requests.
func (s *session) served(a *call) {
	s.lastAnswer = time.Now()
	if !a.isRepeatable {
		s.writtenAt = s.lastAnswer
	}
	s.unavailable = 0
	s.client.dialer.served()
}

// answer completes an in-flight request with the given result.
func (s *session) answer(id uint64, a answer) {
	call := s.inflight[id]
	if call == nil {
		return
	}
	delete(s.inflight, id)
	if !call.isRepeatable {
		s.mutations--
	}
	if a.lost != nil || a.refusal != nil && a.refusal.retry == RetryUnknown {
		s.abandon(call)
	}
	<-s.slots
	call.answers <- a
}

func (s *session) receiveError(id uint64, body []byte) error {
	refusal, err := fromWire(body)
	if err != nil {
		return err
	}
	switch {
	case errors.Is(refusal, ErrNotSupportedForLearner) && s.client.dialer.hasSeveral():
		// A rejected watch will be reopened in the next session.
		s.learnerRefusal = refusal.like(refusal.Detail, RetrySafe)
		s.answer(id, answer{refusal: s.learnerRefusal})
	case s.inflight[id] != nil:
		isHidden := errors.Is(refusal, ErrKeyHidden)
		s.inflight[id].wasHidden = isHidden
		s.answer(id, answer{refusal: refusal})
		if isHidden { // The member serves, and the others hide the key too.
			s.lastAnswer, s.unavailable = time.Now(), 0
		} else if refusal.Code == codeUnavailable {
			if s.unavailable++; s.unavailable >= unavailableMax {
				s.moveOn(refusal, time.Now())
			}
		}
	case s.streams[id] != nil:
		w := s.streams[id]
		delete(s.streams, id)
		w.suspend()
		w.refused(refusal, s, id)
		if errors.Is(refusal, ErrNoLeader) {
			s.moveOn(refusal, time.Now())
		}
	case id == 0:
		// If the session merely expired, the client can reconnect to the same member.
		s.leave(refusal, !errors.Is(refusal, ErrSessionExpired))
	}
	return nil
}

func (s *session) receiveGoaway(body []byte) error {
	var farewell goAway
	if err := decode(body, &farewell); err != nil {
		return err
	}
	now, d := time.Now(), &s.client.dialer
	wish := time.Duration(min(max(farewell.ReconnectAfterMS, 0), goawayPauseMax.Milliseconds())) * time.Millisecond
	// Add jitter so that clients do not all reconnect to this member, or move to the next one, at the same time.
	d.pauses[s.address] = now.Add(wish + rand.N(goawaySpread))
	d.notUntil = now.Add(rand.N(goawaySpread))
	for id, call := range s.inflight {
		if first := farewell.FirstUnreadID; first > 0 && id >= uint64(first) && !call.isRepeatable {
			s.answer(id, answer{unread: true})
		}
	}
	s.leave(s.lost("it stops: %s", farewell.Reason), true)
	return nil
}

func (s *session) receiveWatch(id uint64, body []byte) error {
	var response WatchResponse
	if err := decode(body, &response); err != nil {
		return err
	}
	s.client.mu.Lock()
	defer s.client.mu.Unlock()
	w := s.streams[id]
	if w == nil || s.err != nil {
		return nil // Closed meanwhile.
	}
	s.client.dialer.served()
	if !w.receive(&response, len(body)) {
		s.leave(s.lost("a watch has a gap before response %d, or got more than it has credit for", response.Sequence), false)
	}
	return nil
}
