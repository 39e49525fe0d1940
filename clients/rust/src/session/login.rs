//! Who a session speaks for: user, password and token, and which refusals a new log-in mends.

use super::{Session, State};
use crate::error::{Error, Retry};
use crate::frame::{Frame, kind};
use crate::messages::{AuthenticateRequest, AuthenticateResponse, Reason};
use crate::options::Options;
use crate::request::encode;
use std::time::Duration;
use tokio::time::Instant;

/// Times that one request may cause a log-in.
const LOGINS_MAX: u32 = 3;

pub(super) struct Login {
    user: String,
    password: String,
    token: String,
    /// Of the newest log-in.
    pub request_id: u64,
}

/// Whether a refusal concerns who asks, and not what was asked.
pub(super) fn is_stale(reason: Reason) -> bool {
    matches!(reason, Reason::InvalidAuthToken | Reason::AuthOldRevision)
}

impl Login {
    pub fn new(options: &Options) -> Self {
        let (user, password) = (options.user.clone(), options.password.clone());
        Self { user, password, token: options.token.clone(), request_id: 0 }
    }

    pub fn token(&self) -> &str {
        &self.token
    }

    /// Keeps a log-in that the program has made itself, for later sessions and tokens.
    pub fn adopt(&mut self, request: AuthenticateRequest, token: String) {
        (self.user, self.password, self.token) = (request.name, request.password, token);
    }

    pub fn forget_token(&mut self) {
        self.token.clear();
    }

    pub fn is_needed(&self) -> bool {
        !self.user.is_empty() && self.token.is_empty()
    }

    /// Whether it is worth the while to log in again after `error`, and after so many attempts.
    pub fn mends(&self, error: &Error, attempts: u32) -> bool {
        let Some(reason) = error.reason() else {
            return false;
        };
        // With a token, it is the name in the request that is empty.
        let is_nobody = reason == Reason::UserEmpty && self.token.is_empty();
        !self.user.is_empty() && attempts < LOGINS_MAX && (is_stale(reason) || is_nobody)
    }
}

impl Session {
    /// Asks for a token; nothing else is sent until there is one.
    pub(super) fn log_in(&mut self, now: Instant) {
        self.state = State::LoggingIn;
        self.last_id += 1;
        self.login.request_id = self.last_id;
        let (name, password) = (self.login.user.clone(), self.login.password.clone());
        let timeout = self.options.timeout;
        let frame = Frame {
            kind: kind::REQ,
            id: self.last_id,
            deadline_ms: u32::try_from(timeout.as_millis() + 1).unwrap_or(u32::MAX),
            body: &encode(AuthenticateRequest { name, password }),
        };
        self.outbox.push(frame.pack());
        self.timer_at = Some(now + timeout);
    }

    /// Logs in because the request or stream `id` was refused, unless somebody did since it was sent.
    pub(super) fn log_in_after(&mut self, id: u64, now: Instant) {
        if self.state == State::Ready && id > self.login.request_id {
            self.log_in(now);
        }
    }

    pub(super) fn logged_in(&mut self, response: AuthenticateResponse, now: Instant) {
        self.login.token = response.token;
        if self.state == State::LoggingIn {
            self.last_answer = now;
            self.serve(now);
        }
    }

    pub(super) fn login_refused(&mut self, error: Error, now: Instant) {
        self.login.forget_token();
        match error.reason() {
            // Everybody is served: authentication is off, or the member does not know it.
            Some(Reason::AuthNotEnabled | Reason::UnknownMessage | Reason::NotImplementedYet) => {
                self.serve(now);
            }
            _ if error.retry() == Retry::Never => {
                self.fail_everything(&error);
                self.serve(now);
            }
            _ => self.end_connection(error, now, Duration::ZERO, true),
        }
    }
}
