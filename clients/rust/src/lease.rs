//! Leases that are kept alive in the background.

use crate::client::{Client, whole_seconds};
use crate::error::{Error, ErrorKind, Result};
use crate::messages::{LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest, Reason};
use crate::place::BusyKeys;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, sleep_until};

/// Pause before a renewal that failed is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
const PATIENCE_MIN: Duration = Duration::from_millis(100);
/// A longer time could not be added to an `Instant`.
const TTL_SECONDS_MAX: u64 = 1 << 32;

/// A lease that is renewed as long as this handle, a clone of it or a lock that stands on it exists.
/// Afterwards it ends when its time is over, and its keys with it.
#[derive(Clone, Debug)]
pub struct Lease {
    renewal: Arc<Renewal>,
}

#[derive(Debug)]
struct Renewal {
    client: Client,
    id: i64,
    /// When the lease ends if it is not renewed any more; `None` = it has ended.
    expiry: Arc<watch::Sender<Option<Instant>>>,
    task: AbortHandle,
    busy_keys: Arc<BusyKeys>,
}

impl Drop for Renewal {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Client {
    /// Grants a lease and keeps it alive. 10 s or more is a good time: renewals fail for up to 2 s after a leader has died.
    ///
    /// # Errors
    /// The cluster has not granted it.
    pub async fn lease(&self, ttl: Duration) -> Result<Lease> {
        let (begun, ttl) = (Instant::now(), whole_seconds(ttl));
        let grant = self.call(LeaseGrantRequest { ttl, id: 0 }).await?;
        Ok(Lease::new(self.clone(), grant.id, begun, grant.ttl))
    }

    /// Renews a lease once, and returns for how long.
    ///
    /// # Errors
    /// The lease has ended, or the cluster does not answer.
    pub async fn keep_alive(&self, lease: i64) -> Result<Duration> {
        renew(self, lease, None).await
    }
}

async fn renew(client: &Client, id: i64, timeout: Option<Duration>) -> Result<Duration> {
    let response = client.send(LeaseKeepAliveRequest { id }, timeout).await?;
    match u64::try_from(response.ttl) {
        Ok(seconds @ 1..) => Ok(Duration::from_secs(seconds.min(TTL_SECONDS_MAX))),
        _ => Err(Error::lease_lost()),
    }
}

impl Lease {
    fn new(client: Client, id: i64, begun: Instant, ttl: i64) -> Self {
        let ttl = Duration::from_secs(u64::try_from(ttl).unwrap_or(0).clamp(1, TTL_SECONDS_MAX));
        let expiry = Arc::new(watch::Sender::new(Some(begun + ttl)));
        let renewing = keep_alive(client.clone(), id, ttl, Arc::clone(&expiry));
        let task = client.runtime.spawn(renewing).abort_handle();
        Self { renewal: Arc::new(Renewal { client, id, expiry, task, busy_keys: Arc::default() }) }
    }

    pub(crate) fn busy_keys(&self) -> &Arc<BusyKeys> {
        &self.renewal.busy_keys
    }

    /// Its number, for keys that shall end with it: `client.put("a", "1").lease(lease.id())`.
    pub fn id(&self) -> i64 {
        self.renewal.id
    }

    /// Whether it has ended, or may have: nothing that stands on it is owned any more.
    pub fn is_lost(&self) -> bool {
        self.renewal.expiry.borrow().is_none_or(|expiry| expiry <= Instant::now())
    }

    /// Waits until it has ended, or may have.
    pub async fn lost(&self) {
        let mut expiry = self.renewal.expiry.subscribe();
        loop {
            let until = *expiry.borrow_and_update();
            match until {
                Some(until) if until > Instant::now() => tokio::select! {
                    () = sleep_until(until) => {}
                    _ = expiry.changed() => {}
                },
                _ => return,
            }
        }
    }

    /// Ends it, and deletes its keys.
    ///
    /// # Errors
    /// The cluster does not answer. The lease then ends when its time is over.
    pub async fn revoke(self) -> Result<()> {
        self.renewal.task.abort();
        self.renewal.expiry.send_replace(None);
        match self.client().call(LeaseRevokeRequest { id: self.id() }).await {
            Err(error) if error.reason() != Some(Reason::LeaseNotFound) => Err(error),
            _ => Ok(()),
        }
    }

    pub(crate) fn client(&self) -> &Client {
        &self.renewal.client
    }
}

/// Renews a lease whenever a third of its time has passed.
async fn keep_alive(
    client: Client,
    id: i64,
    ttl: Duration,
    expiry: Arc<watch::Sender<Option<Instant>>>,
) {
    let mut pause = ttl / 3;
    let patience = pause.max(PATIENCE_MIN);
    loop {
        sleep(pause).await;
        let begun = Instant::now();
        match renew(&client, id, Some(patience)).await {
            Ok(left) => {
                // Somebody may have revoked it meanwhile.
                expiry.send_if_modified(|expiry| {
                    *expiry = expiry.map(|_| begun + left);
                    expiry.is_some()
                });
                pause = left / 3;
            }
            Err(error) => {
                let is_over = expiry.borrow().is_none_or(|expiry| expiry <= Instant::now());
                let is_known = error.kind() == ErrorKind::LeaseLost
                    || error.reason() == Some(Reason::LeaseNotFound);
                if is_over || is_known {
                    expiry.send_replace(None);
                    return;
                }
                pause = RETRY_PAUSE.min(ttl / 3);
            }
        }
    }
}
