//! The driver for `protocol/conformance`. It reads one command per input line and writes one result per output line.

use serde_json::{Value, json};
use std::collections::HashMap;
use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use zetcd::messages::{AuthenticateRequest, EventType};
use zetcd::{Client, Error, Events, Lease, Lock, Options};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The client state for one conformance dialogue.
struct Stage {
    client: Client,
    events: Mutex<Option<Events>>,
    lease: Mutex<Option<Lease>>,
    /// The most recently acquired lock for each handle.
    locks: Mutex<HashMap<String, Arc<Lock>>>,
}

fn text(command: &Value, name: &str) -> String {
    command[name].as_str().unwrap_or_default().to_owned()
}

fn number(command: &Value, name: &str) -> u64 {
    command[name].as_u64().unwrap_or_default()
}

fn handle(command: &Value) -> String {
    command["handle"].as_str().map_or_else(|| text(command, "key"), str::to_owned)
}

impl Stage {
    fn open(command: &Value) -> Result<Self> {
        let endpoints = command["endpoints"].as_array().into_iter().flatten();
        let options = Options::new(endpoints.filter_map(Value::as_str))?;
        let timeout = Duration::from_millis(number(command, "timeout_ms"));
        let mut options =
            options.timeout(timeout).user(text(command, "user"), text(command, "password"));
        if let Some(members) = command["server_keys_file"].as_str() {
            options = options.key_files(members, command["key_file"].as_str().map(Path::new))?;
        }
        if let Some(follows) = command["follow"].as_bool() {
            options = options.follow(follows);
        }
        let client = Client::with(options)?;
        Ok(Self {
            client,
            events: Mutex::default(),
            lease: Mutex::default(),
            locks: Mutex::default(),
        })
    }

    async fn obey(&self, command: &Value) -> Result<Value> {
        let key = text(command, "key");
        match command["do"].as_str() {
            Some("put") => {
                let response = self.client.put(key, text(command, "value")).await?;
                Ok(json!({"revision": response.header.revision.to_string()}))
            }
            Some("authenticate") => {
                let name = text(command, "user").to_owned();
                let password = text(command, "password").to_owned();
                self.client.call(AuthenticateRequest { name, password }).await?;
                Ok(json!({}))
            }
            Some("get") => {
                let response = self.client.get(key).await?;
                let kvs = response.kvs.iter().map(|kv| {
                    let (key, value) =
                        (String::from_utf8_lossy(&kv.key), String::from_utf8_lossy(&kv.value));
                    json!({"key": key, "value": value})
                });
                let kvs: Vec<_> = kvs.collect();
                Ok(json!({"revision": response.header.revision.to_string(), "kvs": kvs}))
            }
            Some("watch") => {
                let start = text(command, "start_revision").parse().unwrap_or(0);
                let mut watch = self.client.watch(key).from_revision(start);
                if command["need_leader"] == true {
                    watch = watch.need_leader();
                }
                let watch = watch.await?;
                *self.events.lock().await = Some(watch.events());
                Ok(json!({}))
            }
            Some("lock" | "try_lock") => self.lock(command).await,
            Some("unlock") => match self.acquired(command).await {
                Some(lock) => Ok(lock.unlock().await.map(|()| json!({}))?),
                None => Ok(json!({})),
            },
            Some("is_held") => {
                Ok(json!({"held": self.acquired(command).await.is_some_and(|lock| lock.is_held())}))
            }
            Some("end_lease") => {
                let lease = self.lease.lock().await.take();
                if let Some(lease) = lease {
                    lease.revoke().await?;
                }
                Ok(json!({}))
            }
            Some("has_fence") => Ok(json!({"fence": self.client.has_fence()})),
            Some("events") => self.events(number(command, "count")).await,
            other => panic!("unknown command: {other:?}"),
        }
    }

    async fn acquired(&self, command: &Value) -> Option<Arc<Lock>> {
        self.locks.lock().await.get(&handle(command)).cloned()
    }

    async fn living_lease(&self, command: &Value) -> Result<Lease> {
        let mut lease = self.lease.lock().await;
        if let Some(lease) = lease.as_ref().filter(|lease| !lease.is_lost()) {
            return Ok(lease.clone());
        }
        let ttl = Duration::from_secs(command["ttl"].as_u64().unwrap_or(3600));
        Ok(lease.insert(self.client.lease(ttl).await?).clone())
    }

    async fn lock(&self, command: &Value) -> Result<Value> {
        let (lease, name) = (self.living_lease(command).await?, text(command, "key"));
        let lock = if command["do"] == "lock" {
            let patience = command["wait_ms"].as_u64().map_or(Duration::MAX, Duration::from_millis);
            Some(tokio::time::timeout(patience, lease.lock(name)).await??)
        } else {
            lease.try_lock(name).await?
        };
        let Some(lock) = lock else {
            return Ok(json!({"token": "0"}));
        };
        let key = String::from_utf8_lossy(lock.key());
        let answer = json!({"token": lock.fencing_token().to_string(), "key": key});
        self.locks.lock().await.insert(handle(command), Arc::new(lock));
        Ok(answer)
    }

    async fn events(&self, count: u64) -> Result<Value> {
        let mut events = self.events.lock().await;
        let events = events.as_mut().expect("a watch");
        let mut found = Vec::new();
        for _ in 0..count {
            let event = events.next().await.expect("a watch that goes on")?;
            let kind = if event.kind == EventType::Delete { "DELETE" } else { "PUT" };
            let key = String::from_utf8_lossy(&event.kv.key).into_owned();
            found.push(
                json!({"type": kind, "key": key, "revision": event.kv.mod_revision.to_string()}),
            );
        }
        Ok(json!({"events": found}))
    }
}

fn answer(id: &Value, result: Result<Value>) {
    let answer = match result {
        Ok(result) => json!({"id": id, "ok": result}),
        Err(error) => {
            let is_unknown = error.downcast_ref().is_none_or(Error::may_have_happened);
            let outcome = if is_unknown { "unknown" } else { "none" };
            json!({"id": id, "error": {"outcome": outcome, "text": error.to_string()}})
        }
    };
    let mut output = std::io::stdout().lock();
    writeln!(output, "{answer}").and_then(|()| output.flush()).expect("somebody reads");
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let mut lines = BufReader::new(tokio::io::stdin()).lines();
    let mut stage: Option<Arc<Stage>> = None;
    let mut tasks = JoinSet::new();
    while let Some(line) = lines.next_line().await.expect("an input") {
        let command: Value = serde_json::from_str(&line).expect("a command");
        let id = command["id"].clone();
        if command["do"] == "open" || command["do"] == "close" {
            tasks.shutdown().await;
            if let Some(stage) = stage.take() {
                stage.client.close();
            }
            let opened = if command["do"] == "open" { Some(Stage::open(&command)) } else { None };
            match opened.transpose() {
                Ok(opened) => {
                    stage = opened.map(Arc::new);
                    answer(&id, Ok(json!({})));
                }
                Err(error) => answer(&id, Err(error)),
            }
        } else if let Some(stage) = stage.clone() {
            tasks.spawn(async move { answer(&id, stage.obey(&command).await) });
        }
    }
}
