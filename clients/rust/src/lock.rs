//! Distributed locks and leader elections. Both follow etcd's recipes and interoperate with etcd clients.

use crate::client::Client;
use crate::error::{Error, Result};
use crate::lease::Lease;
use crate::messages::{Compare, EventType, KeyValue, WatchFilter};
use crate::place::{Place, oldest};
use futures_core::Stream;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::sync::mpsc;

impl Lease {
    /// Waits to acquire the named lock with this lease. Dropping the future removes the caller from the queue.
    ///
    /// Tasks may share a lease. If two of them request the same lock, the second waits until the first has released
    /// it.
    ///
    /// # Errors
    /// Fails if the lease has been lost or the cluster does not respond.
    pub async fn lock(&self, name: impl AsRef<[u8]>) -> Result<Lock> {
        Ok(Lock { place: Place::acquire(self, name.as_ref(), Vec::new()).await? })
    }

    /// Acquires the lock if it is free.
    ///
    /// # Errors
    /// Fails if the lease has been lost or the cluster does not respond.
    pub async fn try_lock(&self, name: impl AsRef<[u8]>) -> Result<Option<Lock>> {
        Ok(Place::try_acquire(self, name.as_ref()).await?.map(|place| Lock { place }))
    }

    /// Campaigns in the named election with this lease, and waits until elected. Other clients can read `value`.
    /// Dropping the future withdraws from the election.
    ///
    /// # Errors
    /// Fails if the lease has been lost or the cluster does not respond.
    pub async fn campaign(
        &self,
        name: impl AsRef<[u8]>,
        value: impl Into<Vec<u8>>,
    ) -> Result<Leadership> {
        Ok(Leadership { place: Place::acquire(self, name.as_ref(), value.into()).await? })
    }
}

/// An acquired lock, which remains valid for as long as its lease is alive. Dropping this handle releases the lock
/// in the background.
#[derive(Debug)]
#[must_use = "a lock is released when it is dropped"]
pub struct Lock {
    place: Place,
}

impl Lock {
    /// Returns the fencing token. The token increases with each new owner, so the protected resource can reject
    /// requests from a previous owner.
    pub fn fencing_token(&self) -> i64 {
        self.place.token()
    }

    /// Returns the key that represents this lock.
    pub fn key(&self) -> &[u8] {
        self.place.key()
    }

    /// Returns a transaction condition that is true only while this lock is held.
    pub fn is_owner(&self) -> Compare {
        self.place.is_owner()
    }

    /// Returns true if the lock has not been released and its lease is still alive, as far as this process knows.
    pub fn is_held(&self) -> bool {
        self.place.is_held()
    }

    /// Releases the lock to the next contender.
    ///
    /// # Errors
    /// Fails if the cluster does not respond. In that case, the client keeps retrying for as long as the lease is
    /// alive.
    pub async fn release(self) -> Result<()> {
        self.unlock().await
    }

    /// Releases the lock without consuming the handle. After an error, call this method again to wait for the
    /// release that is already in progress.
    ///
    /// # Errors
    /// Returns the same errors as [`Lock::release`].
    pub async fn unlock(&self) -> Result<()> {
        self.place.leave().await
    }
}

/// A handle held by the winner of an election. The leadership remains valid for as long as its lease is alive.
/// Dropping the handle resigns in the background.
#[derive(Debug)]
#[must_use = "who drops it resigns"]
pub struct Leadership {
    place: Place,
}

impl Leadership {
    /// Returns the fencing token. The token increases with each new leader, so other systems can reject writes from
    /// a previous leader.
    pub fn fencing_token(&self) -> i64 {
        self.place.token()
    }

    /// Returns the key that represents this leader.
    pub fn key(&self) -> &[u8] {
        self.place.key()
    }

    /// Returns a transaction condition that is true only while this candidate is the leader.
    pub fn is_owner(&self) -> Compare {
        self.place.is_owner()
    }

    /// Returns true if this leader has not resigned and its lease is still alive, as far as this process knows.
    pub fn is_held(&self) -> bool {
        self.place.is_held()
    }

    /// Publishes a new value for this leader.
    ///
    /// # Errors
    /// Fails if this candidate is no longer the leader or the cluster does not respond.
    pub async fn proclaim(&self, value: impl Into<Vec<u8>>) -> Result<()> {
        self.place.say(value.into()).await
    }

    /// Gives up leadership so that another candidate can be elected.
    ///
    /// # Errors
    /// Fails if the cluster does not respond. In that case, the client keeps retrying for as long as the lease is
    /// alive.
    pub async fn resign(self) -> Result<()> {
        self.place.leave().await
    }
}

impl Client {
    /// Returns the key and published value of an election's current leader, or `None` if there is no leader.
    ///
    /// # Errors
    /// Fails if the cluster does not respond.
    pub async fn leader(&self, name: impl AsRef<[u8]>) -> Result<Option<KeyValue>> {
        let found = self.call(oldest(name.as_ref())).await?;
        Ok(found.kvs.into_iter().next())
    }

    /// Observes an election. The returned stream yields the current leader's key, and yields again whenever the
    /// leader or its value changes.
    pub fn observe(&self, name: impl AsRef<[u8]>) -> Leaders {
        let (sender, leaders) = mpsc::channel(1);
        let (client, name) = (self.clone(), name.as_ref().to_vec());
        self.runtime.spawn(async move {
            tokio::select! {
                Err(error) = observe(&client, &name, &sender) => drop(sender.send(Err(error)).await),
                () = sender.closed() => {}
            }
        });
        Leaders { leaders }
    }
}

/// A stream of an election's successive leaders. The stream ends after the first error.
#[derive(Debug)]
pub struct Leaders {
    leaders: mpsc::Receiver<Result<KeyValue>>,
}

impl Leaders {
    /// Waits for a new leader or for a change in the leader's value. Returns `None` once the stream has ended.
    pub async fn next(&mut self) -> Option<Result<KeyValue>> {
        self.leaders.recv().await
    }
}

impl Stream for Leaders {
    type Item = Result<KeyValue>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.leaders.poll_recv(context)
    }
}

async fn observe(
    client: &Client,
    name: &[u8],
    leaders: &mpsc::Sender<Result<KeyValue>>,
) -> Result<()> {
    loop {
        match observe_one(client, name, leaders).await {
            Err(error) if error.is_compacted() => {}
            result => result?,
        }
    }
}

/// Reports one leader's initial value and every update to it, until that leader's key is deleted.
async fn observe_one(
    client: &Client,
    name: &[u8],
    leaders: &mpsc::Sender<Result<KeyValue>>,
) -> Result<()> {
    let found = client.call(oldest(name)).await?;
    let mut revision = found.header.revision;
    let mut leader = found.kvs.into_iter().next();
    if leader.is_none() {
        let watch = client.watch([name, b"/"].concat()).prefix().from_revision(revision + 1);
        let first = watch.without(WatchFilter::NoDelete).await?.events().next().await;
        leader = first.transpose()?.map(|event| event.kv);
        revision = leader.as_ref().map_or(0, |leader| leader.mod_revision);
    }
    let Some(leader) = leader else {
        return Err(Error::closed());
    };
    let watch = client.watch(leader.key.clone()).from_revision(revision + 1);
    let _ = leaders.send(Ok(leader)).await;
    let mut events = watch.await?.events();
    while let Some(event) = events.next().await.transpose()? {
        if event.kind == EventType::Delete {
            return Ok(());
        }
        let _ = leaders.send(Ok(event.kv)).await;
    }
    Err(Error::closed())
}
