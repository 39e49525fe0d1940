//! Looks for a member that has a leader, after the session's member has reported that it has none.
//!
//! The search greets each other endpoint in turn, on a connection of its own. Like the session, it uses no socket or
//! clock.

use crate::frame::{Frame, kind, pack};
use crate::link::Dialogue;
use crate::messages::{ClientHello, Welcome};
use crate::options::Options;
use crate::request::encode;
use crate::session::Connection;
use crate::zmtp::Broken;
use tokio::time::Instant;

/// The feature that a member lists while it has no leader.
const LEADERLESS: &str = "leaderless";

pub(crate) struct Search {
    options: Options,
    /// The session's connection, for which the search runs.
    origin: Option<Connection>,
    connection: Option<Connection>,
    connections: u64,
    outbox: Vec<Vec<u8>>,
    /// The time at which to give up on the endpoint that is being greeted.
    pub wake_at: Option<Instant>,
    /// The session's connection, and the endpoint that should replace it.
    pub found: Option<(Connection, usize)>,
}

impl Search {
    pub fn new(options: Options) -> Self {
        Self {
            options,
            origin: None,
            connection: None,
            connections: 0,
            outbox: Vec::new(),
            wake_at: None,
            found: None,
        }
    }

    /// Starts a search, unless one is running.
    pub fn begin(&mut self, origin: Connection, now: Instant) {
        if self.connection.is_none() {
            self.origin = Some(origin);
            self.greet_after(origin.endpoint, now);
        }
    }

    pub fn handle_timer(&mut self, now: Instant) {
        if self.wake_at.is_some_and(|at| at <= now) {
            self.go_on(now);
        }
    }

    fn go_on(&mut self, now: Instant) {
        if let Some(connection) = self.connection {
            self.greet_after(connection.endpoint, now);
        }
    }

    fn greet_after(&mut self, previous: usize, now: Instant) {
        let endpoint = (previous + 1) % self.options.endpoints.len();
        if self.origin.is_none_or(|origin| origin.endpoint == endpoint) {
            return self.end();
        }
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
        frame.and_then(|frame| frame.expect::<Welcome>().ok()).is_some_and(|welcome| {
            self.options.cluster_id.is_none_or(|id| id == welcome.cluster_id)
                && !welcome.features.iter().any(|each| each == LEADERLESS)
        })
    }
}

impl Dialogue for Search {
    fn connection(&self) -> Option<Connection> {
        self.connection
    }

    fn outbox(&mut self) -> &mut Vec<Vec<u8>> {
        &mut self.outbox
    }

    fn receive(&mut self, frame: &[u8], now: Instant) {
        if self.is_better(frame) {
            self.found = self.origin.zip(self.connection.map(|each| each.endpoint));
            self.end();
        } else {
            self.go_on(now);
        }
    }

    fn lost(&mut self, number: u64, _reason: &Broken, now: Instant) {
        if self.connection.is_some_and(|connection| connection.number == number) {
            self.go_on(now);
        }
    }
}
