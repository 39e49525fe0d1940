package zetcd

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"
)

const (
	// retryPause is the initial delay before retrying a rejected request. The delay doubles with each attempt.
	retryPause    = 10 * time.Millisecond
	retryPauseMax = 500 * time.Millisecond
	// loginsMax is the maximum number of logins that a single request can trigger.
	loginsMax = 3
)

var errResponseTooLarge = &Error{Code: codeResourceExhausted, Text: "zetcd: the answer is larger than ResponseBytesMax", retry: RetryNever}

// call holds the state of one request across all of its attempts.
type call struct {
	body          []byte
	isRepeatable  bool
	waitsForFence bool
	// answers receives one result for each attempt that was sent.
	answers chan answer

	// The following fields describe the latest attempt and are guarded by Client.mu.
	id        uint64
	sentAt    time.Time
	parts     [][]byte
	partBytes int
	// wasHidden is true if the latest refusal was ErrKeyHidden, which leaves a retry little time.
	wasHidden bool
}

// answer is the result of one attempt. Exactly one field is set.
type answer struct {
	body    []byte // of RES
	refusal *Error // of ERR
	lost    error  // why the session ended
	unread  bool   // GOAWAY says that the member has not read it
}

var calls = sync.Pool{New: func() any { return &call{answers: make(chan answer, 1)} }}

func (a *call) addPart(body []byte, bytesMax int) bool {
	a.parts = append(a.parts, body)
	a.partBytes += len(body)
	return a.partBytes <= bytesMax
}

// call sends a request and retries it until it succeeds or can no longer be retried.
func (c *Client) call(ctx context.Context, request question, response Message) error {
	ctx, cancel := c.limited(ctx)
	defer cancel()
	a := calls.Get().(*call)
	defer func() {
		a.parts, a.wasHidden = nil, false
		calls.Put(a)
	}()
	a.body, a.isRepeatable = appendMessage(a.body[:0], request), request.isRepeatable()
	a.waitsForFence = waitsForFence(request)
	if revoke, ok := request.(*LeaseRevokeRequest); ok {
		c.endLease(revoke.ID)
	}
	_, isMove := request.(*MoveLeaderRequest)
	var last error
	for attempt, logins := 0, 0; ; attempt++ {
		s, err := c.ready(ctx)
		if err != nil {
			return because(err, last)
		}
		if login, ok := request.(*AuthenticateRequest); ok {
			err = s.switchUser(ctx, a, login, response.(*AuthenticateResponse))
		} else {
			err = s.roundTrip(ctx, a, response)
		}
		e, ok := errors.AsType[*Error](err)
		switch {
		case err == nil:
			return nil
		case errors.Is(err, errNotSent):
			if a.waitsForFence {
				if err := c.awaitFences(ctx); err != nil {
					return because(err, last)
				}
			}
			continue
		case !ok || ctx.Err() != nil:
			return because(err, last)
		case isAboutLogin(e):
			if logins++; logins > loginsMax || !c.canFix(e) {
				return err
			}
			if err := s.logIn(ctx, a.id); err != nil && !CanRetry(err) {
				return err
			}
			continue
		case e.retry != RetrySafe || isMove && errors.Is(e, ErrNotLeader):
			return err
		}
		last = err
		// Retry immediately after the first lost session, since the next one may work. Back off after repeated losses.
		isFirstLoss := errors.Is(err, errLost) && attempt < 2
		if !isFirstLoss && !pauseBefore(ctx, backoff(retryPause, retryPauseMax, attempt)) {
			return err
		}
	}
}

// expired returns the error for a request whose context is done or about to expire.
func expired(ctx context.Context, retry Retry, detail string) *Error {
	cause := ctx.Err()
	if cause == nil {
		cause = context.DeadlineExceeded
	}
	return failure(cause, codeDeadlineExceeded, retry, detail)
}

// because annotates err with the error from an earlier attempt, if any.
func because(err, last error) error {
	e, ok := errors.AsType[*Error](err)
	if last == nil || !ok || errors.Is(err, last) {
		return err
	}
	found := *e
	if errors.Is(last, ErrKeyHidden) { // The member refuses just before the deadline, so that is why the time ran out.
		found.cause = errors.Join(found.cause, last)
	}
	found.Detail = strings.TrimPrefix(found.Detail+"; before that: "+last.Error(), "; before that: ")
	return &found
}

// pauseBefore sleeps before a retry, unless that would leave no time for another attempt. It reports whether to
// retry.
func pauseBefore(ctx context.Context, pause time.Duration) bool {
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) <= pause {
		return false
	}
	sleep(ctx, pause)
	return ctx.Err() == nil
}

var (
	// errNotSent indicates that the session closed before the member read the request, or that a fence is pending.
	errNotSent = errors.New("not sent")
	// errLost indicates that the session closed before the response arrived.
	errLost = errors.New("the session ended before the answer")
)

// roundTrip sends a request once and decodes the response.
//
// The retry class of a returned error is adjusted for the request, so a failed read is never reported as ambiguous.
func (s *session) roundTrip(ctx context.Context, a *call, response Message) error {
	if err := s.send(ctx, a); err != nil {
		return err
	}
	var found answer
	select {
	case found = <-a.answers:
	case <-ctx.Done():
		if s.cancel(a, errors.Is(ctx.Err(), context.DeadlineExceeded)) {
			return a.failed(expired(ctx, RetryUnknown, "there was no answer in time"))
		}
		found = <-a.answers
	}
	switch {
	case found.unread:
		return errNotSent
	case found.lost != nil:
		err := ErrTimeoutDueToConnectionLost.like(found.lost.Error(), RetryUnknown)
		err.cause = errors.Join(errLost, found.lost)
		return a.failed(err)
	case found.refusal != nil:
		return a.refused(found.refusal)
	}
	if err := a.decode(found.body, response); err != nil {
		s.client.mu.Lock()
		defer s.client.mu.Unlock()
		s.abandon(a)
		s.leave(s.lost("%v", err), true)
		broken := ErrBadFrame.like(err.Error(), RetryUnknown)
		broken.cause = errLost
		return a.failed(broken)
	}
	return nil
}

// failed adjusts the retry class of err for this request. An idempotent request is safe to retry even if its outcome
// is unknown.
func (a *call) failed(err *Error) error {
	if err.retry == RetryUnknown && a.isRepeatable {
		err.retry = RetrySafe
	}
	return err
}

func (a *call) refused(refusal *Error) error {
	if errors.Is(refusal, ErrUnknownMessage) {
		return ErrNotCapable.like("the version of this member does not know the request", RetryNever)
	}
	return a.failed(refusal.like(refusal.Detail, refusal.retry))
}

// decode decodes a response, reassembling it if it arrived in several parts.
func (a *call) decode(body []byte, response Message) error {
	whole, isRange := response.(*RangeResponse)
	if isRange {
		*whole = RangeResponse{} // An earlier attempt may have left something.
	}
	if err := decode(body, response); err != nil || len(a.parts) == 0 || !isRange {
		return err
	}
	var found []KeyValue
	for _, each := range a.parts {
		var part RangeResponse
		if err := decode(each, &part); err != nil {
			return err
		}
		found = append(found, part.KVs...)
	}
	whole.KVs = append(found, whole.KVs...)
	return nil
}

// send waits until the member can accept another request, then queues the request for the writer.
func (s *session) send(ctx context.Context, a *call) error {
	select {
	case s.slots <- struct{}{}:
	default:
		select {
		case s.slots <- struct{}{}:
		case <-s.done:
			return errNotSent
		case <-ctx.Done():
			return expired(ctx, RetrySafe, "too many requests have no answer yet")
		}
	}
	c := s.client
	c.mu.Lock()
	defer c.mu.Unlock()
	for (len(s.unsent) > unsentBytesMax || s.learnerRefusal != nil) && s.err == nil && ctx.Err() == nil {
		drained := s.drained
		c.mu.Unlock()
		select {
		case <-drained:
		case <-s.done:
		case <-ctx.Done():
		}
		c.mu.Lock()
	}
	now := time.Now()
	deadline, _ := ctx.Deadline()
	remaining := deadline.Sub(now)
	if !a.isRepeatable && s.err == nil && s.isDoubtful(now) {
		s.leave(s.lost("this process has slept"), false)
	}
	var err error
	switch {
	case s.err != nil, a.waitsForFence && c.fences.cleared != nil:
		err = errNotSent
	case remaining <= 0 || ctx.Err() != nil:
		err = expired(ctx, RetrySafe, "it was not sent in time")
	case int64(len(a.body)) > s.limits.RequestBytesMax:
		err = ErrRequestTooLarge.like("", RetryNever)
	}
	if err != nil {
		<-s.slots
		return err
	}
	s.client.lastID++
	a.id, a.sentAt, a.parts, a.partBytes = s.client.lastID, now, nil, 0
	s.inflight[a.id] = a
	if !a.isRepeatable {
		s.mutations++
	}
	s.appendFrame(frameHeader{frameReq, a.id, deadlineMS(remaining)}, a.body)
	return nil
}

// deadlineMS converts a request's remaining time for its header. It rounds up, because 0 would mean no deadline.
func deadlineMS(remaining time.Duration) uint32 {
	return uint32(min((remaining+time.Millisecond-1)/time.Millisecond, maxDeadlineMS))
}

// cancel abandons a request whose context is done. It returns false if the response has already arrived.
func (s *session) cancel(a *call, isOverdue bool) bool {
	s.client.mu.Lock()
	defer s.client.mu.Unlock()
	if s.inflight[a.id] != a {
		return false
	}
	delete(s.inflight, a.id)
	if !a.isRepeatable {
		s.mutations--
	}
	<-s.slots
	s.appendFrame(frameHeader{kind: frameCancel, requestID: a.id}, nil)
	s.abandon(a)
	s.leaveLearner()
	if isOverdue && !a.wasHidden && s.lastAnswer.Before(a.sentAt) {
		s.moveOn(errors.New("no answer in time"), time.Now())
	}
	return true
}

// onlyReads reports whether the transaction is read-only.
func (m *TxnRequest) onlyReads() bool {
	for _, branch := range [][]Operation{m.Success, m.Failure} {
		for _, each := range branch {
			if _, ok := each.(*RangeRequest); !ok {
				return false
			}
		}
	}
	return true
}

// --- logging in ---

// isAboutLogin reports whether a request was rejected because the client is not logged in or its token is stale.
func isAboutLogin(err error) bool {
	return errors.Is(err, ErrInvalidAuthToken) || errors.Is(err, ErrAuthOldRevision) || errors.Is(err, ErrUserEmpty)
}

// canFix reports whether this client can resolve err by logging in.
func (c *Client) canFix(err error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	// If the client has a token, ErrUserEmpty refers to a user name in the request, so logging in would not help.
	return c.config.Username != "" && (c.token == "" || !errors.Is(err, ErrUserEmpty))
}

// beginLogin waits until no other login is running, because the one that completes last decides the session's user.
func (s *session) beginLogin(ctx context.Context) error {
	select {
	case s.loggingIn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return expired(ctx, RetrySafe, "waiting for a log-in")
	}
}

func (s *session) endLogin() { <-s.loggingIn }

// switchUser sends the application's own login, and saves its credentials for later sessions and token refreshes.
func (s *session) switchUser(ctx context.Context, a *call, login *AuthenticateRequest, response *AuthenticateResponse) error {
	if err := s.beginLogin(ctx); err != nil {
		return err
	}
	defer s.endLogin()
	if err := s.roundTrip(ctx, a, response); err != nil {
		return err
	}
	c := s.client
	c.mu.Lock()
	defer c.mu.Unlock()
	c.config.Username, c.config.Password, c.token = login.Name, login.Password, response.Token
	s.loginID = c.lastID + 1 // Any request so far may have been checked against the former token.
	return nil
}

// logIn authenticates the session, unless it has already logged in since the request with the given ID was sent.
func (s *session) logIn(ctx context.Context, after uint64) error {
	if err := s.beginLogin(ctx); err != nil {
		return err
	}
	defer s.endLogin()
	c := s.client
	c.mu.Lock()
	isDone := s.loginID > after
	request := &AuthenticateRequest{Name: c.config.Username, Password: c.config.Password}
	c.mu.Unlock()
	if isDone {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.config.Timeout)
	defer cancel()
	a := &call{answers: make(chan answer, 1), body: appendMessage(nil, request), isRepeatable: true}
	var response AuthenticateResponse
	err := s.roundTrip(ctx, a, &response)
	// If authentication is disabled or unsupported, no login is required.
	if errors.Is(err, ErrAuthNotEnabled) || errors.Is(err, ErrNotCapable) || errors.Is(err, ErrNotImplementedYet) {
		err = nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.token = response.Token
	if err == nil {
		s.loginID = a.id
	}
	return err
}
