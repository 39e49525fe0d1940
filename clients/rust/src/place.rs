//! The queue of contenders that locks and elections are built on.
//!
//! As in etcd, each contender creates the key `name/<lease id in hex>`, and the contender with the oldest key holds
//! the lock. Each waiter watches only the key immediately ahead of its own, so deleting a key wakes just one waiter.

use crate::claims::{Claim, CleanUp};
use crate::client::Client;
use crate::compare::create_revision;
use crate::error::{Error, Result};
use crate::lease::Lease;
use crate::messages::{
    Compare, KeyValue, OperationResult, PutRequest, RangeRequest, Reason, SortOrder, SortTarget,
    TxnRequest, TxnResponse, WatchFilter,
};
use crate::request::prefix_range;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use tokio::time::timeout_at;

/// Number of times a transaction with an unknown outcome is attempted before the error is returned.
const ATTEMPTS: usize = 3;
const WARNED_NAMES_MAX: usize = 1024;

/// A contender's place in the queue. Dropping it deletes the contender's key in the background.
#[derive(Debug)]
pub(crate) struct Place {
    lease: Lease,
    claim: Claim,
    /// The key's create revision, or `None` if it is not known yet. It increases with each new owner.
    revision: Option<i64>,
    /// Whether a request to create the key may have been executed.
    may_exist: bool,
    /// Whether a request to create the key got no response and may therefore still be executed.
    may_come_late: bool,
    /// Set when the contender leaves the queue.
    clean_up: OnceLock<CleanUp>,
}

/// Runs a transaction, retrying if its outcome is unknown. This is the only place where the client retries a write
/// with an unknown outcome. It is safe because every transaction in this module is guarded by a comparison that
/// makes it idempotent.
///
/// The returned flag is true if an earlier attempt had an unknown outcome.
async fn transact(client: &Client, request: TxnRequest) -> Result<(TxnResponse, bool)> {
    let unknown = match client.call(request.clone()).await {
        Err(error) if error.may_have_happened() => error,
        result => return Ok((result?, false)),
    };
    for _ in 1..ATTEMPTS {
        match client.call(request.clone()).await {
            Ok(response) => return Ok((response, true)),
            Err(error) if error.may_have_happened() => {}
            // This attempt had no effect, but the first attempt may have been applied.
            Err(_) => break,
        }
    }
    Err(unknown)
}

/// Runs a lock attempt, aborting it with an error if the lease is lost.
async fn while_alive<T>(lease: &Lease, attempt: impl Future<Output = Result<T>>) -> Result<T> {
    let result = tokio::select! {
        biased;
        () = lease.lost() => Err(Error::lease_lost()),
        result = attempt => result,
    };
    result.and_then(|owned| if lease.is_lost() { Err(Error::lease_lost()) } else { Ok(owned) })
}

fn contender_key(name: &[u8], lease: i64) -> Vec<u8> {
    [name, format!("/{lease:x}").as_bytes()].concat()
}

/// Warns once for each name if the key ahead is no contender's. It still counts, because etcd's recipes count it too.
fn warn_if_foreign(name: &[u8], ahead: &KeyValue) {
    static WARNED: Mutex<BTreeSet<Vec<u8>>> = Mutex::new(BTreeSet::new());
    if ahead.key == contender_key(name, ahead.lease) {
        return;
    }
    let mut warned = WARNED.lock().unwrap_or_else(PoisonError::into_inner);
    if warned.len() < WARNED_NAMES_MAX && warned.insert(name.to_vec()) {
        log::warn!(
            "lock or election blocked by a key that belongs to no contender: name=\"{}\" key=\"{}\"; \
             choose a name that has no other keys below it, or delete that key",
            name.escape_ascii(),
            ahead.key.escape_ascii()
        );
    }
}

fn claim(lease: &Lease, name: &[u8]) -> Claim {
    let key = contender_key(name, lease.id());
    Claim { client: lease.client().clone(), life: Arc::clone(lease.life()), key }
}

/// Builds a request for the oldest key in a queue.
pub(crate) fn oldest(name: &[u8]) -> RangeRequest {
    let (key, range_end) = prefix_range([name, b"/"].concat());
    let (sort_target, sort_order) = (SortTarget::Create, SortOrder::Ascend);
    RangeRequest { key, range_end, sort_target, sort_order, limit: 1, ..Default::default() }
}

fn first(result: Option<&OperationResult>) -> Result<KeyValue> {
    match result {
        Some(OperationResult::RangeResponse(range)) => range.kvs.first().cloned(),
        _ => None,
    }
    .ok_or_else(|| Error::bad_answer(true))
}

impl Place {
    /// Joins the queue and waits until the lock or leadership is acquired.
    pub async fn acquire(lease: &Lease, name: &[u8], value: Vec<u8>) -> Result<Self> {
        while_alive(lease, async {
            let claim = claim(lease, name);
            claim.take().await;
            let mut place = Self::new(lease, claim);
            if !place.enqueue(name, value).await? {
                place.wait(name).await?;
            }
            Ok(place)
        })
        .await
    }

    /// Acquires the lock only if no other contender is holding it or waiting for it.
    pub async fn try_acquire(lease: &Lease, name: &[u8]) -> Result<Option<Self>> {
        while_alive(lease, async {
            let claim = claim(lease, name);
            let is_free = timeout_at(lease.client().deadline(None), claim.try_take()).await;
            let busy = |_| Error::timed_out().with_detail("an earlier key is not deleted yet");
            if !is_free.map_err(busy)? {
                return Ok(None);
            }
            let mut place = Self::new(lease, claim);
            if place.enqueue(name, Vec::new()).await? {
                return Ok(Some(place));
            }
            place.leave().await.map(|()| None)
        })
        .await
    }

    fn new(lease: &Lease, claim: Claim) -> Self {
        let (lease, clean_up) = (lease.clone(), OnceLock::new());
        Self { lease, claim, revision: None, may_exist: false, may_come_late: false, clean_up }
    }

    pub fn key(&self) -> &[u8] {
        &self.claim.key
    }

    pub fn token(&self) -> i64 {
        self.revision.unwrap_or_default()
    }

    pub fn is_held(&self) -> bool {
        self.clean_up.get().is_none() && !self.lease.is_lost()
    }

    /// Returns a comparison that succeeds only while this contender's original key still exists.
    pub fn is_owner(&self) -> Compare {
        create_revision(self.key()).equals(self.token())
    }

    /// Creates the key, or reuses one that a delayed request created. Returns whether it is the oldest key in the
    /// queue.
    async fn enqueue(&mut self, name: &[u8], value: Vec<u8>) -> Result<bool> {
        let request = TxnRequest {
            compare: vec![create_revision(self.key()).equals(0)],
            success: vec![self.put(value.clone()).into(), oldest(name).into()],
            failure: vec![RangeRequest::new(self.key()).into(), oldest(name).into()],
        };
        // Set both flags until the response arrives, in case this future is dropped.
        (self.may_exist, self.may_come_late) = (true, true);
        let result = transact(self.lease.client(), request).await;
        if result.as_ref().is_err_and(|error| !error.may_have_happened()) {
            (self.may_exist, self.may_come_late) = (false, false);
        }
        let response;
        (response, self.may_come_late) = result?;
        let own = if response.succeeded { None } else { Some(first(response.responses.first())?) };
        self.revision =
            Some(own.as_ref().map_or(response.header.revision, |own| own.create_revision));
        let oldest = first(response.responses.get(1))?;
        warn_if_foreign(name, &oldest);
        if own.is_some_and(|own| own.value != value) {
            self.say(value).await?;
        }
        Ok(oldest.create_revision == self.token())
    }

    /// Waits until all earlier contenders have left the queue.
    async fn wait(&self, name: &[u8]) -> Result<()> {
        let client = self.lease.client();
        let before = RangeRequest {
            sort_order: SortOrder::Descend,
            max_create_revision: self.token() - 1,
            ..oldest(name)
        };
        loop {
            let found = client.call(before.clone()).await?;
            let Some(older) = found.kvs.into_iter().next() else {
                break;
            };
            warn_if_foreign(name, &older);
            let watch = client.watch(older.key).from_revision(found.header.revision + 1);
            let mut events = watch.without(WatchFilter::NoPut).await?.events();
            match events.next().await.transpose() {
                Err(error) if error.is_compacted() => {}
                event => drop(event?),
            }
        }
        // Our own key may have been deleted if the lease expired during the wait.
        let own = client.get(self.key()).await?;
        match own.kvs.first() {
            Some(own) if own.create_revision == self.token() => Ok(()),
            _ => Err(Error::lease_lost()),
        }
    }

    /// Updates the key's value, provided that this contender still owns the key.
    pub async fn say(&self, value: Vec<u8>) -> Result<()> {
        let (compare, success) = (vec![self.is_owner()], vec![self.put(value).into()]);
        let request = TxnRequest { compare, success, failure: Vec::new() };
        match transact(self.lease.client(), request).await?.0.succeeded {
            true => Ok(()),
            false => Err(Error::refused(Reason::ElectionNotLeader)),
        }
    }

    fn put(&self, value: Vec<u8>) -> PutRequest {
        PutRequest { lease: self.lease.id(), ..PutRequest::new(self.key(), value) }
    }

    /// Leaves the queue and waits until the key has been deleted.
    pub async fn leave(&self) -> Result<()> {
        self.begin_clean_up().wait(self.lease.client()).await
    }

    fn begin_clean_up(&self) -> &CleanUp {
        self.clean_up.get_or_init(|| self.claim.clean_up(self.revision, self.may_come_late))
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        if self.may_exist {
            self.begin_clean_up();
        } else {
            self.claim.free();
        }
    }
}
