//! The driver of `protocol/conformance`: a command in each line of its input, an answer in each line of its output.

use serde_json::{Value, json};
use std::io::Write;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use zetcd::messages::EventType;
use zetcd::{Client, Error, Events, Key, Lock, Options, Result};

/// The client of one dialogue.
struct Stage {
    client: Client,
    events: Mutex<Option<Events>>,
    locks: Mutex<Vec<Lock>>,
}

fn text(command: &Value, name: &str) -> String {
    command[name].as_str().unwrap_or_default().to_owned()
}

fn number(command: &Value, name: &str) -> u64 {
    command[name].as_u64().unwrap_or_default()
}

fn file(command: &Value, name: &str) -> Option<String> {
    command[name].as_str().map(|path| std::fs::read_to_string(path).expect("a file of keys"))
}

impl Stage {
    fn open(command: &Value) -> Result<Self> {
        let endpoints = command["endpoints"].as_array().into_iter().flatten();
        let options = Options::new(endpoints.filter_map(Value::as_str))?;
        let timeout = Duration::from_millis(number(command, "timeout_ms"));
        let options =
            options.timeout(timeout).user(text(command, "user"), text(command, "password"));
        let members = file(command, "server_keys_file").map(|text| Key::public_keys(&text));
        let own = file(command, "key_file").map(|text| Key::secret_key(&text));
        let options = options.keys(members.transpose()?.unwrap_or_default(), own.transpose()?);
        let client = Client::with(options)?;
        Ok(Self { client, events: Mutex::default(), locks: Mutex::default() })
    }

    async fn obey(&self, command: &Value) -> Result<Value> {
        let key = text(command, "key");
        match command["do"].as_str() {
            Some("put") => {
                let response = self.client.put(key, text(command, "value")).await?;
                Ok(json!({"revision": response.header.revision.to_string()}))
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
            Some("lock") => self.lock(key, true).await,
            Some("try_lock") => self.lock(key, false).await,
            Some("events") => self.events(number(command, "count")).await,
            other => panic!("unknown command: {other:?}"),
        }
    }

    async fn lock(&self, name: String, waits: bool) -> Result<Value> {
        let lease = self.client.lease(Duration::from_secs(3600)).await?;
        let lock = if waits { Some(lease.lock(name).await?) } else { lease.try_lock(name).await? };
        let token = lock.as_ref().map_or(0, Lock::fencing_token);
        self.locks.lock().await.extend(lock);
        Ok(json!({"token": token.to_string()}))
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

fn answer(id: &Value, result: Result<Value, Error>) {
    let answer = match result {
        Ok(result) => json!({"id": id, "ok": result}),
        Err(error) => {
            let outcome = if error.may_have_happened() { "unknown" } else { "none" };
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
