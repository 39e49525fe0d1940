//! Locks, and elections of one leader. Both are those of etcd, and work together with its.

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
    /// Waits until this lease has the lock of that name. Dropping the future leaves the queue.
    ///
    /// Tasks may share a lease: the second one waits until the first has released the lock.
    ///
    /// # Errors
    /// The lease has ended, or the cluster does not answer.
    pub async fn lock(&self, name: impl AsRef<[u8]>) -> Result<Lock> {
        Ok(Lock { place: Place::acquire(self, name.as_ref(), Vec::new()).await? })
    }

    /// Takes the lock if nobody has it.
    ///
    /// # Errors
    /// The lease has ended, or the cluster does not answer.
    pub async fn try_lock(&self, name: impl AsRef<[u8]>) -> Result<Option<Lock>> {
        Ok(Place::try_acquire(self, name.as_ref()).await?.map(|place| Lock { place }))
    }

    /// Waits until this lease leads the election of that name; `value` is what it says to others.
    /// Dropping the future leaves the queue.
    ///
    /// # Errors
    /// The lease has ended, or the cluster does not answer.
    pub async fn campaign(
        &self,
        name: impl AsRef<[u8]>,
        value: impl Into<Vec<u8>>,
    ) -> Result<Leadership> {
        Ok(Leadership { place: Place::acquire(self, name.as_ref(), value.into()).await? })
    }
}

/// A lock that is held, as long as its lease lives. Dropping it releases it in the background.
#[derive(Debug)]
#[must_use = "a lock is released when it is dropped"]
pub struct Lock {
    place: Place,
}

impl Lock {
    /// Grows with every owner. What the lock protects can refuse an owner that was overtaken.
    pub fn fencing_token(&self) -> i64 {
        self.place.token()
    }

    /// The key that stands for it.
    pub fn key(&self) -> &[u8] {
        self.place.key()
    }

    /// The condition of a transaction that shall only succeed while this is the owner.
    pub fn is_owner(&self) -> Compare {
        self.place.is_owner()
    }

    /// Whether it is not given up and its lease lives, as far as this process knows.
    pub fn is_held(&self) -> bool {
        self.place.is_held()
    }

    /// Lets the next one have it.
    ///
    /// # Errors
    /// The cluster does not answer. The client then keeps trying while the lease lives.
    pub async fn release(self) -> Result<()> {
        self.unlock().await
    }

    /// Releases it and keeps the handle. After an error, call it again to wait for the same release.
    ///
    /// # Errors
    /// As [`Lock::release`].
    pub async fn unlock(&self) -> Result<()> {
        self.place.leave().await
    }
}

/// The lead in an election, as long as its lease lives. Dropping it resigns in the background.
#[derive(Debug)]
#[must_use = "who drops it resigns"]
pub struct Leadership {
    place: Place,
}

impl Leadership {
    /// Grows with every leader. What the leader writes to can refuse one that was overtaken.
    pub fn fencing_token(&self) -> i64 {
        self.place.token()
    }

    /// The key that stands for it.
    pub fn key(&self) -> &[u8] {
        self.place.key()
    }

    /// The condition of a transaction that shall only succeed while this is the owner.
    pub fn is_owner(&self) -> Compare {
        self.place.is_owner()
    }

    /// Whether it is not given up and its lease lives, as far as this process knows.
    pub fn is_held(&self) -> bool {
        self.place.is_held()
    }

    /// Says something else to others.
    ///
    /// # Errors
    /// It does not lead any more, or the cluster does not answer.
    pub async fn proclaim(&self, value: impl Into<Vec<u8>>) -> Result<()> {
        self.place.say(value.into()).await
    }

    /// Lets another one lead.
    ///
    /// # Errors
    /// The cluster does not answer. The client then keeps trying while the lease lives.
    pub async fn resign(self) -> Result<()> {
        self.place.leave().await
    }
}

impl Client {
    /// Returns the key of an election's leader, whose value is what it says; `None` if nobody leads.
    ///
    /// # Errors
    /// The cluster does not answer.
    pub async fn leader(&self, name: impl AsRef<[u8]>) -> Result<Option<KeyValue>> {
        let found = self.call(oldest(name.as_ref())).await?;
        Ok(found.kvs.into_iter().next())
    }

    /// Observes an election: the leader's key, now and whenever it or its value changes.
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

/// The leaders of an election, one after the other. It ends after an error.
#[derive(Debug)]
pub struct Leaders {
    leaders: mpsc::Receiver<Result<KeyValue>>,
}

impl Leaders {
    /// Waits for the next leader, or for another value of the same one; `None` after the end.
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

/// Follows one leader from its first word to its end.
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
