//! Client configuration.

use crate::error::{Error, Result};
use std::fmt;
use std::hash::{BuildHasher, Hasher};
use std::time::Duration;

#[cfg(feature = "curve")]
use crate::{curve::Key, keyring::Keys};
#[cfg(feature = "curve")]
use std::path::Path;

const DEFAULT_PORT: u16 = 2382;

/// Options for configuring a client. [`Client::new`](crate::Client::new) uses the defaults.
///
/// ```
/// # fn main() -> zetcd::Result<()> {
/// use std::time::Duration;
/// let options = zetcd::Options::new(["tcp://db1:2382", "tcp://db2:2382"])?
///     .timeout(Duration::from_secs(2))
///     .user("app", "secret");
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
#[must_use]
pub struct Options {
    /// Member addresses in `host:port` form.
    pub(crate) endpoints: Vec<String>,
    /// `None` leaves it to the member list whether the client follows the membership.
    pub(crate) follow: Option<bool>,
    pub(crate) timeout: Duration,
    pub(crate) connect_timeout: Duration,
    pub(crate) user: String,
    pub(crate) password: String,
    pub(crate) token: String,
    pub(crate) name: String,
    pub(crate) cluster_id: Option<u64>,
    pub(crate) frame_bytes_max: usize,
    pub(crate) calls_max: usize,
    #[cfg(feature = "curve")]
    pub(crate) keys: Option<Keys>,
}

impl Options {
    /// Creates options for the given endpoints, which the client tries in order. Each item is a `tcp://host:port`
    /// URL or a comma-separated list of URLs. The scheme and port are optional.
    ///
    /// # Errors
    /// Returns an error if no endpoint is given or an endpoint is malformed.
    pub fn new(endpoints: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Self> {
        let mut found = Vec::new();
        for text in endpoints {
            for endpoint in text.as_ref().split(',').filter(|each| !each.trim().is_empty()) {
                let endpoint = parse_endpoint(endpoint)?;
                if !found.contains(&endpoint) {
                    found.push(endpoint);
                }
            }
        }
        if found.is_empty() {
            return Err(Error::invalid("endpoints: at least one is needed"));
        }
        Ok(Self {
            endpoints: found,
            follow: None,
            timeout: Duration::from_secs(5),
            connect_timeout: Duration::from_secs(2),
            user: String::new(),
            password: String::new(),
            token: String::new(),
            name: "zetcd-rust".to_owned(),
            cluster_id: None,
            frame_bytes_max: 256 << 20,
            calls_max: 4096,
            #[cfg(feature = "curve")]
            keys: None,
        })
    }

    /// Sets the timeout for calls that do not specify their own. It includes retries and failover, and defaults to 5
    /// s.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sets how long to wait for a member to respond before trying the next one. Defaults to 2 s.
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.connect_timeout = timeout;
        self
    }

    /// Sets whether the client learns the members' advertised addresses, and turns to them when none of its own
    /// endpoints serves. By default, it does so if it has several endpoints, and the members advertise one of them that
    /// is not loopback.
    pub fn follow(mut self, follows: bool) -> Self {
        self.follow = Some(follows);
        self
    }

    /// Sets the login credentials. The client logs in again whenever the cluster requires it.
    pub fn user(mut self, name: impl Into<String>, password: impl Into<String>) -> Self {
        self.user = name.into();
        self.password = password.into();
        self
    }

    /// Sets an auth token obtained from an earlier login.
    pub fn token(mut self, token: impl Into<String>) -> Self {
        self.token = token.into();
        self
    }

    /// Sets the name that identifies this client in the members' logs.
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.name = name.into();
        self
    }

    /// Sets the expected cluster id. The client rejects members of any other cluster.
    pub fn cluster_id(mut self, id: u64) -> Self {
        self.cluster_id = Some(id);
        self
    }

    /// Sets the maximum size of an incoming frame. Defaults to 256 MiB. The minimum is 4 MiB, because a member may
    /// send frames of that size at any time.
    pub fn frame_bytes_max(mut self, bytes: usize) -> Self {
        self.frame_bytes_max = bytes.max(4 << 20);
        self
    }

    /// Sets the maximum number of pending calls. Additional calls wait for a free slot. Defaults to 4096.
    pub fn calls_max(mut self, calls: usize) -> Self {
        self.calls_max = calls.clamp(1, 1 << 20);
        self
    }

    /// Enables encryption. `members` contains the members' public keys. `own` is the client's secret key, and is
    /// required if the members accept only known clients.
    #[cfg(feature = "curve")]
    pub fn keys(mut self, members: Vec<Key>, own: Option<Key>) -> Self {
        self.keys = Some(Keys { members, own, files: None });
        self
    }

    /// Enables encryption using key files created by `zetcd keys`. The first file contains the members' public keys,
    /// and the optional second file contains the client's secret key. Both are reread for each connection, so keys
    /// can be rotated while the program is running.
    ///
    /// # Errors
    /// Returns an error if a file cannot be read or does not contain the expected type of key.
    #[cfg(feature = "curve")]
    pub fn key_files(
        mut self,
        server_keys_file: impl AsRef<Path>,
        key_file: Option<&Path>,
    ) -> Result<Self> {
        self.keys = Some(Keys::read(server_keys_file.as_ref(), key_file)?);
        Ok(self)
    }
}

impl Options {
    /// Returns the name and version that the members see.
    pub(crate) fn agent(&self) -> String {
        format!("{}/{}", self.name, env!("CARGO_PKG_VERSION"))
    }

    pub(crate) fn is_encrypted(&self) -> bool {
        cfg_select! {
            feature = "curve" => self.keys.is_some(),
            _ => false,
        }
    }

    /// Refuses credentials and keys that would have no effect.
    pub(crate) fn check(&self) -> Result<()> {
        if self.user.is_empty() && !self.password.is_empty() {
            return Err(Error::invalid("user: a password needs a name"));
        }
        #[cfg(feature = "curve")]
        if self.keys.as_ref().is_some_and(|keys| keys.members.is_empty()) {
            return Err(Error::invalid("keys: at least one member's public key is needed"));
        }
        Ok(())
    }
}

impl fmt::Debug for Options {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = formatter.debug_struct("Options");
        shown.field("endpoints", &self.endpoints).field("timeout", &self.timeout);
        shown.field("user", &self.user).finish_non_exhaustive()
    }
}

/// Parses an endpoint and returns it as `host:port`.
pub(crate) fn parse_endpoint(text: &str) -> Result<String> {
    let invalid = || Error::invalid(format!("endpoint {text:?}: it must be tcp://host:port"));
    let text = text.trim();
    let address = match text.split_once("://") {
        Some(("tcp", address)) => address,
        Some(_) => return Err(invalid()),
        None => text,
    };
    let address = address.trim_end_matches('/');
    let is_bare = address.ends_with(']') || !address.contains(':');
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) if !is_bare => (host, port.parse().map_err(|_| invalid())?),
        _ => (address, DEFAULT_PORT),
    };
    let name = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let is_host = match name {
        Some(name) => name.contains(':'),
        None => !host.contains(|each: char| ":[]/@".contains(each) || each.is_whitespace()),
    };
    if host.is_empty() || !is_host || port == 0 {
        return Err(invalid());
    }
    Ok(format!("{host}:{port}"))
}

/// Returns a random number in [0, 1) for adding jitter to delays. It is not used for anything security-sensitive.
pub(crate) fn jitter() -> f64 {
    let random = std::hash::RandomState::new().build_hasher().finish();
    (random >> 11) as f64 / (1_u64 << 53) as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoints_are_completed_or_refused() {
        let options = Options::new(["tcp://a:1, b", "[::1]", "tcp://[::1]:7/", "a:1"]).unwrap();
        assert_eq!(options.endpoints, ["a:1", "b:2382", "[::1]:2382", "[::1]:7"]);
        for text in ["", ",", "http://a:1", "a:0", "a:70000", "::1", "a b", "tcp://", ":1", "[a]:1"]
        {
            assert!(Options::new([text]).is_err(), "{text:?}");
        }
    }

    #[tokio::test]
    async fn credentials_that_would_have_no_effect_are_refused() {
        let refusal = |options| crate::Client::with(options).unwrap_err().to_string();
        let options = Options::new(["a"]).unwrap();
        #[cfg(feature = "curve")]
        assert!(refusal(options.clone().keys(Vec::new(), None)).contains("keys"));
        assert!(refusal(options.user("", "secret")).contains("user"));
    }

    #[test]
    fn a_password_is_not_shown() {
        let options = Options::new(["a"]).unwrap().user("root", "secret").token("secret");
        assert!(!format!("{options:?}").contains("secret"));
    }
}
