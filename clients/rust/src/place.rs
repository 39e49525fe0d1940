//! Places in the queue for a name, on which locks and elections stand.
//!
//! As with etcd, every contender owns the key `name/<lease id in hex>`, and whoever has the oldest one owns the name.
//! Each waits for the key before its own only, so that one that goes wakes one, not all.

use crate::client::Client;
use crate::compare::create_revision;
use crate::error::{Error, Result};
use crate::lease::Lease;
use crate::messages::{
    DeleteRangeRequest, KeyValue, OperationResult, PutRequest, RangeRequest, Reason, SortOrder,
    SortTarget, TxnRequest, TxnResponse, WatchFilter,
};
use crate::request::prefix_range;
use std::sync::Arc;
use tokio::sync::{oneshot, watch};

/// Times that a transaction of unknown outcome is made before its caller hears of it.
const ATTEMPTS: usize = 3;

/// A key in the queue. Dropping it gives the place up, in the background.
#[derive(Debug)]
pub(crate) struct Place {
    pub lease: Lease,
    pub key: Vec<u8>,
    /// Create revision of the key: it grows with every owner.
    pub token: i64,
    is_left: bool,
}

/// Keys of a lease that tasks in the background are writing or deleting. All attempts at a name share one key.
/// So a new attempt waits: otherwise it could take a key for its own that is deleted a moment later.
#[derive(Debug)]
pub(crate) struct BusyKeys(watch::Sender<Vec<Vec<u8>>>);

impl Default for BusyKeys {
    fn default() -> Self {
        Self(watch::Sender::new(Vec::new()))
    }
}

impl BusyKeys {
    async fn wait_free(&self, key: &Vec<u8>) {
        let _ = self.0.subscribe().wait_for(|keys| !keys.contains(key)).await;
    }

    /// Marks a key at once, until the returned future has done the work.
    fn during<F: Future>(self: Arc<Self>, key: Vec<u8>, work: F) -> impl Future<Output = ()> {
        self.0.send_modify(|keys| keys.push(key.clone()));
        async move {
            work.await;
            self.0.send_modify(|keys| {
                if let Some(position) = keys.iter().position(|each| *each == key) {
                    keys.swap_remove(position);
                }
            });
        }
    }
}

/// Makes a transaction, again if its outcome is unknown. Each one here tests what it is about to change, so doing it
/// twice is doing it once: the one exception to the rule that a change is never repeated.
async fn transact(client: &Client, request: TxnRequest) -> Result<TxnResponse> {
    let unknown = match client.call(request.clone()).await {
        Err(error) if error.may_have_happened() => error,
        result => return result,
    };
    for _ in 1..ATTEMPTS {
        match client.call(request.clone()).await {
            Ok(response) => return Ok(response),
            Err(error) if error.may_have_happened() => {}
            // This attempt has changed nothing, but the first one may have.
            Err(_) => break,
        }
    }
    Err(unknown)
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
    /// Takes a place, or finds the one that the lease has already; says whether it is the first.
    pub async fn take(lease: &Lease, name: &[u8], value: Vec<u8>) -> Result<(Self, bool)> {
        if lease.is_lost() {
            return Err(Error::lease_lost());
        }
        let (sender, receiver) = oneshot::channel();
        let (lease, name) = (lease.clone(), name.to_vec());
        let key = [&name[..], format!("/{:x}", lease.id()).as_bytes()].concat();
        let busy = Arc::clone(lease.busy_keys());
        busy.wait_free(&key).await;
        // In a task of its own: if nobody waits any more, the place is dropped as soon as it is there.
        lease.client().runtime.clone().spawn(busy.during(key.clone(), async move {
            let result = Self::enqueue(lease.clone(), &name, key.clone(), value).await;
            let leave = TxnRequest {
                success: vec![DeleteRangeRequest::new(key).into()],
                ..Default::default()
            };
            let may_be_there = result.as_ref().is_err_and(Error::may_have_happened);
            let _ = sender.send(result);
            if may_be_there {
                let _ = transact(lease.client(), leave).await;
            }
        }));
        receiver.await.map_err(|_| Error::closed())?
    }

    async fn enqueue(
        lease: Lease,
        name: &[u8],
        key: Vec<u8>,
        value: Vec<u8>,
    ) -> Result<(Self, bool)> {
        let put = PutRequest { lease: lease.id(), ..PutRequest::new(key.clone(), value.clone()) };
        let request = TxnRequest {
            compare: vec![create_revision(key.clone()).equals(0)],
            success: vec![put.into(), oldest(name).into()],
            failure: vec![RangeRequest::new(key.clone()).into(), oldest(name).into()],
        };
        let response = transact(lease.client(), request).await?;
        let is_new = response.succeeded;
        let own = if is_new { None } else { Some(first(response.responses.first())?) };
        let token = own.as_ref().map_or(response.header.revision, |own| own.create_revision);
        let place = Self { lease, key, token, is_left: false };
        let is_first = first(response.responses.get(1))?.create_revision == token;
        if own.is_some_and(|own| own.value != value) {
            place.say(value).await?;
        }
        Ok((place, is_first))
    }

    /// Waits until every older place is given up.
    pub async fn wait(&self, name: &[u8]) -> Result<()> {
        let client = self.lease.client();
        let before = RangeRequest {
            sort_order: SortOrder::Descend,
            max_create_revision: self.token - 1,
            ..oldest(name)
        };
        loop {
            let found = client.call(before.clone()).await?;
            let Some(older) = found.kvs.into_iter().next() else {
                break;
            };
            let watch = client.watch(older.key).from_revision(found.header.revision + 1);
            let mut events = watch.without(WatchFilter::NoPut).await?.events();
            tokio::select! {
                event = events.next() => match event.transpose() {
                    Err(error) if error.is_compacted() => {}
                    event => drop(event?),
                },
                () = self.lease.lost() => return Err(Error::lease_lost()),
            }
        }
        // The own key may have ended with its lease meanwhile.
        let own = client.get(self.key.clone()).await?;
        match own.kvs.first() {
            Some(own) if own.create_revision == self.token => Ok(()),
            _ => Err(Error::lease_lost()),
        }
    }

    /// Changes the value of the key, as long as the place is kept.
    pub async fn say(&self, value: Vec<u8>) -> Result<()> {
        let put = PutRequest { lease: self.lease.id(), ..PutRequest::new(self.key.clone(), value) };
        let request = self.if_kept(put);
        match transact(self.lease.client(), request).await?.succeeded {
            true => Ok(()),
            false => Err(Error::refused(Reason::ElectionNotLeader)),
        }
    }

    /// Gives the place up; does nothing if it was lost already.
    pub async fn leave(mut self) -> Result<()> {
        let request = self.if_kept(DeleteRangeRequest::new(self.key.clone()));
        transact(self.lease.client(), request).await?;
        self.is_left = true;
        Ok(())
    }

    fn if_kept(&self, operation: impl Into<crate::messages::Operation>) -> TxnRequest {
        let is_kept = create_revision(self.key.clone()).equals(self.token);
        TxnRequest { compare: vec![is_kept], success: vec![operation.into()], failure: Vec::new() }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        if !self.is_left {
            let request = self.if_kept(DeleteRangeRequest::new(self.key.clone()));
            let client = self.lease.client().clone();
            let leave = async move { transact(&client, request).await };
            let leave = Arc::clone(self.lease.busy_keys()).during(self.key.clone(), leave);
            self.lease.client().runtime.spawn(leave);
        }
    }
}
