//! Session timers for deadlines, retries, liveness checks and progress requests on idle watches.

use super::{Session, State};
use crate::error::Error;
use crate::frame::{kind, pack};
use std::time::Duration;
use tokio::time::Instant;

impl Session {
    /// Returns the time by which `handle_timer` must next be called.
    pub fn wake_at(&self) -> Option<Instant> {
        let retry_at = self.retries.first_key_value().map(|((at, _), _)| *at);
        let times = [self.timer_at, self.deadline_at, self.progress_at, retry_at, self.list_at()];
        times.into_iter().flatten().min()
    }

    /// Records an event loop iteration. If the loop was paused long enough for the member to expire the session,
    /// closes the connection, because a write sent on an expired session would have an unknown outcome.
    pub fn wake(&mut self, now: Instant) {
        let has_overslept = self.has_overslept(now);
        self.last_turn = now;
        if has_overslept {
            let error = Error::disconnected("no answer since the client was last used");
            self.end_connection(error, now, Duration::ZERO, false);
            if self.state == State::Paused {
                self.connect(now);
            }
            self.tend_fence(now);
        }
    }

    pub fn has_overslept(&self, now: Instant) -> bool {
        let slept = now.saturating_duration_since(self.last_turn);
        self.state == State::Ready && slept + self.ping_interval() / 2 >= self.dead_after()
    }

    /// Handles any deadlines, retries, pings and failovers that are due.
    pub fn handle_timer(&mut self, now: Instant) {
        if self.deadline_at.is_some_and(|at| at <= now) {
            self.expire(now);
        }
        while let Some(entry) = self.retries.first_entry() {
            if entry.key().0 > now {
                break;
            }
            let call = entry.remove();
            self.submit(call, now);
        }
        if self.progress_at.is_some_and(|at| at <= now) {
            self.refresh_idle_watches(now);
        }
        if self.timer_at.is_some_and(|at| at <= now) {
            self.handle_state_timer(now);
        }
        self.ask_for_list_if_due(now);
        self.tend_fence(now);
    }

    fn handle_state_timer(&mut self, now: Instant) {
        match self.state {
            State::Idle => self.timer_at = None,
            State::Paused => self.connect(now),
            State::Ready => self.check_liveness(now),
            State::Connecting | State::LoggingIn => {
                let error = Error::disconnected(format!("{}: no answer", self.member()));
                self.end_connection(error, now, Duration::ZERO, true);
            }
        }
    }

    fn check_liveness(&mut self, now: Instant) {
        let (interval, dead_at) = (self.ping_interval(), self.last_received + self.dead_after());
        if now >= dead_at {
            let error = Error::disconnected(format!("{}: silent for too long", self.member()));
            self.end_connection(error, now, Duration::ZERO, true);
        } else if now >= self.last_received + interval {
            self.outbox.push(pack(kind::PING, 0, &[]));
            self.timer_at = Some(dead_at.min(now + interval));
        } else {
            self.timer_at = Some(self.last_received + interval);
        }
    }

    pub(super) fn ping_interval(&self) -> Duration {
        milliseconds(self.welcome.ping_interval_ms, 2000)
    }

    fn dead_after(&self) -> Duration {
        milliseconds(self.welcome.dead_after_ms, 6000)
    }
}

/// Converts a millisecond value from WELCOME to a duration, clamping it to a reasonable range.
fn milliseconds(number: i64, default: u64) -> Duration {
    Duration::from_millis(match u64::try_from(number) {
        Ok(1..) => number.unsigned_abs().clamp(50, 3_600_000),
        _ => default,
    })
}
