//! Manages a session's user name, password and token, and determines which errors a new login can resolve.

use super::{Session, State};
use crate::error::{Error, Retry};
use crate::messages::{AuthenticateRequest, AuthenticateResponse, Reason};
use crate::options::Options;
use std::time::Duration;
use tokio::time::Instant;

/// Maximum number of logins that a single request can trigger.
const LOGINS_MAX: u32 = 3;

pub(super) struct Login {
    user: String,
    password: String,
    token: String,
    /// The id of the most recent login request.
    pub request_id: u64,
}

/// Returns whether an error was caused by a stale auth token rather than by the request itself.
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

    /// Saves the credentials from an explicit login by the application, for use in later sessions and token
    /// refreshes.
    pub fn adopt(&mut self, request: AuthenticateRequest, token: String) {
        (self.user, self.password, self.token) = (request.name, request.password, token);
    }

    pub fn request(&self) -> AuthenticateRequest {
        AuthenticateRequest { name: self.user.clone(), password: self.password.clone() }
    }

    pub fn keep_token(&mut self, token: String) {
        self.token = token;
    }

    pub fn forget_token(&mut self) {
        self.token.clear();
    }

    pub fn is_needed(&self) -> bool {
        !self.user.is_empty() && self.token.is_empty()
    }

    /// Returns whether to log in again after `error`, given the number of logins already attempted.
    pub fn mends(&self, error: &Error, attempts: u32) -> bool {
        let Some(reason) = error.reason() else {
            return false;
        };
        // If the client has a token, UserEmpty refers to a user name in the request, so logging in would not help.
        let is_nobody = reason == Reason::UserEmpty && self.token.is_empty();
        !self.user.is_empty() && attempts < LOGINS_MAX && (is_stale(reason) || is_nobody)
    }
}

impl Session {
    /// Requests an auth token. No other requests are sent until the token arrives.
    pub(super) fn log_in(&mut self, now: Instant) {
        self.state = State::LoggingIn;
        self.login.request_id = self.send_own(self.login.request().into());
        self.timer_at = Some(now + self.options.timeout);
    }

    /// Logs in again after the request or stream `id` was rejected, unless the session has already done so since
    /// sending it.
    pub(super) fn log_in_after(&mut self, id: u64, now: Instant) {
        if self.state == State::Ready && id > self.login.request_id {
            self.log_in(now);
        }
    }

    pub(super) fn logged_in(&mut self, response: AuthenticateResponse, now: Instant) {
        self.login.keep_token(response.token);
        if self.state == State::LoggingIn {
            self.last_answer = now;
            self.serve(now);
        }
    }

    pub(super) fn login_refused(&mut self, error: Error, now: Instant) {
        self.login.forget_token();
        match error.reason() {
            // No login is required, because authentication is disabled or the member does not support it.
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
