//! Lets one attempt at a time use the key of a lock, and deletes the key afterwards (protocol, 15.5).
//!
//! Any request without an answer may be executed later. So a key is only deleted on the condition of its
//! create revision, and the next attempt begins when such a deletion has been answered.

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
/// How often a key is checked that a late request may still create.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Use {
    Attempt,
    CleanUp,
}

#[derive(Debug, Default)]
struct Table {
    used: HashMap<Vec<u8>, Use>,
    /// Keys for which a task runs `check_for_late_key`.
    checked: HashSet<Vec<u8>>,
}

/// The keys that the locks of one lease use.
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

/// One key of a lease. It does not keep the lease alive.
#[derive(Clone, Debug)]
pub(crate) struct Claim {
    pub client: Client,
    pub life: Arc<Life>,
    pub key: Vec<u8>,
}

/// How a clean-up has ended; `None` while it runs.
#[derive(Debug)]
pub(crate) struct CleanUp(watch::Receiver<Option<Result<()>>>);

impl CleanUp {
    /// Waits for it as long as a call may take.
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
    /// Waits until the key is free, and takes it for an attempt.
    pub async fn take(&self) {
        let claims = &self.life.claims;
        let mut changes = claims.0.subscribe();
        while !claims.try_take(&self.key, Use::Attempt) {
            let _ = changes.changed().await;
        }
    }

    /// Takes the key for an attempt unless another one has it. It waits for a clean-up only.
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

    /// Ends an attempt that has certainly written nothing.
    pub fn free(&self) {
        self.life.claims.free(&self.key);
    }

    /// Ends an attempt, and deletes its key in the background.
    ///
    /// `revision` is the key's create revision, if known. `may_come_late`: a request that creates it had no answer.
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
            // The clean-up has waited for the fence, so it is known by now whether there was one.
            if may_come_late && claim.client.guarantee.has_unfenced_write() {
                claim.check_for_late_key().await;
            }
        });
        CleanUp(outcome)
    }

    /// Repeats the clean-up between attempts while the lease lives, unless another task does.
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

    /// Keeps the revision that it finds: once a deletion was sent, only its answer ends the clean-up.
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
