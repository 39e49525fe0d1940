//! Integration tests against a real cluster. Start `make run` in another terminal, then run
//! `cargo test --test cluster -- --ignored`.
//!
//! Set `ZETCD_ENDPOINTS` to use different members. With the `curve` feature, set `ZETCD_MEMBER_KEYS` to the path of
//! a file containing their public keys.

use std::sync::Mutex;
use std::time::Duration;
use zetcd::compare::{create_revision, value};
use zetcd::messages::{EventType, PutRequest, RangeRequest};
use zetcd::{Client, Options, Reason, Result};

const LOCAL: &str = "127.0.0.1:2382";
const TTL: Duration = Duration::from_secs(10);

fn client() -> Client {
    let endpoints = std::env::var("ZETCD_ENDPOINTS").unwrap_or_else(|_| LOCAL.to_owned());
    let options = Options::new([endpoints]).expect("endpoints").timeout(Duration::from_secs(20));
    #[cfg(feature = "curve")]
    let options = match std::env::var("ZETCD_MEMBER_KEYS") {
        Ok(file) => {
            let keys = std::fs::read_to_string(file).expect("the file of keys");
            options.keys(zetcd::Key::public_keys(&keys).expect("keys"), None)
        }
        Err(_) => options,
    };
    Client::with(options).expect("a client")
}

/// Returns a name that is unique to this test run.
fn unique(name: &str) -> String {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    format!("rust/{name}/{}", now.expect("a clock").as_nanos())
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn keys_are_written_read_and_deleted() -> Result<()> {
    let (client, key) = (client(), unique("keys"));
    for number in 0..5 {
        client.put(format!("{key}/{number}"), number.to_string()).await?;
    }
    let found = client.get(format!("{key}/")).prefix().limit(2).await?;
    assert_eq!((found.kvs.len(), found.count, found.more), (2, 5, true));
    let swap = client.txn().when(value(format!("{key}/0")).equals("0"));
    let swap = swap.then(PutRequest::new(format!("{key}/0"), "swapped"));
    let swap = swap.otherwise(RangeRequest::new(format!("{key}/0")));
    assert!(swap.clone().await?.succeeded);
    assert!(!swap.await?.succeeded);
    assert_eq!(client.delete(format!("{key}/")).prefix().await?.deleted, 5);
    let error = client.put("", "1").await.expect_err("no key is empty");
    assert_eq!(error.reason(), Some(Reason::EmptyKey));
    Ok(())
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn a_watch_goes_on_while_members_change() -> Result<()> {
    let (client, key) = (client(), unique("watch"));
    let first = client.put(&*key, "0").await?.header.revision;
    let mut events = client.watch(&*key).from_revision(first).await?.events();
    for number in 0..50 {
        if number > 0 {
            client.put(&*key, number.to_string()).await?;
        }
        if number % 10 == 5 {
            client.change_member();
        }
    }
    client.delete(&*key).await?;
    for number in 0..50 {
        let event = events.next().await.expect("it goes on")?;
        assert_eq!(event.kv.value, number.to_string().into_bytes());
    }
    assert_eq!(events.next().await.expect("it goes on")?.kind, EventType::Delete);
    Ok(())
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn a_lock_has_one_owner_and_its_token_grows() -> Result<()> {
    let (client, name) = (client(), unique("lock"));
    let (one, other) = (client.lease(TTL).await?, client.lease(TTL).await?);
    let lock = one.lock(&name).await?;
    assert!(other.try_lock(&name).await?.is_none());
    let waiting = {
        let (other, name) = (other.clone(), name.clone());
        tokio::spawn(async move { other.lock(&name).await })
    };
    let contenders = client.get(format!("{name}/")).prefix().count_only();
    while contenders.clone().await?.count < 2 {}
    let token = lock.fencing_token();
    let fenced = client.txn().when(create_revision(lock.key()).equals(token));
    assert!(fenced.clone().await?.succeeded);
    drop(lock);
    let next = waiting.await.expect("the task")?;
    assert!(next.fencing_token() > token && next.is_held());
    assert!(!fenced.await?.succeeded);

    // A contender that abandons its attempt must leave the queue.
    let mut third = Box::pin(one.lock(&name));
    tokio::select! {
        _ = &mut third => panic!("two owners"),
        () = async { while contenders.clone().await.map_or(0, |found| found.count) < 2 {} } => {}
    }
    drop(third);
    while contenders.clone().await?.count > 1 {}
    next.release().await?;
    one.revoke().await?;
    other.revoke().await
}

struct Lines(Mutex<Vec<String>>);

impl log::Log for Lines {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        self.0.lock().expect("the lines").push(record.args().to_string());
    }

    fn flush(&self) {}
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn a_key_of_no_contender_blocks_a_lock_and_is_named_once() -> Result<()> {
    static LINES: Lines = Lines(Mutex::new(Vec::new()));
    log::set_logger(&LINES).expect("the only logger");
    log::set_max_level(log::LevelFilter::Warn);
    let (client, name) = (client(), unique("foreign"));
    let (one, other) = (client.lease(TTL).await?, client.lease(TTL).await?);
    let lock = one.lock(&name).await?;
    assert!(other.try_lock(&name).await?.is_none());
    client.put(format!("{name}/host-1"), "ready").lease(one.id()).await?;
    lock.release().await?;
    for _ in 0..2 {
        assert!(other.try_lock(&name).await?.is_none());
    }
    let mut lines = LINES.0.lock().expect("the lines").clone();
    lines.retain(|line| line.contains(&name));
    assert!(lines.len() == 1 && lines[0].contains("/host-1"), "{lines:?}");
    one.revoke().await?;
    other.revoke().await
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn one_lease_holds_a_lock_once() -> Result<()> {
    let (client, name) = (client(), unique("once"));
    let lease = client.lease(Duration::from_mins(10)).await?;
    let first = lease.lock(&name).await?;
    assert!(lease.try_lock(&name).await?.is_none());
    let (second, released) = tokio::join!(lease.lock(&name), first.unlock());
    let second = released.and(second)?;
    assert!(second.is_held() && !first.is_held());
    assert!(client.txn().when(second.is_owner()).await?.succeeded);
    assert!(!client.txn().when(first.is_owner()).await?.succeeded);
    let (third, revoked) = tokio::join!(lease.lock(&name), lease.clone().revoke());
    assert_eq!(third.expect_err("the lease has ended").kind(), zetcd::ErrorKind::LeaseLost);
    assert!(!second.is_held());
    revoked.and(second.release().await)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a cluster"]
async fn a_dropped_lock_does_not_release_the_next_one() -> Result<()> {
    let (client, name) = (client(), unique("again"));
    let lease = client.lease(Duration::from_mins(10)).await?;
    // A tokio worker runs the most recently spawned task first.
    let rounds = tokio::spawn(async move {
        for _ in 0..10 {
            let _ = tokio::time::timeout(Duration::ZERO, lease.lock(&name)).await;
            let lock = lease.lock(&name).await?;
            let fenced =
                client.txn().when(create_revision(lock.key()).equals(lock.fencing_token()));
            assert!(fenced.then(PutRequest::new(&*name, "1")).await?.succeeded, "the key is gone");
        }
        lease.revoke().await
    });
    rounds.await.expect("the task")
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn an_election_has_one_leader_that_others_observe() -> Result<()> {
    let (client, name) = (client(), unique("election"));
    let mut leaders = client.observe(&name);
    assert_eq!(client.leader(&name).await?, None);
    let lease = client.lease(TTL).await?;
    let lead = lease.campaign(&name, "one").await?;
    assert_eq!(leaders.next().await.expect("a leader")?.value, b"one");
    lead.proclaim("two").await?;
    assert_eq!(leaders.next().await.expect("a leader")?.value, b"two");
    lease.revoke().await?;
    let error = lead.proclaim("three").await.expect_err("it has ended");
    assert_eq!(error.reason(), Some(Reason::ElectionNotLeader));
    Ok(())
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn a_key_ends_with_its_time() -> Result<()> {
    let (client, key) = (client(), unique("ttl"));
    let put = client.put_for(Duration::from_secs(2), &*key, "1").await?;
    let mut events = client.watch(&*key).from_revision(put.header.revision + 1).await?.events();
    assert_eq!(events.next().await.expect("it goes on")?.kind, EventType::Delete);
    let error = client.keep_alive(put.id).await.expect_err("it has ended");
    assert_eq!(error.kind(), zetcd::ErrorKind::LeaseLost);
    Ok(())
}

#[tokio::test]
#[ignore = "needs a cluster"]
async fn an_attempt_that_is_dropped_at_any_await_leaves_no_lock() -> Result<()> {
    let (client, name) = (client(), unique("dropped"));
    let ttl = Duration::from_hours(1);
    let (one, other) = (client.lease(ttl).await?, client.lease(ttl).await?);
    for limit in 1.. {
        let mut turn = Box::pin(async { one.lock(&name).await?.release().await });
        let mut polls = 0;
        let finished = std::future::poll_fn(|context| {
            polls += 1;
            if polls > limit { None.into() } else { turn.as_mut().poll(context).map(Some) }
        })
        .await;
        drop(turn);
        other.lock(&name).await?.release().await?;
        if finished.transpose()?.is_some() {
            break;
        }
    }
    assert_eq!(client.get(format!("{name}/")).prefix().await?.count, 0);
    one.revoke().await.and(other.revoke().await)
}
