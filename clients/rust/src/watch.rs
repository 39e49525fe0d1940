//! Watches, which stream key changes and resume after a reconnect or failover.

use crate::client::{Client, Command};
use crate::error::{Error, Result};
use crate::messages::{Event, WatchCreateRequest, WatchFilter, WatchResponse};
use crate::request::prefix_range;
use crate::session::{Credit, Delivery, Stream as Core};
use futures_core::Stream;
use std::collections::VecDeque;
use std::future::{Future, IntoFuture, poll_fn};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// A builder for a watch. Await it to start the watch.
#[derive(Clone, Debug)]
#[must_use = "a watch only begins when it is awaited"]
pub struct OpenWatch {
    client: Client,
    request: WatchCreateRequest,
    timeout: Option<Duration>,
}

impl OpenWatch {
    pub(crate) fn new(client: Client, key: Vec<u8>) -> Self {
        // Keep frames small by having the server split large revisions into fragments, which the client reassembles.
        let request = WatchCreateRequest { key, fragment: true, ..Default::default() };
        Self { client, request, timeout: None }
    }

    /// Watches all keys that have the given key as a prefix. An empty prefix matches every key.
    pub fn prefix(mut self) -> Self {
        (self.request.key, self.request.range_end) = prefix_range(self.request.key);
        self
    }

    /// Watches the range from the given key up to, but not including, `end`.
    pub fn until(mut self, end: impl Into<Vec<u8>>) -> Self {
        self.request.range_end = end.into();
        self
    }

    /// Starts the watch at the given revision, which may be in the past or in the future.
    pub fn from_revision(mut self, revision: i64) -> Self {
        self.request.start_revision = revision;
        self
    }

    /// Includes the previous key-value pair in each event.
    pub fn prev_kv(mut self) -> Self {
        self.request.prev_kv = true;
        self
    }

    /// Requests periodic progress notifications, even when there are no events.
    pub fn progress_notify(mut self) -> Self {
        self.request.progress_notify = true;
        self
    }

    /// Makes the watch fail with [`Reason::NoLeader`](crate::Reason::NoLeader) if its member has been without a
    /// leader for some time. The next watch then starts on a different member. Without this option, the watch simply
    /// receives no events while there is no leader.
    pub fn need_leader(mut self) -> Self {
        self.request.need_leader = true;
        self
    }

    /// Filters out events of the given kind.
    pub fn without(mut self, kind: WatchFilter) -> Self {
        self.request.filters.push(kind);
        self
    }

    /// Sets how long to wait for the cluster to create the watch.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    async fn open(self) -> Result<Watch> {
        let Self { client, request, timeout } = self;
        let (reader, deliveries) = mpsc::unbounded_channel();
        let (creation, created) = oneshot::channel();
        let watch = client.next_watch();
        let next_revision = request.start_revision;
        let core = Core::new(request, reader, (creation, client.deadline(timeout)));
        let command = Command::Watch(watch, Box::new(core));
        client.commands.send(command).map_err(|_| Error::closed())?;
        let read = (0, 0, Credit::default());
        // From this point on, dropping the future closes the watch.
        let mut watch =
            Watch { client, watch, deliveries, read, created_revision: 0, next_revision };
        watch.created_revision = created.await.map_err(|_| Error::closed())??;
        if next_revision <= 0 {
            watch.next_revision = watch.created_revision + 1;
        }
        Ok(watch)
    }
}

impl IntoFuture for OpenWatch {
    type Output = Result<Watch>;
    type IntoFuture = Pin<Box<dyn Future<Output = Result<Watch>> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.open())
    }
}

/// A stream of watch responses. Each response contains all events for one or more revisions.
///
/// A watch resumes after a reconnect without missing or duplicating events. The stream ends after an error, such as
/// [`ErrorKind::Compacted`](crate::ErrorKind::Compacted) if the history that it needs has been compacted. A watch
/// that is not being read does not block other watches. Dropping a watch cancels it.
#[derive(Debug)]
pub struct Watch {
    client: Client,
    watch: u64,
    deliveries: mpsc::UnboundedReceiver<Result<Delivery>>,
    /// The stream id, count and credit of the responses that have been read but not yet reported to the session.
    read: (u64, i64, Credit),
    created_revision: i64,
    next_revision: i64,
}

impl Watch {
    /// Waits for the next response. Returns `None` once the watch has terminated.
    pub async fn next(&mut self) -> Option<Result<WatchResponse>> {
        poll_fn(|context| self.poll(context)).await
    }

    /// Converts the watch into a stream of individual events.
    pub fn events(self) -> Events {
        Events { watch: self, unread: VecDeque::new() }
    }

    /// Returns the store revision at the time the watch was created.
    pub fn created_revision(&self) -> i64 {
        self.created_revision
    }

    /// Returns the first revision that has not been fully read. A new watch can resume from this revision.
    pub fn next_revision(&self) -> i64 {
        self.next_revision
    }

    /// Requests a progress notification: a response with no events, confirming that all events up to its revision
    /// have been sent. No notification is sent while the watch is catching up.
    pub fn request_progress(&self) {
        let _ = self.client.commands.send(Command::RequestProgress(self.watch));
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<WatchResponse>>> {
        let delivery = match ready!(self.deliveries.poll_recv(context)) {
            Some(Ok(delivery)) => delivery,
            Some(Err(error)) => return Poll::Ready(Some(Err(error))),
            None => return Poll::Ready(None),
        };
        if delivery.stream_id != self.read.0 {
            self.report();
            self.read.0 = delivery.stream_id;
        }
        self.read.1 += 1;
        self.read.2.add(delivery.credit);
        if self.read.2.is_due() {
            self.report();
        }
        let revision = delivery.response.header.revision;
        self.next_revision = self.next_revision.max(revision.saturating_add(1));
        Poll::Ready(Some(Ok(delivery.response)))
    }

    /// Reports the consumed responses to the session so that it can grant more credit.
    fn report(&mut self) {
        let (stream_id, responses, credit) = self.read;
        self.read = (stream_id, 0, Credit::default());
        if responses > 0 {
            let watch = self.watch;
            let command = Command::Consume { watch, stream_id, responses, credit };
            let _ = self.client.commands.send(command);
        }
    }
}

impl Stream for Watch {
    type Item = Result<WatchResponse>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll(context)
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let _ = self.client.commands.send(Command::CloseWatch(self.watch));
    }
}

/// A stream of the individual events from a [`Watch`].
#[derive(Debug)]
pub struct Events {
    watch: Watch,
    unread: VecDeque<Event>,
}

impl Events {
    /// Waits for the next event. Returns `None` once the watch has terminated.
    pub async fn next(&mut self) -> Option<Result<Event>> {
        poll_fn(|context| self.poll(context)).await
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<Event>>> {
        loop {
            if let Some(event) = self.unread.pop_front() {
                return Poll::Ready(Some(Ok(event)));
            }
            match ready!(self.watch.poll(context)) {
                Some(Ok(response)) => self.unread = response.events.into(),
                Some(Err(error)) => return Poll::Ready(Some(Err(error))),
                None => return Poll::Ready(None),
            }
        }
    }
}

impl Stream for Events {
    type Item = Result<Event>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll(context)
    }
}
