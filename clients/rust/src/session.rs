//! The client-side protocol state machine. It takes frames and timestamps as input, and produces frames and
//! responses. It never accesses a socket or a clock.
//!
//! The driver calls `submit`, `receive`, `lost` and `handle_timer`, and then acts on the resulting state.
//! `connection` identifies the member to connect to, and `outbox` contains the frames to send to that member.
//!
//! ```text
//! IDLE ──call──> CONNECTING ──WELCOME──> READY <──token──> LOGGING IN
//!   ^                │ ^                   │
//!   │         failed │ │ pause over        │ silence, GOAWAY, connection lost, gap, refused session
//!   │                v │                   │
//!   └─nothing wanted─ PAUSED <─────────────┘   (no pause if another member is still untried)
//! ```
//!
//! - Requests are sent only after WELCOME, so none can have been delivered if connecting fails.
//! - A non-repeatable request is resent only if the member reported that it had no effect.
//! - `wake_at` is never later than the earliest time at which `handle_timer` has work to do.

mod calls;
mod fence;
mod listing;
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
use crate::link::Dialogue;
use crate::messages::{ClientHello, ErrorBody, GoAway, Reason, Welcome};
use crate::options::{Options, jitter};
use crate::request::encode;
use crate::route::{Address, Route};
use crate::zmtp::Broken;
use fence::Fence;
use listing::Listing;
use login::Login;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The feature with which a client asks to be told that its member has no leader.
const REDIRECT: &str = "redirect";
/// Delay after every member has been tried without success. It doubles with each round.
const RECONNECT_PAUSE: Duration = Duration::from_millis(50);
const RECONNECT_PAUSE_MAX: Duration = Duration::from_secs(1);
/// Number of UNAVAILABLE errors, with no successful response in between, that triggers a failover.
const UNAVAILABLE_MAX: u32 = 3;
const GRPC_UNAVAILABLE: i64 = 14;
const GRPC_RESOURCE_EXHAUSTED: i64 = 8;
/// How long a member may complete neither a lease renewal nor a write. This is longer than an election.
const STALL: Duration = Duration::from_millis(2500);
/// Minimum time to stay connected before failing over from a member that is unavailable.
const STAY_MIN: Duration = Duration::from_secs(1);
/// When a member shuts down, its clients spread their reconnects over this interval.
const GOAWAY_SPREAD: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Idle,
    Connecting,
    /// Connected, but requests are held until the client has an auth token.
    LoggingIn,
    Ready,
    Paused,
}

/// The connection that the driver should maintain. When the number changes, the driver must open a new socket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Connection {
    pub number: u64,
    pub endpoint: Address,
}

pub(crate) struct Session {
    options: Options,
    state: State,
    pub connection: Option<Connection>,
    /// Frames to send on the connection, in order.
    pub outbox: Vec<Vec<u8>>,
    /// The number of the connection whose member has reported that it has no leader, and the route at that time,
    /// until the driver starts a search.
    pub redirected: Option<(u64, Route)>,
    route: Route,
    listing: Listing,
    /// Whether HELLO has left out the token, because the member has yet to show that it belongs to the cluster.
    withholds_token: bool,
    welcome: Welcome,
    login: Login,
    fence: Fence,
    /// Whether any member has ever accepted this client.
    was_welcomed: bool,
    /// The reason why the most recent connection failed or was closed, not counting attempts at a spare.
    last_error: Option<Error>,
    connections: u64,
    /// The most recently assigned request or stream id.
    last_id: u64,
    inflight: BTreeMap<u64, Exchange>,
    /// Calls that are waiting for a session or for room under the member's in-flight limit, oldest first.
    waiting: VecDeque<Exchange>,
    /// Calls that are held until the pending fence completes, oldest first.
    held: VecDeque<Exchange>,
    /// Rejected calls, keyed by the time at which they will be retried.
    retries: BTreeMap<(Instant, u64), Exchange>,
    retries_count: u64,
    watches: BTreeMap<u64, Stream>,
    /// Maps the id of each open stream on this connection to its watch.
    streams: HashMap<u64, u64>,
    ready_at: Instant,
    last_received: Instant,
    last_answer: Instant,
    /// When a member last completed a write.
    written_at: Instant,
    last_turn: Instant,
    unavailable: u32,
    /// Set when a learner rejects a request. The client then stops sending requests, and disconnects once all
    /// outstanding writes have received a response.
    learner_refusal: Option<Error>,
    /// The time at which the timer for the current state expires.
    timer_at: Option<Instant>,
    /// A lower bound on the deadlines of all pending calls.
    deadline_at: Option<Instant>,
    /// The time at which to send the next progress requests for idle watches.
    progress_at: Option<Instant>,
}

impl Session {
    pub fn new(options: Options, now: Instant) -> Self {
        Self {
            login: Login::new(&options),
            route: Route::new(&options),
            options,
            state: State::Idle,
            connection: None,
            outbox: Vec::new(),
            redirected: None,
            listing: Listing::default(),
            withholds_token: false,
            welcome: Welcome::default(),
            fence: Fence::default(),
            was_welcomed: false,
            last_error: None,
            connections: 0,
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
            written_at: now,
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

    /// Handles a frame from the current connection. A protocol violation closes the connection.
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
            kind::RES if self.listing.awaits(frame.id) => self.list_answered(&frame, now)?,
            kind::RES => self.answered(&frame, now)?,
            kind::PARTIAL => self.answered_in_part(&frame, now)?,
            kind::ERR => self.refused(frame.id, frame.expect()?, now),
            kind::WATCH => self.watched(&frame, now)?,
            kind::PING => self.outbox.push(pack(kind::PONG, frame.id, &[])),
            kind::GOAWAY => self.sent_away(frame.expect()?, now),
            kind::REDIRECT if frame.id == 0 => {
                self.redirected = Some((self.connections, self.route.clone()));
            }
            // Ignore frame types from newer protocol versions.
            _ => {}
        }
        Ok(())
    }

    fn welcomed(&mut self, welcome: Welcome, now: Instant) {
        if let Some(reason) = self.route.objection(&self.member().into(), &welcome) {
            let detail = format!("{}: {reason}", self.member());
            return self.end_connection(Error::disconnected(detail), now, Duration::ZERO, true);
        }
        if self.options.cluster_id.is_some_and(|id| id != welcome.cluster_id) {
            let detail = format!("{} is of the cluster {}", self.member(), welcome.cluster_id);
            let error = Error::refused(Reason::ClusterIDMismatch).with_detail(detail);
            return self.session_refused(error, now);
        }
        if std::mem::take(&mut self.withholds_token) {
            return self.greet(now);
        }
        self.listing = Listing::new(self.route.welcomed(welcome.cluster_id, now));
        log::info!("session opened: endpoint={}", self.member());
        let is_offered = welcome.features.iter().any(|each| each == fence::FEATURE);
        self.fence.set_available(is_offered && !welcome.fence_secret.is_empty());
        self.welcome = welcome;
        self.was_welcomed = true;
        self.ready_at = now;
        self.last_answer = now;
        self.unavailable = 0;
        if self.login.is_needed() {
            self.log_in(now);
        } else {
            self.serve(now);
        }
    }

    /// Marks the session as ready and starts the watches and calls that were waiting for it.
    fn serve(&mut self, now: Instant) {
        self.state = State::Ready;
        self.timer_at = Some(now + self.ping_interval());
        self.open_streams();
        self.send_waiting(now);
    }

    fn refused(&mut self, id: u64, body: ErrorBody, now: Instant) {
        let error = Error::from(body);
        if self.listing.awaits(id) {
            self.list_refused(&error, now);
        } else if self.route.has_others() && error.reason() == Some(Reason::NotSupportedForLearner)
        {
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

    /// Handles a member refusing to open a session, or no longer recognizing the current one.
    fn session_refused(&mut self, error: Error, now: Instant) {
        if self.state == State::Connecting && error.retry() == Retry::Never {
            self.route.refused(error.clone());
        }
        if self.login.mends(&error, 0) {
            self.login.forget_token();
        }
        // If the session merely expired while idle, reconnect to the same member.
        let moves = error.reason() != Some(Reason::SessionExpired);
        self.end_connection(error, now, Duration::ZERO, moves);
    }

    /// Fails all waiting calls and watches immediately instead of letting them time out. Used when no member will
    /// ever accept this client.
    fn fail_everything(&mut self, error: &Error) {
        self.route.forget_refusals();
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
        self.route.avoid(now + asked);
        // Add jitter so that the clients of a stopping member do not all reconnect to the next member at once.
        let pause = if self.route.has_others() { GOAWAY_SPREAD.mul_f64(jitter()) } else { asked };
        let error = Error::disconnected(format!("the member has gone: {}", goaway.reason));
        self.take_back(goaway.first_unread_id, &error);
        self.end_connection(error, now, pause, true);
    }

    // --- connections ------------------------------------------------------------------------------

    fn connect(&mut self, now: Instant) {
        self.connections += 1;
        let endpoint = self.route.pick(now);
        self.connection = Some(Connection { number: self.connections, endpoint });
        self.state = State::Connecting;
        self.withholds_token = !self.route.is_at_trusted() && !self.login.token().is_empty();
        self.outbox.clear();
        self.greet(now);
    }

    fn greet(&mut self, now: Instant) {
        let client = self.options.agent();
        let token = if self.withholds_token { "" } else { self.login.token() }.to_owned();
        let mut hello = ClientHello { client, token, ..Default::default() };
        hello.features = vec![fence::FEATURE.to_owned(), REDIRECT.to_owned()];
        self.outbox.push(pack(kind::HELLO, 0, &encode(hello)));
        self.last_received = now;
        self.timer_at = Some(now + self.options.connect_timeout);
    }

    /// Handles the loss of the socket for connection `number`.
    pub fn lost(&mut self, number: u64, reason: &Broken, now: Instant) {
        if !self.is_on(number) {
            return;
        }
        // A spare gets one attempt in several rounds, so trying one key each time could outlast a lease.
        if reason.has_other_keys && !self.route.is_at_trusted() {
            return self.connect(now);
        }
        let error = Error::disconnected(format!("{}: {}", self.member(), reason.text));
        let error = error.with_connect_failure(reason.cause);
        // If these options have worked before, the failure may be temporary, for example during a key rotation.
        if reason.cause.is_some() && !self.was_welcomed {
            self.session_refused(error.with_retry(Retry::Never), now);
        } else {
            self.end_connection(error, now, Duration::ZERO, true);
        }
        self.tend_fence(now);
    }

    /// Closes the connection and, if there is pending work, continues with the next member.
    fn end_connection(&mut self, error: Error, now: Instant, pause: Duration, moves: bool) {
        let event =
            if self.state == State::Connecting { "connection failed" } else { "session ended" };
        log::warn!("{event}: endpoint={} error={:?}", self.member(), error.to_string());
        let is_failed_spare = self.state == State::Connecting && self.route.is_at_spare();
        let refusal = self.route.final_refusal();
        let rounds = self.route.failed(moves);
        self.connection = None;
        self.outbox.clear();
        self.streams.clear();
        self.listing = Listing::default();
        self.learner_refusal = None;
        for watch in self.watches.values_mut() {
            watch.suspend();
        }
        for (id, call) in std::mem::take(&mut self.inflight).into_iter().rev() {
            self.abandon(id, &call);
            if let Some(call) = call.survive(&error) {
                self.waiting.push_front(call);
            }
        }
        if !is_failed_spare {
            self.last_error = Some(error);
        }
        self.reconnect(rounds, pause, now);
        if let Some(refusal) = refusal {
            self.fence.forget_call();
            self.fail_everything(&refusal);
        }
    }

    /// Connects again after the backoff for the given number of failed rounds, if there is pending work.
    fn reconnect(&mut self, rounds: usize, pause: Duration, now: Instant) {
        let has_calls = !self.waiting.is_empty() || !self.retries.is_empty();
        if !has_calls && self.watches.is_empty() && !self.fence.is_pending() {
            self.state = State::Idle;
            self.timer_at = None;
            return;
        }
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

    /// Fails over from a member that is not serving requests, unless doing so would leave a write with an unknown
    /// outcome.
    fn move_on(&mut self, error: &Error, now: Instant) {
        let may_leave = self.state == State::Ready
            && self.route.has_others()
            && now >= self.ready_at + STAY_MIN
            && self.inflight.values().all(|call| call.is_repeatable);
        if may_leave {
            let error = Error::disconnected(format!("{}: {error}", self.member()));
            self.end_connection(error, now, Duration::ZERO, true);
        }
    }

    /// Returns whether `call` is a lease renewal that the member has stopped serving, given that it is about to fail.
    fn endangers_lease(&self, call: &Exchange, now: Instant) -> bool {
        let code = call.last_error.as_ref().map(Error::grpc_code);
        let since = call.submitted_at.max(self.written_at).max(self.ready_at);
        call.is_renewal && code != Some(GRPC_RESOURCE_EXHAUSTED) && now >= since + STALL
    }

    /// Fails over even if writes are in flight, because a lease would expire if the client waited for them.
    fn rescue_lease(&mut self, now: Instant) {
        if self.state == State::Ready && self.route.has_others() {
            let error = Error::disconnected(format!("{}: a lease renewal failed", self.member()));
            self.end_connection(error, now, Duration::ZERO, true);
        }
    }

    /// Switches to another member at the application's request, unless a write is in flight.
    pub fn change_member(&mut self, now: Instant) {
        let is_free = self.inflight.values().all(|call| call.is_repeatable);
        if self.state == State::Ready && is_free {
            self.route.works();
            let error = Error::disconnected("the client goes on with another member");
            self.end_connection(error, now, Duration::ZERO, true);
        }
    }

    /// Leaves the connection `origin` for an endpoint that has a leader, unless a write is in flight.
    pub fn move_to(&mut self, endpoint: Address, origin: u64, now: Instant) {
        if self.is_on(origin) && self.inflight.values().all(|call| call.is_repeatable) {
            let error = Error::disconnected(format!("{}: it has no leader", self.member()));
            self.route.choose(endpoint);
            self.end_connection(error, now, Duration::ZERO, false);
            self.tend_fence(now);
        }
    }

    fn is_on(&self, number: u64) -> bool {
        self.connection.as_ref().is_some_and(|connection| connection.number == number)
    }

    fn member(&self) -> &str {
        self.connection.as_ref().map_or("no member", |connection| &connection.endpoint)
    }

    /// Closes the session and fails all calls and watches. Any final frames to send are left in `outbox`.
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

    /// Returns an error that explains why requests cannot currently be sent, or `None` if they can.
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

impl Dialogue for Session {
    fn connection(&self) -> Option<&Connection> {
        self.connection.as_ref()
    }

    fn outbox(&mut self) -> &mut Vec<Vec<u8>> {
        &mut self.outbox
    }

    fn receive(&mut self, frame: &[u8], now: Instant) {
        Self::receive(self, frame, now);
    }

    fn lost(&mut self, number: u64, reason: &Broken, now: Instant) {
        Self::lost(self, number, reason, now);
    }
}

/// Returns a backoff delay that doubles with each attempt. Half of the delay is random jitter.
fn growing_pause(first: Duration, longest: Duration, attempts: usize) -> Duration {
    let doubled = first.saturating_mul(1 << attempts.min(16));
    doubled.min(longest).mul_f64(0.5 + 0.5 * jitter())
}

fn earliest(one: Option<Instant>, other: Instant) -> Option<Instant> {
    Some(one.map_or(other, |one| one.min(other)))
}
