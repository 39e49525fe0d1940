//! The state of one watch across connections: its resume revision, sequence number, credit and unread responses.
//!
//! - `next_revision` is the first revision not yet fully delivered. A new stream starts there,
//!   so nothing is lost or repeated.
//! - The fragments of a revision are reassembled before they are delivered.
//! - Credit is granted only as responses are read, so a member never gets far ahead of the reader.

use crate::error::{Error, Result};
use crate::messages::{Event, WatchCreateRequest, WatchCredit, WatchResponse};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

/// A stream's initial credit, in responses and bytes.
pub(crate) const CREDIT: Credit = Credit { messages: 1024, bytes: 4 << 20 };

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Credit {
    pub messages: i64,
    pub bytes: i64,
}

impl Credit {
    pub fn add(&mut self, other: Self) {
        self.messages += other.messages;
        self.bytes += other.bytes;
    }

    /// Returns whether enough credit has accumulated to justify sending a frame.
    pub fn is_due(self) -> bool {
        self.messages >= CREDIT.messages / 4 || self.bytes >= CREDIT.bytes / 4
    }
}

/// A response that is queued for the watch's reader.
#[derive(Debug)]
pub(crate) struct Delivery {
    pub stream_id: u64,
    /// The credit that is released when this response is read.
    pub credit: Credit,
    pub response: WatchResponse,
}

pub(crate) struct Stream {
    pub request: WatchCreateRequest,
    reader: mpsc::UnboundedSender<Result<Delivery>>,
    /// The channel to notify once the server has created the watch, and the deadline for creation.
    creation: Option<(oneshot::Sender<Result<i64>>, Instant)>,
    /// 0 = it is not open on the current connection.
    pub stream_id: u64,
    is_created: bool,
    next_revision: i64,
    expected_sequence: i64,
    /// The member's remaining flow-control credit.
    credit: Credit,
    fragments: Vec<Event>,
    fragments_credit: Credit,
    /// The credit consumed since the last grant.
    consumed: Credit,
    /// Number of delivered responses that the reader has not yet reported as read.
    unread: i64,
    pub logins: u32,
    /// Whether the application has made a progress request that has not been sent yet.
    pub is_progress_wanted: bool,
    /// Whether the application is waiting for a progress notification that it requested.
    pub is_progress_awaited: bool,
    /// Whether events have arrived since the last call to `is_idle`.
    has_news: bool,
}

/// The state of a stream after it has processed a response.
pub(crate) enum Progress {
    Continues,
    /// An earlier response was lost, or the member exceeded its credit.
    Broken(&'static str),
    Ended(Error),
}

impl Stream {
    pub fn new(
        request: WatchCreateRequest,
        reader: mpsc::UnboundedSender<Result<Delivery>>,
        creation: (oneshot::Sender<Result<i64>>, Instant),
    ) -> Self {
        Self {
            next_revision: request.start_revision.max(0),
            request,
            reader,
            creation: Some(creation),
            stream_id: 0,
            is_created: false,
            expected_sequence: 1,
            credit: CREDIT,
            fragments: Vec::new(),
            fragments_credit: Credit::default(),
            consumed: Credit::default(),
            unread: 0,
            logins: 0,
            is_progress_wanted: false,
            is_progress_awaited: false,
            has_news: false,
        }
    }

    /// Starts a stream on a new connection and returns the create request to send.
    pub fn open(&mut self, stream_id: u64) -> WatchCreateRequest {
        self.stream_id = stream_id;
        self.expected_sequence = 1;
        self.credit = CREDIT;
        self.consumed = Credit::default();
        let asked = self.request.start_revision;
        // Until the watch is first created, use the requested start revision, where 0 means the time of creation.
        let start_revision = if self.is_created { self.next_revision } else { asked };
        WatchCreateRequest { stream_id, start_revision, ..self.request.clone() }
    }

    /// Marks the stream as disconnected and discards any incomplete response, which will be resent when the watch
    /// resumes.
    pub fn suspend(&mut self) {
        self.stream_id = 0;
        self.fragments.clear();
        self.fragments_credit = Credit::default();
    }

    /// Returns whether the watch needs a stream and has few enough unread responses to open one with full credit.
    pub fn can_open(&self) -> bool {
        self.stream_id == 0 && self.unread <= CREDIT.messages / 2
    }

    pub fn is_open(&self) -> bool {
        self.stream_id != 0 && self.is_created
    }

    /// Returns whether the stream has received no events since the previous call and has credit for a progress
    /// notification.
    pub fn is_idle(&mut self) -> bool {
        let has_credit = self.credit.messages > 0 && self.credit.bytes > 0;
        !std::mem::take(&mut self.has_news) && self.is_open() && has_credit
    }

    /// Returns the deadline for creating the watch, or `None` if the caller is no longer waiting for creation.
    pub fn created_by(&self) -> Option<Instant> {
        self.creation.as_ref().map(|(_, deadline)| *deadline)
    }

    pub fn receive(&mut self, mut response: WatchResponse, bytes: usize) -> Progress {
        if response.sequence != self.expected_sequence {
            return Progress::Broken("a watch response was lost");
        }
        self.expected_sequence += 1;
        let cost = Credit { messages: 1, bytes: i64::try_from(bytes).unwrap_or(i64::MAX) };
        if response.canceled {
            return Progress::Ended(Error::of_cancel(&response));
        }
        // A single response, including its fragments, may exceed the credit. The margin allowed here also covers any
        // difference in how a member counts credit.
        let is_overdrawn =
            self.credit.messages < -CREDIT.messages || self.credit.bytes < -CREDIT.bytes;
        if is_overdrawn && self.fragments_credit.messages == 0 {
            return Progress::Broken("more watch responses came than were asked for");
        }
        self.credit.messages -= cost.messages;
        self.credit.bytes = self.credit.bytes.saturating_sub(cost.bytes);
        if response.created {
            self.created(&response);
            self.consumed.add(cost);
            return Progress::Continues;
        }
        self.fragments_credit.add(cost);
        if response.fragment {
            self.fragments.append(&mut response.events);
            return Progress::Continues;
        }
        if !self.fragments.is_empty() {
            self.fragments.append(&mut response.events);
            response.events = std::mem::take(&mut self.fragments);
        }
        self.deliver(response);
        Progress::Continues
    }

    /// Passes a complete response to the reader, unless it is a progress notification that the application did not
    /// request.
    fn deliver(&mut self, response: WatchResponse) {
        // The watcher has now received all events up to the header's revision.
        self.next_revision = self.next_revision.max(response.header.revision.saturating_add(1));
        let (stream_id, credit) = (self.stream_id, std::mem::take(&mut self.fragments_credit));
        if !response.events.is_empty() {
            self.has_news = true;
        } else if !std::mem::take(&mut self.is_progress_awaited) && !self.request.progress_notify {
            return self.consumed.add(credit);
        }
        self.unread += 1;
        let _ = self.reader.send(Ok(Delivery { stream_id, credit, response }));
    }

    fn created(&mut self, response: &WatchResponse) {
        self.logins = 0;
        if !self.is_created {
            self.is_created = true;
            if self.next_revision == 0 {
                self.next_revision = response.header.revision.saturating_add(1);
            }
        }
        if let Some((creation, _)) = self.creation.take() {
            let _ = creation.send(Ok(response.header.revision));
        }
    }

    /// Records that the reader has consumed the given number of responses from a stream, and reclaims their credit.
    pub fn consume(&mut self, stream_id: u64, responses: i64, credit: Credit) {
        self.unread -= responses;
        if stream_id == self.stream_id {
            self.consumed.add(credit);
        }
    }

    /// Returns the credit to grant, if enough has accumulated to justify sending a frame.
    pub fn grant(&mut self) -> Option<WatchCredit> {
        if self.stream_id == 0 || !self.consumed.is_due() {
            return None;
        }
        let Credit { messages, bytes } = std::mem::take(&mut self.consumed);
        self.credit.add(Credit { messages, bytes });
        Some(WatchCredit { stream_id: self.stream_id, messages, bytes })
    }

    /// Terminates the watch. The reader receives the error after any responses that are already queued.
    pub fn fail(self, error: Error) {
        match self.creation {
            Some((creation, _)) => drop(creation.send(Err(error))),
            None => drop(self.reader.send(Err(error))),
        }
    }
}
