//! Calls: a request with its options, which is sent when it is awaited.

use crate::client::Client;
use crate::error::Result;
use crate::messages::{
    Compare, DeleteRangeRequest, Operation, PutRequest, PutTTLRequest, RangeRequest, SortOrder,
    SortTarget, TxnRequest,
};
use crate::request::{Request, prefix_range};
use std::fmt;
use std::future::{Future, IntoFuture};
use std::pin::Pin;
use std::time::Duration;

/// A request that is sent when it is awaited.
///
/// If the future is dropped before it has its answer, a change may have happened. The client fences it.
#[derive(Clone)]
#[must_use = "a call is only made when it is awaited"]
pub struct Call<R> {
    client: Client,
    request: R,
    timeout: Option<Duration>,
}

impl<R: fmt::Debug> fmt::Debug for Call<R> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("Call").field(&self.request).finish()
    }
}

impl<R: Request> IntoFuture for Call<R> {
    type Output = Result<R::Response>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.client.send(self.request, self.timeout).await })
    }
}

impl<R> Call<R> {
    pub(crate) fn new(client: Client, request: R) -> Self {
        Self { client, request, timeout: None }
    }

    /// How long the call may take, with all its attempts.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Changes any field of the request: `client.get("a").with(|range| range.min_mod_revision = 7)`.
    pub fn with(mut self, change: impl FnOnce(&mut R)) -> Self {
        change(&mut self.request);
        self
    }
}

impl Call<RangeRequest> {
    /// Reads every key that begins with the key; the empty one means all.
    pub fn prefix(self) -> Self {
        self.with(|range| {
            (range.key, range.range_end) = prefix_range(std::mem::take(&mut range.key))
        })
    }

    /// Reads the keys from the key on that are smaller than `end`.
    pub fn until(self, end: impl Into<Vec<u8>>) -> Self {
        self.with(|range| range.range_end = end.into())
    }

    /// Reads so many keys at most.
    pub fn limit(self, keys: i64) -> Self {
        self.with(|range| range.limit = keys)
    }

    /// Reads what was there at an earlier revision.
    pub fn at_revision(self, revision: i64) -> Self {
        self.with(|range| range.revision = revision)
    }

    /// Sorts the keys.
    pub fn sort(self, target: SortTarget, order: SortOrder) -> Self {
        self.with(|range| (range.sort_target, range.sort_order) = (target, order))
    }

    /// Takes what the member has, which may be old, without asking the others.
    pub fn serializable(self) -> Self {
        self.with(|range| range.serializable = true)
    }

    /// Leaves out the values.
    pub fn keys_only(self) -> Self {
        self.with(|range| range.keys_only = true)
    }

    /// Counts the keys only.
    pub fn count_only(self) -> Self {
        self.with(|range| range.count_only = true)
    }
}

impl Call<PutRequest> {
    /// Attaches the key to a lease.
    pub fn lease(self, id: i64) -> Self {
        self.with(|put| put.lease = id)
    }

    /// Returns what the key held before.
    pub fn prev_kv(self) -> Self {
        self.with(|put| put.prev_kv = true)
    }
}

impl Call<PutTTLRequest> {
    /// Returns what the key held before.
    pub fn prev_kv(self) -> Self {
        self.with(|put| put.prev_kv = true)
    }
}

impl Call<DeleteRangeRequest> {
    /// Deletes every key that begins with the key; the empty one means all.
    pub fn prefix(self) -> Self {
        self.with(|range| {
            (range.key, range.range_end) = prefix_range(std::mem::take(&mut range.key))
        })
    }

    /// Deletes the keys from the key on that are smaller than `end`.
    pub fn until(self, end: impl Into<Vec<u8>>) -> Self {
        self.with(|range| range.range_end = end.into())
    }

    /// Returns what the keys held.
    pub fn prev_kv(self) -> Self {
        self.with(|range| range.prev_kv = true)
    }
}

impl Call<TxnRequest> {
    /// Adds a condition; all must hold. See [`compare`](crate::compare).
    pub fn when(self, condition: Compare) -> Self {
        self.with(|txn| txn.compare.push(condition))
    }

    /// Adds what is done if the conditions hold.
    pub fn then(self, operation: impl Into<Operation>) -> Self {
        self.with(|txn| txn.success.push(operation.into()))
    }

    /// Adds what is done if not.
    pub fn otherwise(self, operation: impl Into<Operation>) -> Self {
        self.with(|txn| txn.failure.push(operation.into()))
    }
}
