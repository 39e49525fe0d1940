package zetcd

import (
	"context"
	"iter"
	"math"
	"time"
)

// A stream is granted more credit once half of its initial credit has been consumed.
const (
	creditMessagesStep = creditMessages / 2
	creditBytesStep    = creditBytes / 2
)

// idleInterval is how often an idle watch requests a progress notification.
const idleInterval = 5 * time.Second

// wholeStream is the watch id used in responses to progress requests.
const wholeStream = -1

// Watch streams the changes to a key or range. It survives member failures without losing or duplicating events.
//
// It is safe to leave a watch unread. The watch buffers at most 4 MiB plus one response, and catches up from history
// when reading resumes.
type Watch struct {
	client  *Client
	request watchCreateRequest
	// news is signaled when a response may be available to read.
	news chan struct{}
	// created is closed when a member first accepts or rejects the watch.
	created chan struct{}

	// The following fields are guarded by Client.mu.

	session   *session // nil = no stream is open
	streamID  uint64
	isCreated bool
	next      int64 // the first revision that may be missing in what was received: a new stream starts there
	queue     []unread
	err       error // ends the watch once everything before it was read
	logins    int
	// progressWanted is the number of outstanding progress requests made by the user.
	progressWanted int

	// State of the currently open stream.
	sequence  int64
	isBusy    bool   // it has brought something since the last keepUp
	fragments unread // the beginning of a revision, which nobody sees before its end
	consumed  credit // read, and not granted yet
	granted   credit // what the member may still send
}

// credit holds a flow-control allowance as a number of responses and their total body size in bytes.
type credit struct{ messages, bytes int64 }

// unread is a response that the user has not read yet.
type unread struct {
	streamID uint64
	cost     credit
	response *WatchResponse
}

// Watch starts watching a key, or a range if an option such as [WithPrefix] is given. It returns once a member has
// created the watch, so every subsequent change will be delivered. Unless [WithRevision] is given, the watch starts
// with the next change.
//
// ctx applies only to creating the watch. The watch then runs until [Watch.Close] is called or the client is closed.
func (c *Client) Watch(ctx context.Context, key string, options ...WatchOption) (*Watch, error) {
	w := &Watch{
		client: c, news: make(chan struct{}, 1), created: make(chan struct{}),
		request: watchCreateRequest{Key: []byte(key), Fragment: true},
	}
	for _, each := range options {
		each.watch(&w.request)
	}
	w.next = max(w.request.StartRevision, 0)
	ctx, cancel := c.limited(ctx)
	defer cancel()
	c.begin(w)
	select {
	case <-w.created:
	case <-ctx.Done():
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case w.isCreated:
		return w, nil
	case w.err != nil:
		return nil, w.err
	}
	w.close()
	if c.session == nil {
		return nil, c.notConnected(ctx.Err())
	}
	return nil, expired(ctx, RetrySafe, "the watch was not created in time")
}

func (c *Client) begin(w *Watch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		w.fail(failure(ErrClosed, codeUnavailable, RetrySafe))
		return
	}
	c.watches[w] = struct{}{}
	w.openIfDue()
	c.connectIfWanted()
}

// Next returns the next response. A response without events confirms that all events up to its revision have been
// delivered.
//
// Once the watch has ended, Next returns an error with the reason. The error is [ErrCompacted] if revisions that the
// watch still needs have been compacted.
func (w *Watch) Next(ctx context.Context) (*WatchResponse, error) { return w.await(ctx, math.MaxInt) }

// await returns the next response, limited to eventsMax events.
func (w *Watch) await(ctx context.Context, eventsMax int) (*WatchResponse, error) {
	for {
		response, err := w.take(eventsMax)
		if response != nil || err != nil {
			return response, err
		}
		select {
		case <-w.news:
		case <-ctx.Done():
			return nil, expired(ctx, RetrySafe, "the watch had no event")
		}
	}
}

// Events returns an iterator over the individual events. When ctx is done or the watch ends, the iterator yields an
// error with the reason and stops.
//
// It is safe to break out of the loop at any point. A later loop, or a call to [Watch.Next], resumes with the
// following event.
func (w *Watch) Events(ctx context.Context) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		for {
			response, err := w.await(ctx, 1)
			if err != nil {
				yield(Event{}, err)
				return
			}
			if len(response.Events) > 0 && !yield(response.Events[0], nil) {
				return
			}
		}
	}
}

// Revision returns the revision up to which all events have been read. A new watch that starts at the following
// revision will not miss any events.
func (w *Watch) Revision() int64 {
	w.client.mu.Lock()
	defer w.client.mu.Unlock()
	for _, each := range w.queue {
		if events := each.response.Events; len(events) > 0 {
			return events[0].KV.ModRevision - 1
		}
	}
	return w.next - 1
}

// RequestProgress requests a progress notification, which is a response without events. No notification is sent
// while the watch is catching up, so you may need to repeat the call.
func (w *Watch) RequestProgress() {
	w.client.mu.Lock()
	defer w.client.mu.Unlock()
	if w.session != nil {
		w.progressWanted++
		w.send(frameWatch, &watchProgressRequest{StreamID: w.streamID})
	}
}

// keepUp requests a progress notification on an idle stream. Without this, a compaction would cause the watch to
// fail at the next reconnect even though it has not missed any events.
func (w *Watch) keepUp() {
	if !w.isBusy && w.sequence > 0 && len(w.queue) == 0 {
		w.send(frameWatch, &watchProgressRequest{StreamID: w.streamID})
	}
	w.isBusy = false
}

// Close cancels the watch.
func (w *Watch) Close() {
	w.client.mu.Lock()
	defer w.client.mu.Unlock()
	w.close()
}

func (w *Watch) close() { w.fail(failure(ErrClosed, codeUnavailable, RetrySafe)) }

// take returns the next response, if any, and grants credit for it. Events in excess of eventsMax remain in the
// queue.
func (w *Watch) take(eventsMax int) (*WatchResponse, error) {
	w.client.mu.Lock()
	defer w.client.mu.Unlock()
	if len(w.queue) == 0 {
		return nil, w.err
	}
	found := w.queue[0]
	if events := found.response.Events; len(events) > eventsMax {
		found.response.Events = events[eventsMax:]
		w.tell()
		return &WatchResponse{Events: events[:eventsMax]}, nil
	}
	w.queue[0] = unread{}
	w.queue = w.queue[1:]
	if len(w.queue) > 0 || w.err != nil {
		w.tell() // Somebody else may read too.
	}
	if found.streamID == w.streamID {
		w.consume(found.cost)
	}
	w.openIfDue()
	return found.response, nil
}

// --- connections ---

// openIfDue opens a stream if none is open and the queue of unread responses has room for more.
func (w *Watch) openIfDue() {
	s := w.client.session
	if w.session != nil || w.err != nil || s == nil || len(w.queue) > creditMessagesStep {
		return
	}
	s.client.lastID++
	w.session, w.streamID = s, s.client.lastID
	w.sequence, w.fragments, w.consumed = 0, unread{}, credit{}
	w.granted = credit{creditMessages, creditBytes}
	s.streams[w.streamID] = w
	request := w.request
	request.StreamID = w.streamID
	if w.isCreated { // Before that, "from now on" still means the moment of creation.
		request.StartRevision = w.next
	}
	w.send(frameWatch, &request)
}

func (w *Watch) send(kind byte, m Message) {
	w.session.appendFrame(frameHeader{kind: kind, requestID: w.streamID}, appendMessage(nil, m))
}

// suspend records that the stream has been lost. A partially received revision is discarded and will be sent again.
func (w *Watch) suspend() {
	w.session, w.streamID, w.fragments = nil, 0, unread{}
}

// fail terminates the watch with err. Responses that are already queued can still be read.
func (w *Watch) fail(err error) {
	if w.err != nil {
		return
	}
	w.err = err
	delete(w.client.watches, w)
	if s := w.session; s != nil {
		delete(s.streams, w.streamID)
		w.send(frameWatch, &watchCloseRequest{StreamID: w.streamID})
		w.suspend()
	}
	if !w.isCreated {
		close(w.created)
	}
	w.tell()
}

// refused handles a rejected watch. If logging in again could resolve the error, it logs in and retries. Otherwise,
// it terminates the watch.
func (w *Watch) refused(refusal *Error, s *session, id uint64) {
	c := w.client
	if w.logins++; !isAboutLogin(refusal) || w.logins > loginsMax || c.config.Username == "" {
		w.fail(refusal)
		return
	}
	c.workers.Go(func() {
		err := s.logIn(c.life, id)
		c.mu.Lock()
		defer c.mu.Unlock()
		if err != nil && !CanRetry(err) {
			w.fail(err)
		}
		w.openIfDue()
	})
}

// --- responses ---

func (w *Watch) tell() { signal(w.news) }

// receive processes a response. It returns false if an earlier response was lost, or if the member sent this one
// without having credit.
func (w *Watch) receive(response *WatchResponse, size int) bool {
	isNew := w.fragments.cost.messages == 0
	hasCredit := w.granted.messages > 0 && w.granted.bytes > 0
	if w.sequence++; response.Sequence != w.sequence || isNew && !hasCredit {
		return false
	}
	cost := credit{1, int64(size)}
	w.granted.messages -= cost.messages
	w.granted.bytes -= cost.bytes
	switch {
	case response.Canceled:
		w.canceled(response)
	case response.Created:
		w.wasCreated(response)
		w.consume(cost)
	default:
		w.deliver(response, cost)
	}
	return true
}

func (w *Watch) wasCreated(response *WatchResponse) {
	w.logins = 0
	if w.isCreated {
		return
	}
	w.isCreated = true
	if w.next == 0 {
		w.next = response.Header.Revision + 1
	}
	close(w.created)
}

func (w *Watch) canceled(response *WatchResponse) {
	switch {
	case response.CompactRevision != 0:
		err := ErrCompacted.like("the watch still needs what was compacted", RetryNever)
		err.CompactRevision = response.CompactRevision
		w.fail(err)
	case response.CancelReason != "":
		refusal := errorOfText(response.CancelReason)
		if s, id := w.session, w.streamID; isAboutLogin(refusal) {
			delete(s.streams, id)
			w.suspend()
			w.refused(refusal, s, id)
			return
		}
		w.fail(refusal)
	default:
		w.fail(ErrWatchCanceled)
	}
}

func (w *Watch) deliver(response *WatchResponse, cost credit) {
	begun := w.fragments
	cost.messages += begun.cost.messages
	cost.bytes += begun.cost.bytes
	if begun.response != nil {
		response.Events = append(begun.response.Events, response.Events...)
	}
	found := unread{w.streamID, cost, response}
	if response.Fragment {
		w.fragments = found
		if cost.bytes > int64(w.client.config.ResponseBytesMax) {
			w.fail(errResponseTooLarge)
		}
		return
	}
	w.fragments = unread{}
	w.next = max(w.next, response.Header.Revision+1)
	if len(response.Events) == 0 && response.WatchID == wholeStream {
		if w.progressWanted == 0 { // The answer to keepUp.
			w.consume(cost)
			return
		}
		w.progressWanted--
	}
	w.isBusy = true
	w.queue = append(w.queue, found)
	w.tell()
}

// consume returns credit to the member, in batches, for the responses that have been read.
func (w *Watch) consume(cost credit) {
	w.consumed.messages += cost.messages
	w.consumed.bytes += cost.bytes
	if w.session == nil || w.consumed.messages < creditMessagesStep && w.consumed.bytes < creditBytesStep {
		return
	}
	w.send(frameCredit, &watchCredit{StreamID: w.streamID, Messages: w.consumed.messages, Bytes: w.consumed.bytes})
	w.granted.messages += w.consumed.messages
	w.granted.bytes += w.consumed.bytes
	w.consumed = credit{}
}

// errorOfText looks up an error in the catalog by its message, ignoring any prefix that a gateway may have added.
func errorOfText(text string) *Error {
	for _, each := range catalogue {
		if text == each.Text || len(text) > len(each.Text) && text[len(text)-len(each.Text)-1:] == " "+each.Text {
			return each.like("", each.retry)
		}
	}
	return ErrWatchCanceled.like(text, RetryNever)
}
