//! Fences writes with an unknown outcome so that they cannot be applied later. See "Fencing writes" in the protocol
//! specification.
//!
//! While a fence is pending, writes and linearizable reads wait in `Session::held`. As a result, the writes that a
//! fence must cover all come from the same session.

use super::login::is_stale;
use super::{Exchange, Session};
use crate::error::{Error, Result, Retry};
use crate::messages::{FenceRequest, Message};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// The feature name that advertises fencing support in HELLO and WELCOME.
pub(super) const FEATURE: &str = "fence";
/// Bounds on the timeout for a single fence call. If the timeout were too short, every attempt could time out before
/// its response arrived.
const TIMEOUT_MIN: Duration = Duration::from_secs(1);
const TIMEOUT_MAX: Duration = Duration::from_secs(86_400);

/// The fencing status that is shared with the client's handles.
#[derive(Debug, Default)]
pub(crate) struct Guarantee {
    has_fence: AtomicBool,
    has_unfenced_write: AtomicBool,
}

impl Guarantee {
    pub fn has_fence(&self) -> bool {
        self.has_fence.load(Ordering::Acquire)
    }

    /// Returns whether the client has ever abandoned a write without being able to fence it.
    pub fn has_unfenced_write(&self) -> bool {
        self.has_unfenced_write.load(Ordering::Acquire)
    }
}

#[derive(Default)]
pub(super) struct Fence {
    pub guarantee: Arc<Guarantee>,
    pending: Option<FenceRequest>,
    /// The fence call in progress. Holds the highest request id that the call covers and the receiver for its
    /// response.
    call: Option<(u64, oneshot::Receiver<Result<Message>>)>,
}

impl Fence {
    pub fn is_pending(&self) -> bool {
        self.pending.is_some()
    }

    pub fn set_available(&self, has_fence: bool) {
        self.guarantee.has_fence.store(has_fence, Ordering::Release);
    }

    /// Discards the current fence call and its result. The fence remains pending, so a new call will be made.
    pub fn forget_call(&mut self) {
        self.call = None;
    }

    fn give_up(&mut self, error: &Error) {
        log::warn!("fence refused, writes may still happen: error={:?}", error.to_string());
        self.pending = None;
        self.set_available(false);
        self.guarantee.has_unfenced_write.store(true, Ordering::Release);
    }

    /// Processes the result of the fence call if the call has completed.
    fn settle(&mut self) {
        let Some((last_id, answer)) = &mut self.call else {
            return;
        };
        match answer.try_recv() {
            Err(oneshot::error::TryRecvError::Empty) => return,
            Ok(Ok(_)) if self.pending.as_ref().is_some_and(|fence| fence.last_id == *last_id) => {
                log::info!("session fenced: last_id={last_id}");
                self.pending = None;
                self.set_available(true);
            }
            Ok(Err(error)) if is_final(&error) => self.give_up(&error),
            _ => {}
        }
        self.call = None;
    }
}

fn is_final(error: &Error) -> bool {
    error.retry() == Retry::Never || error.reason().is_some_and(is_stale)
}

/// Returns whether a request must wait for a pending fence, because an unfenced write could affect what the request
/// reads or overwrite what it writes.
pub(super) fn must_wait(request: &Message) -> bool {
    match request {
        Message::RangeRequest(range) => !range.serializable,
        Message::FenceRequest(_)
        | Message::LeaseKeepAliveRequest(_)
        | Message::AuthenticateRequest(_)
        | Message::StatusRequest(_)
        | Message::HealthRequest(_) => false,
        _ => true,
    }
}

impl Session {
    /// Records that a call in the current session has an unknown outcome. This runs before the caller is notified.
    pub(super) fn abandon(&mut self, id: u64, call: &Exchange) {
        if call.is_repeatable {
            return;
        }
        let fence_secret = self.welcome.fence_secret.clone();
        if fence_secret.is_empty() {
            return self.fence.guarantee.has_unfenced_write.store(true, Ordering::Release);
        }
        let last_id = self.fence.pending.as_ref().map_or(id, |fence| fence.last_id.max(id));
        self.fence.pending = Some(FenceRequest { fence_secret, last_id, ..Default::default() });
    }

    /// Sends the pending fence, or releases the held calls once the fence has completed. This runs at the end of
    /// every session event.
    pub(super) fn tend_fence(&mut self, now: Instant) {
        self.fence.settle();
        match self.fence.pending.clone() {
            Some(request) if self.fence.call.is_none() => {
                let (sender, answer) = oneshot::channel();
                self.fence.call = Some((request.last_id, answer));
                let deadline = now + self.options.timeout.clamp(TIMEOUT_MIN, TIMEOUT_MAX);
                self.submit(Exchange::new(request.into(), deadline, true, sender), now);
            }
            None if !self.held.is_empty() => {
                self.held.append(&mut self.waiting);
                std::mem::swap(&mut self.held, &mut self.waiting);
                self.proceed(now);
            }
            _ => {}
        }
    }
}
