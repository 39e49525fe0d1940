//! The public client API, and the background task that drives the client's session.

use crate::call::Call;
use crate::error::{Error, Result, Retry};
use crate::link::Link;
use crate::messages::{DeleteRangeRequest, PutRequest, PutTTLRequest, RangeRequest};
use crate::messages::{Message, StatusRequest, TxnRequest};
use crate::options::Options;
use crate::request::Request;
use crate::search::Search;
use crate::session::{Credit, Exchange, Guarantee, Session, Stream};
use crate::watch::OpenWatch;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until, timeout, timeout_at};

/// The maximum number of commands to process before polling the socket again.
const COMMANDS_PER_TURN: usize = 256;
/// How long a closed client keeps trying to flush its unsent frames.
const FAREWELL: Duration = Duration::from_secs(1);
const FAR: Duration = Duration::from_secs(86_400);

/// A command sent from a client handle to the background task. The number of queued commands is bounded by the limit
/// on outstanding calls and by the number of watch responses read.
pub(crate) enum Command {
    Exchange(Exchange),
    /// A caller has stopped waiting for a response.
    Reap,
    Watch(u64, Box<Stream>),
    Consume {
        watch: u64,
        stream_id: u64,
        responses: i64,
        credit: Credit,
    },
    RequestProgress(u64),
    CloseWatch(u64),
    ChangeMember,
    Close,
}

/// A client for a zetcd cluster. All clones share one connection, which is closed when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct Client {
    pub(crate) commands: mpsc::UnboundedSender<Command>,
    pub(crate) runtime: Handle,
    pub(crate) guarantee: Arc<Guarantee>,
    places: Arc<Semaphore>,
    watches: Arc<AtomicU64>,
    timeout: Duration,
}

impl Client {
    /// Creates a client for the given member endpoints (see [`Options::new`]). The client connects on first use.
    ///
    /// # Errors
    /// Fails if an endpoint cannot be parsed or there is no tokio runtime.
    pub fn new(endpoints: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Self> {
        Self::with(Options::new(endpoints)?)
    }

    /// Creates a client with the given options.
    ///
    /// # Errors
    /// Fails if the options are incomplete or there is no tokio runtime.
    pub fn with(options: Options) -> Result<Self> {
        options.check()?;
        let runtime = Handle::try_current();
        let runtime = runtime.map_err(|_| Error::invalid("a client needs a tokio runtime"))?;
        let (commands, receiver) = mpsc::unbounded_channel();
        let session = Session::new(options.clone(), Instant::now());
        let client = Self {
            commands,
            guarantee: session.guarantee(),
            places: Arc::new(Semaphore::new(options.calls_max)),
            watches: Arc::default(),
            timeout: options.timeout,
            runtime: runtime.clone(),
        };
        runtime.spawn(serve(session, options, receiver));
        Ok(client)
    }

    /// Reads a key. Options can be chained, as in `client.get("a").serializable().await`.
    pub fn get(&self, key: impl Into<Vec<u8>>) -> Call<RangeRequest> {
        self.call(RangeRequest::new(key))
    }

    /// Writes a key.
    pub fn put(&self, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Call<PutRequest> {
        self.call(PutRequest::new(key, value))
    }

    /// Writes a key that expires after `ttl` unless it is written again.
    pub fn put_for(
        &self,
        ttl: Duration,
        key: impl Into<Vec<u8>>,
        value: impl Into<Vec<u8>>,
    ) -> Call<PutTTLRequest> {
        let (key, value, ttl) = (key.into(), value.into(), whole_seconds(ttl));
        self.call(PutTTLRequest { key, value, ttl, ..Default::default() })
    }

    /// Deletes a key.
    pub fn delete(&self, key: impl Into<Vec<u8>>) -> Call<DeleteRangeRequest> {
        self.call(DeleteRangeRequest::new(key))
    }

    /// Starts building a transaction, as in `client.txn().when(…).then(…).otherwise(…).await`.
    pub fn txn(&self) -> Call<TxnRequest> {
        self.call(TxnRequest::default())
    }

    /// Watches a key. By default, the watch reports only future changes.
    pub fn watch(&self, key: impl Into<Vec<u8>>) -> OpenWatch {
        OpenWatch::new(self.clone(), key.into())
    }

    /// Requests the status of the member that this client is connected to. This works even if there is no leader.
    pub fn status(&self) -> Call<StatusRequest> {
        self.call(StatusRequest {})
    }

    /// Prepares a call for an arbitrary protocol request.
    pub fn call<R: Request>(&self, request: R) -> Call<R> {
        Call::new(self.clone(), request)
    }

    /// Returns whether writes with an unknown outcome are fenced. A fenced write is either applied before this
    /// client's next read or write, or never applied at all. Returns false before the client's first request, and
    /// while the cluster offers no fences.
    pub fn has_fence(&self) -> bool {
        self.guarantee.has_fence()
    }

    /// Switches to another member, unless a write is in flight. Watches resume on the new member.
    pub fn change_member(&self) {
        let _ = self.commands.send(Command::ChangeMember);
    }

    /// Closes the connection for all clones. Any calls and watches that are still active will fail.
    pub fn close(&self) {
        let _ = self.commands.send(Command::Close);
    }

    pub(crate) fn deadline(&self, timeout: Option<Duration>) -> Instant {
        Instant::now() + timeout.unwrap_or(self.timeout).min(FAR)
    }

    pub(crate) fn next_watch(&self) -> u64 {
        self.watches.fetch_add(1, Ordering::Relaxed)
    }

    pub(crate) async fn send<R: Request>(
        &self,
        request: R,
        timeout: Option<Duration>,
    ) -> Result<R::Response> {
        let deadline = self.deadline(timeout);
        let place = timeout_at(deadline, Arc::clone(&self.places).acquire_owned()).await;
        let Ok(Ok(place)) = place else {
            return Err(Error::timed_out());
        };
        self.exchange(request, deadline, Some(place)).await
    }

    /// Sends a request and waits for the response. A call made without a permit bypasses the `calls_max` limit, so
    /// it does not wait for other calls.
    pub(crate) async fn exchange<R: Request>(
        &self,
        request: R,
        deadline: Instant,
        place: Option<OwnedSemaphorePermit>,
    ) -> Result<R::Response> {
        let is_repeatable = request.is_repeatable();
        let (answer, mut waiting) = Waiting::new(self);
        let exchange = Exchange::new(request.into(), deadline, is_repeatable, answer);
        let exchange = Exchange { _place: place, ..exchange };
        if self.commands.send(Command::Exchange(exchange)).is_err() {
            return Err(Error::closed());
        }
        let answer = (&mut waiting.answer).await;
        waiting.is_over = true;
        match answer {
            Ok(message) => {
                let response = R::Response::try_from(message?);
                response.map_err(|_| Error::bad_answer(is_repeatable))
            }
            // The session's runtime has shut down, and the request may or may not have been sent.
            Err(_) if is_repeatable => Err(Error::closed()),
            Err(_) => Err(Error::closed().with_retry(Retry::Ambiguous)),
        }
    }
}

/// A drop guard that notifies the background task when the caller stops waiting for a response.
struct Waiting {
    answer: oneshot::Receiver<Result<Message>>,
    commands: mpsc::UnboundedSender<Command>,
    is_over: bool,
}

impl Waiting {
    fn new(client: &Client) -> (oneshot::Sender<Result<Message>>, Self) {
        let (sender, answer) = oneshot::channel();
        let commands = client.commands.clone();
        (sender, Self { answer, commands, is_over: false })
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        if !self.is_over {
            self.answer.close();
            let _ = self.commands.send(Command::Reap);
        }
    }
}

/// Converts a duration to seconds, rounding up so that nothing expires earlier than requested.
pub(crate) fn whole_seconds(time: Duration) -> i64 {
    let seconds = time.as_secs().saturating_add(u64::from(time.subsec_nanos() > 0));
    i64::try_from(seconds).unwrap_or(i64::MAX)
}

/// Drives a client's session until all handles to the client have been dropped.
async fn serve(
    mut session: Session,
    options: Options,
    mut commands: mpsc::UnboundedReceiver<Command>,
) {
    let mut link = Link::new(options.clone());
    let (mut search, mut search_link) = (Search::new(options.clone()), Link::new(options));
    let mut is_closed = false;
    while !is_closed {
        if let Some((origin, route)) = session.redirected.take() {
            search.begin(origin, route, Instant::now());
        }
        if let Some((origin, endpoint)) = search.found.take() {
            session.move_to(endpoint, origin, Instant::now());
        }
        link.follow(&mut session, Instant::now());
        search_link.follow(&mut search, Instant::now());
        if link.is_stale(&session) || search_link.is_stale(&search) {
            continue;
        }
        let wake_at = session.wake_at().into_iter().chain(search.wake_at).min();
        let wake_at = wake_at.unwrap_or_else(|| Instant::now() + FAR);
        let mut first = None;
        tokio::select! {
            // Process responses before timers, so that a call does not time out when its response has already
            // arrived.
            biased;
            ready = search_link.ready() => search_link.on_ready(ready, &mut search, Instant::now()),
            ready = link.ready() => link.on_ready(ready, &mut session, Instant::now()),
            command = commands.recv(), if !link.is_congested() => {
                is_closed = command.is_none();
                first = command;
            }
            () = sleep_until(wake_at) => {}
        }
        link.share_thread().await;
        search_link.share_thread().await;
        let now = Instant::now();
        search.handle_timer(now);
        if session.has_overslept(now) {
            // First process any frames that arrived during the pause.
            yield_now().await;
            link.serve(&mut session, now);
        }
        session.wake(now);
        for _ in 0..COMMANDS_PER_TURN {
            let next = first.take().or_else(|| match link.is_congested() {
                true => None,
                false => commands.try_recv().ok(),
            });
            match next {
                Some(Command::Close) => is_closed = true,
                // Read the clock again, because the call may have been created after this iteration began. A stale
                // time would extend its deadline.
                Some(command) => obey(&mut session, command, Instant::now()),
                None => break,
            }
        }
        if session.wake_at().is_some_and(|at| at <= now) {
            session.handle_timer(now);
        }
    }
    drop(search_link);
    commands.close();
    while let Ok(command) = commands.try_recv() {
        obey(&mut session, command, Instant::now());
    }
    session.close();
    link.follow(&mut session, Instant::now());
    let _ = timeout(FAREWELL, async {
        while link.is_sending() && link.ready().await.is_ok() {
            link.serve(&mut session, Instant::now());
            link.follow(&mut session, Instant::now());
            link.share_thread().await;
        }
    })
    .await;
}

fn obey(session: &mut Session, command: Command, now: Instant) {
    match command {
        Command::Exchange(exchange) => session.submit(exchange, now),
        Command::Reap => session.reap(now),
        Command::Watch(watch, stream) => session.watch(watch, *stream, now),
        Command::Consume { watch, stream_id, responses, credit } => {
            session.consume(watch, stream_id, responses, credit);
        }
        Command::RequestProgress(watch) => session.request_progress(watch),
        Command::CloseWatch(watch) => session.close_watch(watch),
        Command::ChangeMember => session.change_member(now),
        Command::Close => {}
    }
}

#[cfg(test)]
mod tests {
    use super::{Duration, whole_seconds};

    #[test]
    fn seconds_round_up_without_overflow() {
        assert_eq!(whole_seconds(Duration::from_millis(1_001)), 2);
        assert_eq!(whole_seconds(Duration::MAX), i64::MAX);
    }
}
