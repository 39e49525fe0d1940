//! Asks for the member list.
//!
//! The request is not a call, so nothing waits for it, and its outcome says nothing about whether the member serves.
//! The same goes for a login that only this request needs.

use super::{Session, State};
use crate::codec::BadBody;
use crate::error::Error;
use crate::frame::Frame;
use crate::messages::{MemberListRequest, Message};
use crate::route::LIST_INTERVAL;
use tokio::time::Instant;

/// The state of the current session's requests for the list.
#[derive(Default)]
pub(super) struct Listing {
    ask_at: Option<Instant>,
    /// The id of the unanswered request or of its login.
    request_id: Option<u64>,
    is_login: bool,
    logins: u32,
}

impl Listing {
    pub fn new(ask_at: Option<Instant>) -> Self {
        Self { ask_at, ..Self::default() }
    }

    pub fn awaits(&self, id: u64) -> bool {
        self.request_id == Some(id)
    }

    pub fn is_logging_in(&self) -> bool {
        self.is_login && self.request_id.is_some()
    }
}

impl Session {
    /// Returns when to ask for the list, or `None` while the session cannot send a request.
    pub(super) fn list_at(&self) -> Option<Instant> {
        let can_ask = self.state == State::Ready && self.learner_refusal.is_none();
        self.listing.ask_at.filter(|_| can_ask && self.has_room())
    }

    pub(super) fn ask_for_list_if_due(&mut self, now: Instant) {
        if self.list_at().is_some_and(|at| at <= now) {
            self.listing = Listing::new(Some(now + LIST_INTERVAL));
            self.ask_for_list();
        }
    }

    fn ask_for_list(&mut self) {
        // A removed member would answer a serializable request with an old list.
        self.send_for_list(MemberListRequest { linearizable: true }.into());
    }

    fn send_for_list(&mut self, request: Message) {
        self.listing.is_login = matches!(request, Message::AuthenticateRequest(_));
        self.listing.request_id = Some(self.send_own(request));
    }

    pub(super) fn list_answered(&mut self, frame: &Frame<'_>, now: Instant) -> Result<(), BadBody> {
        self.listing.request_id = None;
        match frame.message()? {
            Message::MemberListResponse(list) => self.route.learn(&list.members, now),
            Message::AuthenticateResponse(login) if self.listing.is_login => {
                self.login.keep_token(login.token);
                self.ask_for_list();
            }
            _ => {}
        }
        self.send_waiting(now);
        Ok(())
    }

    pub(super) fn list_refused(&mut self, error: &Error, now: Instant) {
        self.listing.request_id = None;
        // The login that completes last decides the session's user, so it must not overlap with the application's.
        let is_free =
            !self.listing.is_login && self.inflight.values().all(|call| call.login.is_none());
        if is_free && self.login.mends(error, self.listing.logins) {
            self.listing.logins += 1;
            self.send_for_list(self.login.request().into());
        }
        self.send_waiting(now);
    }
}
