//! Looks for a member that has a leader, after the session's member has reported that it has none.
//!
//! The search greets each other endpoint in turn, on a connection of its own. Like the session, it uses no socket or
//! clock.

use crate::frame::{Frame, kind, pack};
use crate::link::Dialogue;
use crate::messages::{ClientHello, Welcome};
use crate::options::Options;
use crate::request::encode;
use crate::route::{Address, Route};
use crate::session::Connection;
use crate::zmtp::Broken;
use std::collections::VecDeque;
use tokio::time::Instant;

/// The feature that a member lists while it has no leader.
const LEADERLESS: &str = "leaderless";

pub(crate) struct Search {
    options: Options,
    /// The number of the session's connection, for which the search runs.
    origin: u64,
    /// The endpoints that have not been greeted yet.
    candidates: VecDeque<Address>,
    /// The session's route when the search began.
    route: Route,
    connection: Option<Connection>,
    connections: u64,
    outbox: Vec<Vec<u8>>,
    /// The time at which to give up on the endpoint that is being greeted.
    pub wake_at: Option<Instant>,
    /// The session's connection, and the endpoint that should replace it.
    pub found: Option<(u64, Address)>,
}

impl Search {
    pub fn new(options: Options) -> Self {
        Self {
            route: Route::new(&options),
            options,
            origin: 0,
            candidates: VecDeque::new(),
            connection: None,
            connections: 0,
            outbox: Vec::new(),
            wake_at: None,
            found: None,
        }
    }

    /// Starts a search, unless one is running.
    pub fn begin(&mut self, origin: u64, route: Route, now: Instant) {
        if self.connection.is_none() {
            self.origin = origin;
            self.candidates = route.others().into();
            self.route = route;
            self.go_on(now);
        }
    }

    pub fn handle_timer(&mut self, now: Instant) {
        if self.wake_at.is_some_and(|at| at <= now) {
            self.go_on(now);
        }
    }

    fn go_on(&mut self, now: Instant) {
        let Some(endpoint) = self.candidates.pop_front() else {
            return self.end();
        };
        self.connections += 1;
        self.connection = Some(Connection { number: self.connections, endpoint });
        let hello = ClientHello { client: self.options.agent(), ..Default::default() };
        self.outbox = vec![pack(kind::HELLO, 0, &encode(hello))];
        self.wake_at = Some(now + self.options.connect_timeout);
    }

    fn end(&mut self) {
        self.connection = None;
        self.outbox.clear();
        self.wake_at = None;
    }

    fn is_better(&self, frame: &[u8]) -> bool {
        let frame = Frame::unpack(frame).ok().filter(|frame| frame.kind == kind::WELCOME);
        let welcome = frame.and_then(|frame| frame.expect::<Welcome>().ok());
        welcome.zip(self.connection.as_ref()).is_some_and(|(welcome, connection)| {
            self.options.cluster_id.is_none_or(|id| id == welcome.cluster_id)
                && self.route.objection(&connection.endpoint, &welcome).is_none()
                && !welcome.features.iter().any(|each| each == LEADERLESS)
        })
    }
}

impl Dialogue for Search {
    fn connection(&self) -> Option<&Connection> {
        self.connection.as_ref()
    }

    fn outbox(&mut self) -> &mut Vec<Vec<u8>> {
        &mut self.outbox
    }

    fn receive(&mut self, frame: &[u8], now: Instant) {
        if self.is_better(frame) {
            self.found = self.connection.take().map(|each| (self.origin, each.endpoint));
            self.end();
        } else {
            self.go_on(now);
        }
    }

    fn lost(&mut self, number: u64, _reason: &Broken, now: Instant) {
        if self.connection.as_ref().is_some_and(|connection| connection.number == number) {
            self.go_on(now);
        }
    }
}
