//! The client's side of the protocol: frames and time in, frames and answers out. It knows no socket and no clock.
//!
//! Whoever drives it calls `submit`, `receive`, `lost` and `handle_timer`, and then does what it shows:
//! `connection` is the member that a socket must be connected to, and `outbox` is what to send there.
//!
//! ```text
//! IDLE ──call──> CONNECTING ──WELCOME──> READY <──token──> LOGGING IN
//!   ^                │ ^                   │
//!   │         failed │ │ pause over        │ silence, GOAWAY, connection lost, gap, refused session
//!   │                v │                   │
//!   └─nothing wanted─ PAUSED <─────────────┘   (no pause if another member is still untried)
//! ```
//!
//! - A request is sent only after WELCOME: a connection that never came up has carried nothing.
//! - A request that may not be repeated is sent once, unless the member said that nothing was done.
//! - `wake_at` is never later than the first moment at which `handle_timer` has something to do.

mod calls;
mod fence;
mod login;
mod stream;
mod timers;
mod watches;

#[cfg(test)]
mod tests;

pub(crate) use calls::Exchange;
pub(crate) use fence::Guarantee;
pub(crate) use stream::{Credit, Delivery, Stream};

use crate::codec::BadBody;
use crate::error::{Error, ErrorKind, Retry};
use crate::frame::{Frame, kind, pack};
use crate::messages::{ClientHello, ErrorBody, GoAway, Reason, Welcome};
use crate::options::{Options, jitter};
use crate::request::encode;
use crate::zmtp::Broken;
use fence::Fence;
use login::Login;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Pause after every member has failed once. It doubles with each round.
const RECONNECT_PAUSE: Duration = Duration::from_millis(50);
const RECONNECT_PAUSE_MAX: Duration = Duration::from_secs(1);
/// Refusals in a row, with nothing answered between them, after which another member is tried.
const UNAVAILABLE_MAX: u32 = 3;
const GRPC_UNAVAILABLE: i64 = 14;
/// How long a connection is kept at least before it is given up for such refusals.
const STAY_MIN: Duration = Duration::from_secs(1);
/// Clients of a member that stops come to the others within this time.
const GOAWAY_SPREAD: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Idle,
    Connecting,
    /// Connected; requests wait for a token.
    LoggingIn,
    Ready,
    Paused,
}

/// The connection that should exist. Another number means another socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Connection {
    pub number: u64,
    /// Position among the endpoints of the options.
    pub endpoint: usize,
}

pub(crate) struct Session {
    options: Options,
    state: State,
    pub connection: Option<Connection>,
    /// Frames to send on the connection, in order.
    pub outbox: Vec<Vec<u8>>,
    welcome: Welcome,
    login: Login,
    fence: Fence,
    /// Whether any member has ever accepted this client.
    was_welcomed: bool,
    /// Why the last connection failed or ended.
    last_error: Option<Error>,
    connections: u64,
    endpoint: usize,
    /// Connections that ended since something was answered.
    failures: usize,
    /// By endpoint: when a member that has gone may be asked again.
    away_until: Vec<Instant>,
    /// Members that will never have this client, and why.
    refusals: HashMap<usize, Error>,
    /// Of the last request or stream.
    last_id: u64,
    inflight: BTreeMap<u64, Exchange>,
    /// Calls without a session, or beyond what the member allows at once; oldest first.
    waiting: VecDeque<Exchange>,
    /// Calls that wait for the pending fence; oldest first.
    held: VecDeque<Exchange>,
    /// Calls that were refused, by the time at which they are sent again.
    retries: BTreeMap<(Instant, u64), Exchange>,
    retries_count: u64,
    watches: BTreeMap<u64, Stream>,
    /// Open streams of the connection: id to watch.
    streams: HashMap<u64, u64>,
    ready_at: Instant,
    last_received: Instant,
    last_answer: Instant,
    last_turn: Instant,
    unavailable: u32,
    /// The refusal of a learner, which gets no further request and is left once it has answered every write.
    learner_refusal: Option<Error>,
    /// When the state's own timer is due.
    timer_at: Option<Instant>,
    /// No later than any call's deadline.
    deadline_at: Option<Instant>,
    /// When idle watches ask for progress next.
    progress_at: Option<Instant>,
}

impl Session {
    pub fn new(options: Options, now: Instant) -> Self {
        Self {
            login: Login::new(&options),
            away_until: vec![now; options.endpoints.len()],
            options,
            state: State::Idle,
            connection: None,
            outbox: Vec::new(),
            welcome: Welcome::default(),
            fence: Fence::default(),
            was_welcomed: false,
            last_error: None,
            connections: 0,
            endpoint: 0,
            failures: 0,
            refusals: HashMap::new(),
            last_id: 0,
            inflight: BTreeMap::new(),
            waiting: VecDeque::new(),
            held: VecDeque::new(),
            retries: BTreeMap::new(),
            retries_count: 0,
            watches: BTreeMap::new(),
            streams: HashMap::new(),
            ready_at: now,
            last_received: now,
            last_answer: now,
            last_turn: now,
            unavailable: 0,
            learner_refusal: None,
            timer_at: None,
            deadline_at: None,
            progress_at: None,
        }
    }

    pub fn guarantee(&self) -> Arc<Guarantee> {
        Arc::clone(&self.fence.guarantee)
    }

    // --- frames of the member ---------------------------------------------------------------------

    /// Takes a frame of the current connection. What breaks the protocol ends the connection.
    pub fn receive(&mut self, frame: &[u8], now: Instant) {
        if self.connection.is_none() {
            return;
        }
        self.last_received = now;
        self.last_turn = now;
        if let Err(error) = self.dispatch(frame, now) {
            self.end_connection(error.into(), now, Duration::ZERO, true);
        }
        self.tend_fence(now);
    }

    fn dispatch(&mut self, frame: &[u8], now: Instant) -> Result<(), BadBody> {
        let frame = Frame::unpack(frame)?;
        match frame.kind {
            kind::WELCOME if self.state == State::Connecting => self.welcomed(frame.expect()?, now),
            kind::RES => self.answered(&frame, now)?,
            kind::PARTIAL => self.answered_in_part(&frame, now)?,
            kind::ERR => self.refused(frame.id, frame.expect()?, now),
            kind::WATCH => self.watched(&frame, now)?,
            kind::PING => self.outbox.push(pack(kind::PONG, frame.id, &[])),
            kind::GOAWAY => self.sent_away(frame.expect()?, now),
            // A frame of a later version says nothing to this one.
            _ => {}
        }
        Ok(())
    }

    fn welcomed(&mut self, welcome: Welcome, now: Instant) {
        if self.options.cluster_id.is_some_and(|id| id != welcome.cluster_id) {
            let detail = format!("{} is of the cluster {}", self.member(), welcome.cluster_id);
            let error = Error::refused(Reason::ClusterIDMismatch).with_detail(detail);
            return self.session_refused(error, now);
        }
        log::info!("session opened: endpoint={}", self.member());
        let is_offered = welcome.features.iter().any(|each| each == fence::FEATURE);
        self.fence.set_available(is_offered && !welcome.fence_secret.is_empty());
        self.welcome = welcome;
        self.was_welcomed = true;
        self.ready_at = now;
        self.last_answer = now;
        self.unavailable = 0;
        self.refusals.clear();
        if self.login.is_needed() {
            self.log_in(now);
        } else {
            self.serve(now);
        }
    }

    /// Sends what has waited for the session.
    fn serve(&mut self, now: Instant) {
        self.state = State::Ready;
        self.timer_at = Some(now + self.ping_interval());
        self.open_streams();
        self.send_waiting(now);
    }

    fn refused(&mut self, id: u64, body: ErrorBody, now: Instant) {
        let error = Error::from(body);
        let has_others = self.options.endpoints.len() > 1;
        if has_others && error.reason() == Some(Reason::NotSupportedForLearner) {
            self.leave_learner(id, error, now);
        } else if let Some(call) = self.inflight.remove(&id) {
            self.call_refused(id, call, error, now);
            self.send_waiting(now);
        } else if let Some(watch) = self.streams.remove(&id) {
            self.stream_refused(watch, id, error, now);
        } else if self.state == State::LoggingIn && id == self.login.request_id {
            self.login_refused(error, now);
        } else if id == 0 {
            self.session_refused(error, now);
        }
    }

    /// The member has no session for this client, or wants none.
    fn session_refused(&mut self, error: Error, now: Instant) {
        if let (State::Connecting, Retry::Never, Some(connection)) =
            (self.state, error.retry(), self.connection)
        {
            self.refusals.insert(connection.endpoint, error.clone());
        }
        if self.login.mends(&error, 0) {
            self.login.forget_token();
        }
        // A session that only fell asleep may go on where it was.
        let moves = error.reason() != Some(Reason::SessionExpired);
        self.end_connection(error.clone(), now, Duration::ZERO, moves);
        if self.refusals.len() >= self.options.endpoints.len() {
            self.fence.forget_call();
            self.fail_everything(&error);
        }
    }

    /// No member will ever take this client: says so at once instead of at each deadline.
    fn fail_everything(&mut self, error: &Error) {
        self.refusals.clear();
        let retries = std::mem::take(&mut self.retries).into_values();
        for call in self.held.drain(..).chain(self.waiting.drain(..)).chain(retries) {
            call.fail(error.clone());
        }
        for (_, watch) in std::mem::take(&mut self.watches) {
            watch.fail(error.clone());
        }
    }

    fn sent_away(&mut self, goaway: GoAway, now: Instant) {
        let asked = u64::try_from(goaway.reconnect_after_ms).unwrap_or(0);
        let asked = Duration::from_millis(asked.min(10_000)).mul_f64(1.0 + jitter());
        if let Some(connection) = self.connection {
            self.away_until[connection.endpoint] = now + asked;
        }
        // All clients of a member that stops would come to the next one at the same moment.
        let has_others = self.options.endpoints.len() > 1;
        let pause = if has_others { GOAWAY_SPREAD.mul_f64(jitter()) } else { asked };
        let error = Error::disconnected(format!("the member has gone: {}", goaway.reason));
        self.take_back(goaway.first_unread_id, &error);
        self.end_connection(error, now, pause, true);
    }

    // --- connections ------------------------------------------------------------------------------

    fn connect(&mut self, now: Instant) {
        self.connections += 1;
        let count = self.options.endpoints.len();
        let mut turn = (0..count).map(|step| (self.endpoint + step) % count);
        let next = turn.find(|&endpoint| self.away_until[endpoint] <= now);
        self.endpoint = next.unwrap_or(self.endpoint % count);
        self.connection = Some(Connection { number: self.connections, endpoint: self.endpoint });
        self.state = State::Connecting;
        let client = format!("{}/{}", self.options.name, env!("CARGO_PKG_VERSION"));
        let token = self.login.token().to_owned();
        let mut hello = ClientHello { client, token, ..Default::default() };
        hello.features.push(fence::FEATURE.to_owned());
        self.outbox = vec![pack(kind::HELLO, 0, &encode(hello))];
        self.last_received = now;
        self.timer_at = Some(now + self.options.connect_timeout);
    }

    /// The socket of connection `number` has come to an end.
    pub fn lost(&mut self, number: u64, reason: &Broken, now: Instant) {
        if self.connection.is_none_or(|connection| connection.number != number) {
            return;
        }
        let error = Error::disconnected(format!("{}: {}", self.member(), reason.text));
        let error = error.with_connect_failure(reason.cause);
        // Options that have worked once may work again, for example after a change of keys.
        if reason.cause.is_some() && !self.was_welcomed {
            self.session_refused(error.with_retry(Retry::Never), now);
        } else {
            self.end_connection(error, now, Duration::ZERO, true);
        }
        self.tend_fence(now);
    }

    /// Gives the connection up, and goes on with the next member if anything is wanted.
    fn end_connection(&mut self, error: Error, now: Instant, pause: Duration, moves: bool) {
        let event =
            if self.state == State::Connecting { "connection failed" } else { "session ended" };
        log::warn!("{event}: endpoint={} error={:?}", self.member(), error.to_string());
        self.connection = None;
        self.outbox.clear();
        self.streams.clear();
        self.learner_refusal = None;
        self.failures += 1;
        if moves {
            self.endpoint += 1;
        }
        for watch in self.watches.values_mut() {
            watch.suspend();
        }
        for (id, call) in std::mem::take(&mut self.inflight).into_iter().rev() {
            self.abandon(id, &call);
            if let Some(call) = call.survive(&error) {
                self.waiting.push_front(call);
            }
        }
        self.last_error = Some(error);
        let has_calls = !self.waiting.is_empty() || !self.retries.is_empty();
        if !has_calls && self.watches.is_empty() && !self.fence.is_pending() {
            self.state = State::Idle;
            self.timer_at = None;
            return;
        }
        let rounds = self.failures / self.options.endpoints.len();
        let pause = match rounds.checked_sub(1) {
            Some(doubled) => {
                pause.max(growing_pause(RECONNECT_PAUSE, RECONNECT_PAUSE_MAX, doubled))
            }
            None => pause,
        };
        if pause.is_zero() {
            self.connect(now);
        } else {
            self.state = State::Paused;
            self.timer_at = Some(now + pause);
        }
    }

    /// Tries another member if this one does not serve, unless that would leave outcomes unknown.
    fn move_on(&mut self, error: &Error, now: Instant) {
        let may_leave = self.state == State::Ready
            && self.options.endpoints.len() > 1
            && now >= self.ready_at + STAY_MIN
            && self.inflight.values().all(|call| call.is_repeatable);
        if may_leave {
            let error = Error::disconnected(format!("{}: {error}", self.member()));
            self.end_connection(error, now, Duration::ZERO, true);
        }
    }

    /// Goes on with another member because the user wants to, unless a change waits for its answer.
    pub fn change_member(&mut self, now: Instant) {
        let is_free = self.inflight.values().all(|call| call.is_repeatable);
        if self.state == State::Ready && is_free {
            self.failures = 0;
            let error = Error::disconnected("the client goes on with another member");
            self.end_connection(error, now, Duration::ZERO, true);
        }
    }

    fn member(&self) -> &str {
        let connection = self.connection.as_ref();
        connection.map_or("no member", |connection| &self.options.endpoints[connection.endpoint])
    }

    /// Ends everything; `outbox` has what is still to be sent.
    pub fn close(&mut self) {
        self.fail_everything(&Error::closed());
        for call in std::mem::take(&mut self.inflight).into_values() {
            call.end_unanswered(&Error::closed());
        }
        if matches!(self.state, State::Ready | State::LoggingIn) {
            self.outbox.push(pack(kind::GOAWAY, 0, &[]));
        } else {
            self.connection = None;
        }
        self.state = State::Idle;
        self.timer_at = None;
        self.deadline_at = None;
        self.progress_at = None;
    }

    /// What keeps requests from being sent now.
    fn obstacle(&self) -> Option<Error> {
        if self.state == State::Ready {
            let unfenced = || Error::timed_out().with_detail("an earlier write is not fenced yet");
            return self.fence.is_pending().then(unfenced);
        }
        let unknown = || Error::disconnected(format!("{}: no answer yet", self.member()));
        let error = self.last_error.clone().unwrap_or_else(unknown);
        Some(match error.kind() {
            ErrorKind::Disconnected => error,
            _ => Error::disconnected(error.to_string()),
        })
    }
}

/// A pause that doubles with each attempt, half of it random.
fn growing_pause(first: Duration, longest: Duration, attempts: usize) -> Duration {
    let doubled = first.saturating_mul(1 << attempts.min(16));
    doubled.min(longest).mul_f64(0.5 + 0.5 * jitter())
}

fn earliest(one: Option<Instant>, other: Instant) -> Option<Instant> {
    Some(one.map_or(other, |one| one.min(other)))
}
