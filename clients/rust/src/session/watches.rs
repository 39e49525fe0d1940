//! Manages a session's watches. Each watch has its own stream, so a stalled reader does not block other watches.

use super::stream::{Credit, Progress};
use super::{Session, State, Stream, earliest};
use crate::codec::BadBody;
use crate::error::Error;
use crate::frame::{Frame, kind, pack};
use crate::messages::{Reason, WatchCloseRequest, WatchProgressRequest, WatchResponse};
use crate::request::encode;
use std::time::Duration;
use tokio::time::Instant;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

impl Session {
    /// Starts a watch. The watch resumes after each reconnect until it fails or `close_watch` is called.
    pub fn watch(&mut self, watch: u64, stream: Stream, now: Instant) {
        if let Some(deadline) = stream.created_by() {
            self.deadline_at = earliest(self.deadline_at, deadline);
        }
        self.progress_at.get_or_insert(now + PROGRESS_INTERVAL);
        self.watches.insert(watch, stream);
        self.open_stream(watch);
        if self.state == State::Idle {
            self.connect(now);
        }
    }

    pub(super) fn open_streams(&mut self) {
        let watches: Vec<_> = self.watches.keys().copied().collect();
        for watch in watches {
            self.open_stream(watch);
        }
    }

    /// Opens a stream for a watch that does not have one, if both the session and the watch are ready.
    fn open_stream(&mut self, watch: u64) {
        let Some(stream) = self.watches.get_mut(&watch) else {
            return;
        };
        if self.state != State::Ready || !stream.can_open() {
            return;
        }
        self.last_id += 1;
        let request = stream.open(self.last_id);
        self.streams.insert(self.last_id, watch);
        self.outbox.push(pack(kind::WATCH, self.last_id, &encode(request)));
    }

    /// Records the responses that a watch's reader has consumed, and grants credit for them.
    pub fn consume(&mut self, watch: u64, stream_id: u64, responses: i64, credit: Credit) {
        if let Some(stream) = self.watches.get_mut(&watch) {
            stream.consume(stream_id, responses, credit);
            self.grant(watch);
            self.open_stream(watch);
        }
    }

    fn grant(&mut self, watch: u64) {
        if let Some(credit) = self.watches.get_mut(&watch).and_then(Stream::grant) {
            self.outbox.push(pack(kind::CREDIT, credit.stream_id, &encode(credit)));
        }
    }

    /// Requests a progress notification for a watch. If its stream is not open yet, the request is sent once it
    /// opens.
    pub fn request_progress(&mut self, watch: u64) {
        let Some(stream) = self.watches.get_mut(&watch) else {
            return;
        };
        stream.is_progress_wanted = !stream.is_open();
        stream.is_progress_awaited = true;
        if stream.is_open() {
            self.outbox.push(progress_request(stream.stream_id));
        }
    }

    /// Requests progress notifications for idle watches. Without these, a compaction would cause an idle watch to
    /// fail on the next reconnect.
    pub(super) fn refresh_idle_watches(&mut self, now: Instant) {
        self.progress_at = (!self.watches.is_empty()).then(|| now + PROGRESS_INTERVAL);
        for stream in self.watches.values_mut() {
            if stream.is_idle() {
                self.outbox.push(progress_request(stream.stream_id));
            }
        }
    }

    pub fn close_watch(&mut self, watch: u64) {
        if let Some(stream) = self.watches.remove(&watch) {
            self.close_stream(stream.stream_id);
        }
    }

    fn close_stream(&mut self, stream_id: u64) {
        if self.streams.remove(&stream_id).is_some() {
            let body = encode(WatchCloseRequest { stream_id });
            self.outbox.push(pack(kind::WATCH, stream_id, &body));
        }
    }

    pub(super) fn watched(&mut self, frame: &Frame<'_>, now: Instant) -> Result<(), BadBody> {
        let Some(&watch) = self.streams.get(&frame.id) else {
            return Ok(());
        };
        let response: WatchResponse = frame.expect()?;
        let Some(stream) = self.watches.get_mut(&watch) else {
            return Ok(());
        };
        self.route.works();
        match stream.receive(response, frame.body.len()) {
            Progress::Continues => {
                let is_progress_due = stream.is_progress_wanted && stream.is_open();
                self.grant(watch);
                if is_progress_due {
                    self.request_progress(watch);
                }
            }
            Progress::Broken(reason) => {
                let error = Error::disconnected(format!("{}: {reason}", self.member()));
                self.end_connection(error, now, Duration::ZERO, false);
            }
            Progress::Ended(error) => {
                self.close_stream(frame.id);
                self.stream_refused(watch, frame.id, error, now);
            }
        }
        Ok(())
    }

    /// Handles a stream that the member has terminated. The watch resumes if logging in again can resolve the error.
    pub(super) fn stream_refused(&mut self, watch: u64, id: u64, error: Error, now: Instant) {
        let Some(mut stream) = self.watches.remove(&watch) else {
            return;
        };
        if !self.login.mends(&error, stream.logins) {
            stream.fail(error.clone());
            if error.reason() == Some(Reason::NoLeader) {
                self.move_on(&error, now);
            }
            return;
        }
        stream.logins += 1;
        stream.suspend();
        self.watches.insert(watch, stream);
        self.log_in_after(id, now);
        self.open_stream(watch);
    }

    /// Fails any watches that the server did not create before their deadline.
    pub(super) fn expire_watches(&mut self, obstacle: Option<Error>, now: Instant) {
        let watches = self.watches.iter();
        let late = watches.filter(|(_, stream)| stream.created_by().is_some_and(|at| at <= now));
        for watch in late.map(|(watch, _)| *watch).collect::<Vec<_>>() {
            if let Some(stream) = self.watches.remove(&watch) {
                self.close_stream(stream.stream_id);
                stream.fail(obstacle.clone().unwrap_or_else(Error::timed_out));
            }
        }
    }
}

fn progress_request(stream_id: u64) -> Vec<u8> {
    pack(kind::WATCH, stream_id, &encode(WatchProgressRequest { stream_id }))
}
