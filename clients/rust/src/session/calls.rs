//! Sends, retries, fails and cancels calls. Every call is completed exactly once.

use super::fence::must_wait;
use super::login::is_stale;
use super::{GRPC_UNAVAILABLE, Session, State, UNAVAILABLE_MAX, earliest, growing_pause};
use crate::codec::BadBody;
use crate::error::{Error, ErrorKind, Result, Retry};
use crate::frame::{Frame, kind, pack};
use crate::messages::{AuthenticateRequest, KeyValue, Message, RangeResponse, Reason};
use crate::request::encode;
use std::collections::VecDeque;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::time::Instant;

/// Initial delay before retrying a rejected request. The delay doubles with each attempt.
const RETRY_PAUSE: Duration = Duration::from_millis(10);
const RETRY_PAUSE_MAX: Duration = Duration::from_millis(500);

/// The state of one request, from submission to completion.
pub(crate) struct Exchange {
    pub body: Vec<u8>,
    /// The overall deadline, covering all attempts.
    pub deadline: Instant,
    /// Whether the request is idempotent.
    pub is_repeatable: bool,
    /// Whether a rejected request is retried until a member can serve it.
    pub is_retried: bool,
    pub waits_for_fence: bool,
    pub is_renewal: bool,
    /// Set when the session receives the call.
    pub submitted_at: Instant,
    /// A copy of the request, retained only for logins.
    pub login: Option<Box<AuthenticateRequest>>,
    pub is_answered_by: fn(&Message) -> bool,
    pub answer: oneshot::Sender<Result<Message>>,
    /// The permit that counts this call toward the client's limit on pending calls.
    pub _place: Option<OwnedSemaphorePermit>,
    /// The time at which the request was sent on the current connection. If set, the member may have received it.
    pub sent_at: Option<Instant>,
    pub attempts: usize,
    pub logins: u32,
    pub parts: Vec<KeyValue>,
    /// The error from the most recent failed attempt.
    pub last_error: Option<Error>,
}

impl Exchange {
    pub fn new(
        request: Message,
        deadline: Instant,
        is_repeatable: bool,
        answer: oneshot::Sender<Result<Message>>,
    ) -> Self {
        Self {
            // Do not retry a MoveLeader request, because the caller needs to know if this member is not the leader.
            is_retried: !matches!(request, Message::MoveLeaderRequest(_)),
            waits_for_fence: must_wait(&request),
            is_renewal: matches!(request, Message::LeaseKeepAliveRequest(_)),
            submitted_at: deadline,
            login: match &request {
                Message::AuthenticateRequest(login) => Some(Box::new(login.clone())),
                _ => None,
            },
            is_answered_by: request.answer_test(),
            body: encode(request),
            deadline,
            is_repeatable,
            answer,
            _place: None,
            sent_at: None,
            attempts: 0,
            logins: 0,
            parts: Vec::new(),
            last_error: None,
        }
    }

    fn is_abandoned(&self) -> bool {
        self.answer.is_closed()
    }

    /// Fails the call. The request had no effect unless `error` indicates that it may have been applied.
    pub fn fail(self, error: Error) {
        let is_harmless = self.is_repeatable && error.may_have_happened();
        let error = if is_harmless { error.with_retry(Retry::Safe) } else { error };
        let _ = self.answer.send(Err(error));
    }

    /// Fails a call that got no response. If the request was a write, its outcome is unknown.
    pub fn end_unanswered(self, error: &Error) {
        self.fail(error.clone().with_retry(Retry::Ambiguous));
    }

    /// Handles a lost connection. Returns the call if it can be resent on a new connection, and fails it otherwise.
    pub fn survive(mut self, error: &Error) -> Option<Self> {
        if !self.is_repeatable {
            let error = Error::disconnected(error.to_string());
            self.end_unanswered(&error);
            return None;
        }
        self.wait(error.clone());
        Some(self)
    }

    fn wait(&mut self, error: Error) {
        self.sent_at = None;
        self.parts.clear();
        self.last_error = Some(error);
    }

    fn expire(self, obstacle: Option<Error>) {
        if self.sent_at.is_some() && !self.is_repeatable {
            return self.end_unanswered(&Error::timed_out());
        }
        let known = self.last_error.clone();
        let obstacle = if self.sent_at.is_none() { obstacle } else { None };
        // If the call was waiting for a connection, report why the latest connection attempt failed.
        let cause = obstacle.clone().filter(|error| error.connect_failure().is_some());
        self.fail(cause.or(known).or(obstacle).unwrap_or_else(Error::timed_out));
    }
}

impl Session {
    /// Sends a call immediately, or queues it until a session has capacity for it.
    pub fn submit(&mut self, mut call: Exchange, now: Instant) {
        call.submitted_at = call.submitted_at.min(now);
        self.deadline_at = earliest(self.deadline_at, call.deadline);
        self.waiting.push_back(call);
        self.proceed(now);
    }

    /// Sends the waiting calls, or starts connecting if the session is idle.
    pub(super) fn proceed(&mut self, now: Instant) {
        self.send_waiting(now);
        if self.state == State::Idle {
            self.connect(now);
        }
    }

    pub(super) fn send_waiting(&mut self, now: Instant) {
        if let Some(error) = &self.learner_refusal {
            if self.inflight.values().all(|call| call.is_repeatable) {
                self.end_connection(error.clone(), now, Duration::ZERO, true);
            }
            return;
        }
        self.ask_for_list_if_due(now);
        while self.state == State::Ready && self.has_room() {
            match self.waiting.pop_front() {
                Some(call) if call.is_abandoned() => {}
                // The login that completes last decides the session's user.
                Some(call) if call.login.is_some() && self.listing.is_logging_in() => {
                    return self.waiting.push_front(call);
                }
                Some(call) if call.waits_for_fence && self.fence.is_pending() => {
                    self.held.push_back(call)
                }
                Some(call) => self.send(call, now),
                None => return,
            }
        }
    }

    pub(super) fn has_room(&self) -> bool {
        self.inflight.len()
            < usize::try_from(self.welcome.requests_inflight_max).unwrap_or(1).max(1)
    }

    fn send(&mut self, mut call: Exchange, now: Instant) {
        let limit = self.welcome.request_bytes_max;
        if i64::try_from(call.body.len()).map_or(true, |size| size > limit) {
            let detail = format!("{} bytes, at most {limit} are allowed", call.body.len());
            return call.fail(Error::refused(Reason::RequestTooLarge).with_detail(detail));
        }
        self.last_id += 1;
        // Round up, because 0 would mean no deadline.
        let left = call.deadline.saturating_duration_since(now).as_millis() + 1;
        let deadline_ms = u32::try_from(left).unwrap_or(u32::MAX);
        let frame = Frame { kind: kind::REQ, id: self.last_id, deadline_ms, body: &call.body };
        self.outbox.push(frame.pack());
        call.sent_at = Some(now);
        self.inflight.insert(self.last_id, call);
    }

    /// Sends a request that is not a call, and returns its id.
    pub(super) fn send_own(&mut self, request: Message) -> u64 {
        self.last_id += 1;
        let deadline_ms = u32::try_from(self.options.timeout.as_millis() + 1).unwrap_or(u32::MAX);
        let frame =
            Frame { kind: kind::REQ, id: self.last_id, deadline_ms, body: &encode(request) };
        self.outbox.push(frame.pack());
        self.last_id
    }

    pub(super) fn answered(&mut self, frame: &Frame<'_>, now: Instant) -> Result<(), BadBody> {
        if self.state == State::LoggingIn && frame.id == self.login.request_id {
            self.logged_in(frame.expect()?, now);
            return Ok(());
        }
        // Keep the call in flight while decoding, so that a malformed response is handled like a lost one.
        if !self.inflight.contains_key(&frame.id) {
            return Ok(());
        }
        let mut message = frame.message()?;
        let Some(call) = self.inflight.remove(&frame.id) else {
            return Ok(());
        };
        if !(call.is_answered_by)(&message) {
            self.abandon(frame.id, &call);
            call.fail(Error::bad_answer(false));
            self.send_waiting(now);
            return Ok(());
        }
        if let (Message::RangeResponse(response), false) = (&mut message, call.parts.is_empty()) {
            response.kvs.splice(..0, call.parts);
        }
        if let (Message::AuthenticateResponse(response), Some(login)) = (&message, call.login) {
            self.login.adopt(*login, response.token.clone());
        }
        if !call.is_repeatable {
            self.written_at = now;
        }
        let _ = call.answer.send(Ok(message));
        self.last_answer = now;
        self.route.works();
        self.unavailable = 0;
        self.send_waiting(now);
        Ok(())
    }

    pub(super) fn answered_in_part(
        &mut self,
        frame: &Frame<'_>,
        now: Instant,
    ) -> Result<(), BadBody> {
        self.last_answer = now;
        if let Some(call) = self.inflight.get_mut(&frame.id) {
            call.parts.extend(frame.expect::<RangeResponse>()?.kvs);
        }
        Ok(())
    }

    /// Schedules a retry for a rejected call if that is safe and the deadline allows it. Otherwise, fails the call.
    pub(super) fn call_refused(&mut self, id: u64, mut call: Exchange, error: Error, now: Instant) {
        if self.login.mends(&error, call.logins) {
            call.wait(error);
            call.logins += 1;
            self.waiting.push_front(call);
            return self.log_in_after(id, now);
        }
        if error.may_have_happened() {
            self.abandon(id, &call);
        }
        let may_repeat = match error.retry() {
            Retry::Safe => !error.reason().is_some_and(is_stale),
            Retry::Ambiguous => call.is_repeatable,
            Retry::Never => false,
        };
        let pause = growing_pause(RETRY_PAUSE, RETRY_PAUSE_MAX, call.attempts);
        if call.is_retried && may_repeat && now + pause < call.deadline {
            call.wait(error.clone());
            call.attempts += 1;
            self.retries_count += 1;
            self.retries.insert((now + pause, self.retries_count), call);
        } else if error.reason() == Some(Reason::UnknownMessage) {
            let detail = "the version of the member that was asked does not know this request";
            call.fail(Error::refused(Reason::NotCapable).with_detail(detail));
        } else {
            if self.endangers_lease(&call, now) {
                self.rescue_lease(now);
            }
            call.fail(error.clone());
        }
        if is_hidden(&error) {
            (self.last_answer, self.unavailable) = (now, 0);
        } else if error.grpc_code() == GRPC_UNAVAILABLE {
            self.unavailable += 1;
            if self.unavailable >= UNAVAILABLE_MAX {
                self.move_on(&error, now);
            }
        }
    }

    /// Fails over from a learner to the next member. A rejected watch or login is restarted in the new session.
    pub(super) fn leave_learner(&mut self, id: u64, error: Error, now: Instant) {
        if let Some(mut call) = self.inflight.remove(&id) {
            call.wait(error.clone());
            self.waiting.push_back(call);
        }
        self.learner_refusal = Some(error);
        self.send_waiting(now);
    }

    /// Requeues the requests that the member did not read, to be sent in the next session. `first_unread_id` is 0 if
    /// the member did not report it.
    pub(super) fn take_back(&mut self, first_unread_id: i64, error: &Error) {
        let Ok(first @ 1..) = u64::try_from(first_unread_id) else {
            return;
        };
        for mut call in self.inflight.split_off(&first).into_values().rev() {
            call.wait(error.clone());
            self.waiting.push_front(call);
        }
    }

    /// Discards calls whose callers are no longer waiting for a result.
    pub fn reap(&mut self, now: Instant) {
        self.waiting.retain(|call| !call.is_abandoned());
        self.held.retain(|call| !call.is_abandoned());
        self.retries.retain(|_, call| !call.is_abandoned());
        self.cancel(Exchange::is_abandoned);
        self.send_waiting(now);
        self.tend_fence(now);
    }

    /// Cancels and returns the in-flight calls that match the predicate.
    fn cancel(&mut self, is_chosen: impl Fn(&Exchange) -> bool) -> Vec<Exchange> {
        let chosen = self.inflight.iter().filter(|(_, call)| is_chosen(call));
        let ids: Vec<_> = chosen.map(|(id, _)| *id).collect();
        let mut calls = Vec::new();
        for id in ids {
            if let Some(call) = self.inflight.remove(&id) {
                self.outbox.push(pack(kind::CANCEL, id, &[]));
                self.abandon(id, &call);
                calls.push(call);
            }
        }
        calls
    }

    /// Fails every call whose deadline has passed.
    pub(super) fn expire(&mut self, now: Instant) {
        self.deadline_at = None;
        let obstacle = self.obstacle();
        let mut calls = self.inflight.values().chain(&self.waiting).chain(self.retries.values());
        let is_urgent = calls.any(|call| call.deadline <= now && self.endangers_lease(call, now));
        let mut needs_move = false;
        for call in self.cancel(|call| call.deadline <= now) {
            needs_move |= call.sent_at.is_some_and(|sent_at| self.last_answer < sent_at)
                && !call.last_error.as_ref().is_some_and(is_hidden);
            call.expire(None);
        }
        for queue in [&mut self.held, &mut self.waiting] {
            let late: VecDeque<_>;
            (late, *queue) = queue.drain(..).partition(|call| call.deadline <= now);
            late.into_iter().for_each(|call| call.expire(obstacle.clone()));
        }
        for (at, call) in std::mem::take(&mut self.retries) {
            if call.deadline > now {
                self.retries.insert(at, call);
            } else {
                call.expire(obstacle.clone());
            }
        }
        self.expire_watches(obstacle, now);
        let unsent = self.held.iter().chain(&self.waiting).chain(self.retries.values());
        let calls = self.inflight.values().chain(unsent);
        let watches = self.watches.values().filter_map(|watch| watch.created_by());
        self.deadline_at = calls.map(|call| call.deadline).chain(watches).min();
        if is_urgent {
            self.rescue_lease(now);
        } else if needs_move {
            self.move_on(
                &Error::new(ErrorKind::TimedOut, Retry::Safe, "no answer to a request"),
                now,
            );
        }
        self.send_waiting(now);
    }
}

/// Every member hides the same keys, so neither this error nor a timeout of its retry is a reason to fail over.
fn is_hidden(error: &Error) -> bool {
    error.reason() == Some(Reason::KeyHidden)
}
