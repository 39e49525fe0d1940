//! Ensures that only one attempt at a time uses a lock key, and deletes the key afterward. See "Locks and elections"
//! in the protocol.
//!
//! A request that received no response may still be executed later. For this reason, deleting a key is always
//! conditional on its create revision, and the next attempt does not start until the delete request has received a
//! response.

use crate::client::Client;
use crate::compare::create_revision;
use crate::error::{Error, ErrorKind, Result, Retry};
use crate::lease::Life;
use crate::messages::DeleteRangeRequest;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout_at};

const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// How often to check for a key that a delayed request could still create.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Use {
    Attempt,
    CleanUp,
}

#[derive(Debug, Default)]
struct Table {
    used: HashMap<Vec<u8>, Use>,
    /// The keys for which a task is running `check_for_late_key`.
    checked: HashSet<Vec<u8>>,
}

/// The keys in use by a lease's locks.
#[derive(Debug, Default)]
pub(crate) struct Claims(watch::Sender<Table>);

impl Claims {
    fn try_take(&self, key: &[u8], purpose: Use) -> bool {
        self.0.send_if_modified(|table| {
            !table.used.contains_key(key) && table.used.insert(key.to_vec(), purpose).is_none()
        })
    }

    fn free(&self, key: &[u8]) {
        self.0.send_modify(|table| {
            table.used.remove(key);
        });
    }
}

/// A handle to one of a lease's lock keys. The handle does not keep the lease alive.
#[derive(Clone, Debug)]
pub(crate) struct Claim {
    pub client: Client,
    pub life: Arc<Life>,
    pub key: Vec<u8>,
}

/// The result of a cleanup, or `None` while the cleanup is in progress.
#[derive(Debug)]
pub(crate) struct CleanUp(watch::Receiver<Option<Result<()>>>);

impl CleanUp {
    /// Waits up to the call timeout for the cleanup to finish.
    pub async fn wait(&self, client: &Client) -> Result<()> {
        let mut outcome = self.0.clone();
        let outcome = timeout_at(client.deadline(None), outcome.wait_for(Option::is_some)).await;
        let error = match outcome.map(|ended| ended.ok().and_then(|outcome| outcome.clone())) {
            Ok(Some(Ok(()))) => return Ok(()),
            Ok(Some(Err(error))) => error,
            Ok(None) => Error::closed(),
            Err(_) => Error::timed_out().with_detail("the key is deleted in the background"),
        };
        Err(error.with_retry(Retry::Ambiguous))
    }
}

impl Claim {
    /// Waits until the key is free, and then reserves it for a lock attempt.
    pub async fn take(&self) {
        let claims = &self.life.claims;
        let mut changes = claims.0.subscribe();
        while !claims.try_take(&self.key, Use::Attempt) {
            let _ = changes.changed().await;
        }
    }

    /// Reserves the key for a lock attempt unless another attempt is using it. Waits only if a cleanup is in
    /// progress.
    pub async fn try_take(&self) -> bool {
        let claims = &self.life.claims;
        let mut changes = claims.0.subscribe();
        while !claims.try_take(&self.key, Use::Attempt) {
            if changes.borrow().used.get(&self.key) == Some(&Use::Attempt) {
                return false;
            }
            let _ = changes.changed().await;
        }
        true
    }

    /// Frees the key after an attempt that is known not to have written anything.
    pub fn free(&self) {
        self.life.claims.free(&self.key);
    }

    /// Ends a lock attempt and deletes its key in the background.
    ///
    /// `revision` is the key's create revision, if known. `may_come_late` indicates that a request to create the key
    /// received no response.
    pub fn clean_up(&self, revision: Option<i64>, may_come_late: bool) -> CleanUp {
        self.life.claims.0.send_modify(|table| {
            table.used.insert(self.key.clone(), Use::CleanUp);
        });
        let (sender, outcome) = watch::channel(None);
        let claim = self.clone();
        self.client.runtime.spawn(async move {
            let result = claim.delete_while_alive(revision).await;
            claim.free();
            sender.send_replace(Some(result));
            // The cleanup waited for any pending fence, so we now know whether the write was fenced.
            if may_come_late && claim.client.guarantee.has_unfenced_write() {
                claim.check_for_late_key().await;
            }
        });
        CleanUp(outcome)
    }

    /// Periodically repeats the cleanup between lock attempts for as long as the lease is alive. Returns immediately
    /// if another task is already doing this.
    async fn check_for_late_key(&self) {
        let claims = &self.life.claims;
        let mut continues =
            claims.0.send_if_modified(|table| table.checked.insert(self.key.clone()));
        while continues {
            sleep(CHECK_INTERVAL).await;
            continues = !self.life.is_lost();
            if continues && claims.try_take(&self.key, Use::CleanUp) {
                continues = self.delete_while_alive(None).await.is_ok();
                self.free();
            }
        }
    }

    async fn delete_while_alive(&self, mut revision: Option<i64>) -> Result<()> {
        while !self.life.is_gone() {
            let Err(error) = self.delete(&mut revision).await else {
                break;
            };
            let key = self.key.escape_ascii();
            log::warn!("lock clean-up failed: key=\"{key}\" error={:?}", error.to_string());
            if self.life.is_lost() || error.kind() == ErrorKind::Closed {
                return Err(error);
            }
            sleep(RETRY_PAUSE).await;
        }
        Ok(())
    }

    /// Deletes the key, first looking up its create revision if necessary. The revision is saved for retries,
    /// because once a delete request has been sent, the cleanup must wait for a response to it.
    async fn delete(&self, revision: &mut Option<i64>) -> Result<()> {
        if revision.is_none() {
            let found = self.client.get(self.key.clone()).await?;
            *revision = found.kvs.first().map(|own| own.create_revision);
        }
        if let Some(revision) = *revision {
            let is_own = create_revision(self.key.clone()).equals(revision);
            self.client.txn().when(is_own).then(DeleteRangeRequest::new(self.key.clone())).await?;
        }
        Ok(())
    }
}
