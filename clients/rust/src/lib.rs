// The first example in the README compiles only with the `curve` feature.
#![cfg_attr(any(feature = "curve", not(doctest)), doc = include_str!("../README.md"))]
#![forbid(unsafe_code)]

mod call;
mod claims;
mod client;
mod codec;
pub mod compare;
#[cfg(feature = "curve")]
mod curve;
mod describe;
mod error;
mod frame;
#[cfg(feature = "curve")]
mod keyring;
mod lease;
mod link;
mod lock;
pub mod messages;
mod options;
mod place;
mod request;
mod route;
mod search;
mod session;
#[cfg(test)]
mod vectors;
mod watch;
mod zmtp;

pub use call::Call;
pub use client::Client;
pub use codec::Operand;
#[cfg(feature = "curve")]
pub use curve::Key;
pub use error::{ConnectFailure, Error, ErrorKind, Result, Retry};
pub use lease::Lease;
pub use lock::{Leaders, Leadership, Lock};
pub use messages::Reason;
pub use options::Options;
pub use request::{Request, prefix_range};
pub use watch::{Events, OpenWatch, Watch};
