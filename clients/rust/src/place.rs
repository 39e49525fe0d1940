//! Places in the queue for a name, on which locks and elections stand.
//!
//! As with etcd, every contender owns the key `name/<lease id in hex>`, and whoever has the oldest one owns the name.
//! Each waits for the key before its own only, so that one that goes wakes one, not all.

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
use std::sync::{Arc, OnceLock};
use tokio::time::timeout_at;

/// Times that a transaction of unknown outcome is made before its caller hears of it.
const ATTEMPTS: usize = 3;

/// A key in the queue. Dropping it gives the place up, in the background.
#[derive(Debug)]
pub(crate) struct Place {
    lease: Lease,
    claim: Claim,
    /// Create revision of the key, which grows with every owner; `None` while it is not known.
    revision: Option<i64>,
    /// Whether a request that creates the key may have been executed.
    may_exist: bool,
    /// Whether such a request has had no answer, so that it may be executed later.
    may_come_late: bool,
    /// Set when the place is given up.
    clean_up: OnceLock<CleanUp>,
}

/// Makes a transaction, again if its outcome is unknown. Each one here tests what it is about to change, so doing it
/// twice is doing it once: the one exception to the rule that a change is never repeated.
///
/// Also returns whether an earlier attempt had an unknown outcome.
async fn transact(client: &Client, request: TxnRequest) -> Result<(TxnResponse, bool)> {
    let unknown = match client.call(request.clone()).await {
        Err(error) if error.may_have_happened() => error,
        result => return Ok((result?, false)),
    };
    for _ in 1..ATTEMPTS {
        match client.call(request.clone()).await {
            Ok(response) => return Ok((response, true)),
            Err(error) if error.may_have_happened() => {}
            // This attempt has changed nothing, but the first one may have.
            Err(_) => break,
        }
    }
    Err(unknown)
}

/// Runs an attempt, which fails when the lease is lost.
async fn while_alive<T>(lease: &Lease, attempt: impl Future<Output = Result<T>>) -> Result<T> {
    let result = tokio::select! {
        biased;
        () = lease.lost() => Err(Error::lease_lost()),
        result = attempt => result,
    };
    result.and_then(|owned| if lease.is_lost() { Err(Error::lease_lost()) } else { Ok(owned) })
}

fn claim(lease: &Lease, name: &[u8]) -> Claim {
    let key = [name, format!("/{:x}", lease.id()).as_bytes()].concat();
    Claim { client: lease.client().clone(), life: Arc::clone(lease.life()), key }
}

/// Asks for the oldest key of a queue.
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
    /// Waits until the lease owns the name.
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

    /// Takes the name if nobody has it or waits for it.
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

    /// The condition that the key is still that of this place.
    pub fn is_owner(&self) -> Compare {
        create_revision(self.key()).equals(self.token())
    }

    /// Creates the key, or finds the one that a late request has created; says whether it is the oldest.
    async fn enqueue(&mut self, name: &[u8], value: Vec<u8>) -> Result<bool> {
        let request = TxnRequest {
            compare: vec![create_revision(self.key()).equals(0)],
            success: vec![self.put(value.clone()).into(), oldest(name).into()],
            failure: vec![RangeRequest::new(self.key()).into(), oldest(name).into()],
        };
        // True until the answer is there, because this future may be dropped.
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
        let is_first = first(response.responses.get(1))?.create_revision == self.token();
        if own.is_some_and(|own| own.value != value) {
            self.say(value).await?;
        }
        Ok(is_first)
    }

    /// Waits until every older place is given up.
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
            let watch = client.watch(older.key).from_revision(found.header.revision + 1);
            let mut events = watch.without(WatchFilter::NoPut).await?.events();
            match events.next().await.transpose() {
                Err(error) if error.is_compacted() => {}
                event => drop(event?),
            }
        }
        // The own key may have ended with its lease meanwhile.
        let own = client.get(self.key()).await?;
        match own.kvs.first() {
            Some(own) if own.create_revision == self.token() => Ok(()),
            _ => Err(Error::lease_lost()),
        }
    }

    /// Changes the value of the key, as long as the place is kept.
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

    /// Gives the place up, and waits until its key is deleted.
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
