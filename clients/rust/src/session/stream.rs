//! One watch across connections: where it stands, its order, its credit, and what is not read yet.
//!
//! - `next_revision` is the first revision of which not everything was delivered. A new stream starts there,
//!   so nothing is lost or repeated.
//! - Fragments of a revision are put together before anybody sees them.
//! - Credit is granted only for what was read, so that a member never sends much more than that.

use crate::error::{Error, Result};
use crate::messages::{Event, WatchCreateRequest, WatchCredit, WatchResponse};
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

/// Responses and bytes with which a stream begins.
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

    /// Whether it is worth a frame.
    pub fn is_due(self) -> bool {
        self.messages >= CREDIT.messages / 4 || self.bytes >= CREDIT.bytes / 4
    }
}

/// A response on its way to who reads it.
#[derive(Debug)]
pub(crate) struct Delivery {
    pub stream_id: u64,
    /// What reading it gives back.
    pub credit: Credit,
    pub response: WatchResponse,
}

pub(crate) struct Stream {
    pub request: WatchCreateRequest,
    reader: mpsc::UnboundedSender<Result<Delivery>>,
    /// Who waits until the server has the watch, and for how long.
    creation: Option<(oneshot::Sender<Result<i64>>, Instant)>,
    /// 0 = it is not open on the current connection.
    pub stream_id: u64,
    is_created: bool,
    next_revision: i64,
    expected_sequence: i64,
    /// What the member may still send.
    credit: Credit,
    fragments: Vec<Event>,
    fragments_credit: Credit,
    /// What was read since credit was granted.
    consumed: Credit,
    /// Delivered responses that are not read, as far as the reader has said.
    unread: i64,
    pub logins: u32,
    /// The user has asked for progress, and the request is not sent yet.
    pub is_progress_wanted: bool,
    /// The user has asked for progress, and has not got it yet.
    pub is_progress_awaited: bool,
    /// Whether events have come since `is_idle` was last asked.
    has_news: bool,
}

/// What a response means for its stream.
pub(crate) enum Progress {
    Continues,
    /// A response before this one was lost, or it came without credit.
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

    /// Begins a stream on a new connection; returns what to send.
    pub fn open(&mut self, stream_id: u64) -> WatchCreateRequest {
        self.stream_id = stream_id;
        self.expected_sequence = 1;
        self.credit = CREDIT;
        self.consumed = Credit::default();
        let asked = self.request.start_revision;
        // Before it was created once, "from now on" still means the moment of creation.
        let start_revision = if self.is_created { self.next_revision } else { asked };
        WatchCreateRequest { stream_id, start_revision, ..self.request.clone() }
    }

    /// The stream's connection is gone. What was not complete will come again.
    pub fn suspend(&mut self) {
        self.stream_id = 0;
        self.fragments.clear();
        self.fragments_credit = Credit::default();
    }

    /// Whether it needs a stream, and so little is unread that a new initial credit is due.
    pub fn can_open(&self) -> bool {
        self.stream_id == 0 && self.unread <= CREDIT.messages / 2
    }

    pub fn is_open(&self) -> bool {
        self.stream_id != 0 && self.is_created
    }

    /// Whether it has brought no event since the last question, and has credit for progress.
    pub fn is_idle(&mut self) -> bool {
        let has_credit = self.credit.messages > 0 && self.credit.bytes > 0;
        !std::mem::take(&mut self.has_news) && self.is_open() && has_credit
    }

    /// Until when the server must have it, as long as somebody waits for that.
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
        // One response may overdraw, with its fragments; this is more than any member's count can be off.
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

    /// Hands a complete response to the reader, unless it is progress that only the client has asked for.
    fn deliver(&mut self, response: WatchResponse) {
        // The header says up to where the watcher has everything.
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

    /// Takes back what the reader has read: so many responses of a stream.
    pub fn consume(&mut self, stream_id: u64, responses: i64, credit: Credit) {
        self.unread -= responses;
        if stream_id == self.stream_id {
            self.consumed.add(credit);
        }
    }

    /// Returns the credit to grant now, if it is worth a frame.
    pub fn grant(&mut self) -> Option<WatchCredit> {
        if self.stream_id == 0 || !self.consumed.is_due() {
            return None;
        }
        let Credit { messages, bytes } = std::mem::take(&mut self.consumed);
        self.credit.add(Credit { messages, bytes });
        Some(WatchCredit { stream_id: self.stream_id, messages, bytes })
    }

    /// Ends it, behind what was delivered.
    pub fn fail(self, error: Error) {
        match self.creation {
            Some((creation, _)) => drop(creation.send(Err(error))),
            None => drop(self.reader.send(Err(error))),
        }
    }
}
