//! Leases that are kept alive in the background.

use crate::claims::Claims;
use crate::client::{Client, whole_seconds};
use crate::error::{Error, ErrorKind, Result};
use crate::messages::{
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseRevokeRequest, Reason,
};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout_at};

/// The delay before retrying a failed renewal.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
const PATIENCE_MIN: Duration = Duration::from_millis(100);
/// Caps the TTL so that adding it to an `Instant` cannot overflow.
const TTL_SECONDS_MAX: u64 = 1 << 32;

/// A lease that is renewed in the background until this handle, its clones and all locks that use the lease have
/// been dropped. The lease then expires when its TTL runs out, and its keys are deleted.
#[derive(Clone, Debug)]
pub struct Lease {
    renewal: Arc<Renewal>,
}

#[derive(Debug)]
struct Renewal {
    client: Client,
    id: i64,
    life: Arc<Life>,
    task: AbortHandle,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// The lease expires at this time unless it is renewed first.
    Until(Instant),
    /// The lease may have expired or been revoked.
    Lost,
    /// The cluster has confirmed that the lease no longer exists, so its keys have been deleted.
    Gone,
}

impl State {
    /// Returns the lease's expiry time, or `None` if the lease may no longer be valid.
    fn expiry(&self) -> Option<Instant> {
        match *self {
            Self::Until(expiry) if Instant::now() < expiry => Some(expiry),
            _ => None,
        }
    }
}

/// The client's view of a lease's state. Once a lease is considered lost, it never becomes valid again.
#[derive(Debug)]
pub(crate) struct Life {
    state: watch::Sender<State>,
    pub claims: Claims,
}

impl Life {
    pub fn is_lost(&self) -> bool {
        self.state.borrow().expiry().is_none()
    }

    pub fn is_gone(&self) -> bool {
        *self.state.borrow() == State::Gone
    }

    async fn lost(&self) {
        let mut state = self.state.subscribe();
        loop {
            let Some(expiry) = state.borrow_and_update().expiry() else {
                return;
            };
            let _ = timeout_at(expiry, state.changed()).await;
        }
    }

    /// Updates the state, unless the lease has already been lost.
    fn set_if_alive(&self, new: State) {
        self.state.send_modify(|state| {
            if state.expiry().is_some() {
                *state = new;
            }
        });
    }
}

impl Drop for Renewal {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Client {
    /// Grants a lease and keeps it alive. A TTL of at least 10 s is recommended, because renewals can fail for up to
    /// 2 s after a leader failure.
    ///
    /// # Errors
    /// Fails if the cluster does not grant the lease.
    pub async fn lease(&self, ttl: Duration) -> Result<Lease> {
        let (begun, ttl) = (Instant::now(), whole_seconds(ttl));
        let grant = self.call(LeaseGrantRequest { ttl, id: 0 }).await?;
        Ok(Lease::new(self.clone(), grant.id, begun, grant.ttl))
    }

    /// Renews a lease once and returns its new TTL.
    ///
    /// # Errors
    /// Fails if the lease no longer exists or the cluster does not respond.
    pub async fn keep_alive(&self, lease: i64) -> Result<Duration> {
        time_left(&self.call(LeaseKeepAliveRequest { id: lease }).await?)
    }
}

fn time_left(response: &LeaseKeepAliveResponse) -> Result<Duration> {
    match u64::try_from(response.ttl) {
        Ok(seconds @ 1..) => Ok(Duration::from_secs(seconds.min(TTL_SECONDS_MAX))),
        _ => Err(Error::lease_lost()),
    }
}

impl Lease {
    fn new(client: Client, id: i64, begun: Instant, ttl: i64) -> Self {
        let ttl = Duration::from_secs(u64::try_from(ttl).unwrap_or(0).clamp(1, TTL_SECONDS_MAX));
        let state = watch::Sender::new(State::Until(begun + ttl));
        let life = Arc::new(Life { state, claims: Claims::default() });
        let renewing = keep_alive(client.clone(), id, ttl, Arc::clone(&life));
        let task = client.runtime.spawn(renewing).abort_handle();
        Self { renewal: Arc::new(Renewal { client, id, life, task }) }
    }

    pub(crate) fn life(&self) -> &Arc<Life> {
        &self.renewal.life
    }

    /// Returns the lease id, which is used to attach keys to the lease, as in
    /// `client.put("a", "1").lease(lease.id())`.
    pub fn id(&self) -> i64 {
        self.renewal.id
    }

    /// Returns true if the lease is gone or may have expired. The caller then no longer owns any key, lock or
    /// leadership that depends on it.
    pub fn is_lost(&self) -> bool {
        self.life().is_lost()
    }

    /// Waits until the lease has been revoked, has expired, or may have expired.
    pub async fn lost(&self) {
        self.life().lost().await;
    }

    /// Revokes the lease and deletes its keys.
    ///
    /// # Errors
    /// Fails if the cluster does not respond. In that case, the lease expires when its TTL runs out.
    pub async fn revoke(self) -> Result<()> {
        self.renewal.task.abort();
        self.life().set_if_alive(State::Lost);
        match self.client().call(LeaseRevokeRequest { id: self.id() }).await {
            Err(error) if error.reason() != Some(Reason::LeaseNotFound) => Err(error),
            _ => {
                self.life().state.send_replace(State::Gone);
                Ok(())
            }
        }
    }

    pub(crate) fn client(&self) -> &Client {
        &self.renewal.client
    }
}

/// Renews a lease until it is lost.
async fn keep_alive(client: Client, id: i64, ttl: Duration, life: Arc<Life>) {
    tokio::select! {
        biased;
        () = life.lost() => {}
        () = renew(&client, id, ttl, &life) => {}
    }
    log::warn!("lease lost: lease={id:x}");
}

/// Renews a lease each time a third of its TTL has elapsed, until the cluster reports that the lease no longer
/// exists.
async fn renew(client: &Client, id: i64, ttl: Duration, life: &Life) {
    let mut pause = ttl / 3;
    let patience = pause.max(PATIENCE_MIN);
    loop {
        sleep(pause).await;
        let begun = Instant::now();
        let answer = client.exchange(LeaseKeepAliveRequest { id }, begun + patience, None).await;
        match answer.and_then(|response| time_left(&response)) {
            Ok(left) => {
                life.set_if_alive(State::Until(begun + left));
                pause = left / 3;
            }
            Err(error)
                if error.kind() == ErrorKind::LeaseLost
                    || error.reason() == Some(Reason::LeaseNotFound) =>
            {
                life.state.send_replace(State::Gone);
                return;
            }
            Err(_) => pause = RETRY_PAUSE.min(ttl / 3),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::runtime::Builder;

    #[test]
    fn a_lease_is_lost_although_the_runtime_that_renewed_it_is_gone() {
        let member = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = format!("tcp://{}", member.local_addr().unwrap());
        let runtime = || Builder::new_current_thread().enable_all().start_paused(true).build();
        let lease = runtime().unwrap().block_on(async {
            let client = Client::new([endpoint]).unwrap();
            Lease::new(client, 1, Instant::now(), 600)
        });
        assert!(lease.renewal.task.is_finished());
        runtime().unwrap().block_on(async {
            assert!(!lease.is_lost());
            lease.lost().await;
            assert!(lease.is_lost());
        });
    }
}
