//! Generates the put and get load that `python -m bench clients` measures.
//!
//! Like bench/peers/loadgen, this program reads a JSON spec from standard input and writes a report. All callers
//! share one client. The program exits as soon as any call fails.

use serde_json::{Value, json};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::sleep;
use zetcd::{Client, Options};

type Failure = Box<dyn std::error::Error + Send + Sync>;

static ANSWERS: AtomicU64 = AtomicU64::new(0);

unsafe extern "C" {
    /// Returns the CPU time used by all threads. POSIX defines the unit as microseconds.
    safe fn clock() -> std::ffi::c_long;
}

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let spec: Value = serde_json::from_reader(std::io::stdin())?;
    let endpoints: Vec<String> = serde_json::from_value(spec["endpoints"].clone())?;
    let client = Client::with(Options::new(endpoints)?.timeout(time(&spec, "timeout_seconds")))?;
    let mut callers = JoinSet::new();
    for caller in 0..number(&spec, "clients") {
        callers.spawn(keep_calling(client.clone(), spec.clone(), caller));
    }
    tokio::select! {
        report = measure(&spec) => println!("{report}"),
        Some(ended) = callers.join_next() => ended??,
    }
    Ok(())
}

async fn measure(spec: &Value) -> Value {
    sleep(time(spec, "warmup_seconds")).await;
    let (from, before, cpu) = (Instant::now(), ANSWERS.load(Relaxed), clock());
    sleep(time(spec, "seconds")).await;
    json!({
        "measured": ANSWERS.load(Relaxed) - before,
        "seconds": from.elapsed().as_secs_f64(),
        "cpu_seconds": (clock() - cpu) as f64 / 1e6,
    })
}

/// Sends requests back to back, starting each one as soon as the previous one completes.
async fn keep_calling(client: Client, spec: Value, caller: u64) -> Result<(), Failure> {
    let mut state = number(&spec, "seed") + caller;
    // This is a linear congruential generator, whose high bits are random enough for choosing keys.
    let mut below = |end: u64| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) % end
    };
    let value: Vec<u8> =
        (0..number(&spec, "value_bytes")).map(|_| b'a' + below(26) as u8).collect();
    let digits = number(&spec, "key_bytes") as usize - "bench/".len();
    let (keys, is_put) = (number(&spec, "keys"), spec["kind"] == "put");
    loop {
        let key = format!("bench/{:0digits$}", below(keys));
        if is_put {
            client.put(key, value.clone()).await?;
        } else if client.get(key).await?.kvs.len() != 1 {
            return Err("a key is not there".into());
        }
        ANSWERS.fetch_add(1, Relaxed);
    }
}

fn number(spec: &Value, name: &str) -> u64 {
    spec[name].as_u64().unwrap_or_else(|| panic!("the spec has no {name}"))
}

fn time(spec: &Value, name: &str) -> Duration {
    Duration::from_secs_f64(spec[name].as_f64().unwrap_or_else(|| panic!("the spec has no {name}")))
}
