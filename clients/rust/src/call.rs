//! Request builders that collect options and send the request when awaited.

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
/// If the future is dropped before the response arrives, a write may already have been applied. The client fences
/// such a write so that it cannot be applied later.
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

    /// Sets the time limit for the call, including all retries.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Modifies any field of the request, as in `client.get("a").with(|range| range.min_mod_revision = 7)`.
    pub fn with(mut self, change: impl FnOnce(&mut R)) -> Self {
        change(&mut self.request);
        self
    }
}

impl Call<RangeRequest> {
    /// Treats the key as a prefix and reads all matching keys. An empty prefix matches every key.
    pub fn prefix(self) -> Self {
        self.with(|range| {
            (range.key, range.range_end) = prefix_range(std::mem::take(&mut range.key))
        })
    }

    /// Reads the range from the key up to, but not including, `end`.
    pub fn until(self, end: impl Into<Vec<u8>>) -> Self {
        self.with(|range| range.range_end = end.into())
    }

    /// Limits the number of keys returned.
    pub fn limit(self, keys: i64) -> Self {
        self.with(|range| range.limit = keys)
    }

    /// Reads the keys as they were at an earlier revision.
    pub fn at_revision(self, revision: i64) -> Self {
        self.with(|range| range.revision = revision)
    }

    /// Sorts the results by the given field and order.
    pub fn sort(self, target: SortTarget, order: SortOrder) -> Self {
        self.with(|range| (range.sort_target, range.sort_order) = (target, order))
    }

    /// Reads from the member's local store without contacting the other members. The result may be stale.
    pub fn serializable(self) -> Self {
        self.with(|range| range.serializable = true)
    }

    /// Returns only the keys, without their values.
    pub fn keys_only(self) -> Self {
        self.with(|range| range.keys_only = true)
    }

    /// Returns only the number of matching keys.
    pub fn count_only(self) -> Self {
        self.with(|range| range.count_only = true)
    }
}

impl Call<PutRequest> {
    /// Attaches the key to a lease.
    pub fn lease(self, id: i64) -> Self {
        self.with(|put| put.lease = id)
    }

    /// Includes the previous key-value pair in the response.
    pub fn prev_kv(self) -> Self {
        self.with(|put| put.prev_kv = true)
    }
}

impl Call<PutTTLRequest> {
    /// Includes the previous key-value pair in the response.
    pub fn prev_kv(self) -> Self {
        self.with(|put| put.prev_kv = true)
    }
}

impl Call<DeleteRangeRequest> {
    /// Treats the key as a prefix and deletes all matching keys. An empty prefix matches every key.
    pub fn prefix(self) -> Self {
        self.with(|range| {
            (range.key, range.range_end) = prefix_range(std::mem::take(&mut range.key))
        })
    }

    /// Deletes the range from the key up to, but not including, `end`.
    pub fn until(self, end: impl Into<Vec<u8>>) -> Self {
        self.with(|range| range.range_end = end.into())
    }

    /// Includes the deleted key-value pairs in the response.
    pub fn prev_kv(self) -> Self {
        self.with(|range| range.prev_kv = true)
    }
}

impl Call<TxnRequest> {
    /// Adds a condition. The transaction succeeds only if all conditions are true. See [`compare`](crate::compare).
    pub fn when(self, condition: Compare) -> Self {
        self.with(|txn| txn.compare.push(condition))
    }

    /// Adds an operation to run if all conditions are true.
    pub fn then(self, operation: impl Into<Operation>) -> Self {
        self.with(|txn| txn.success.push(operation.into()))
    }

    /// Adds an operation to run if any condition is false.
    pub fn otherwise(self, operation: impl Into<Operation>) -> Self {
        self.with(|txn| txn.failure.push(operation.into()))
    }
}
