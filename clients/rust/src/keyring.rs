//! Selects the keys for each connection, and detects when none of the server keys matches a member.

use crate::curve::{Curve, Key};
use crate::error::{ConnectFailure, Error, Result};
use crate::route::Address;
use crate::zmtp::Broken;
use std::collections::HashMap;
use std::path::{Path, PathBuf};

/// The number of consecutive handshakes that a member must abort before the client assumes a key mismatch. A member
/// that is shutting down aborts only one.
const FAILURES_MIN: usize = 3;

/// The members' public keys, the client's secret key, and the files that they were loaded from.
#[derive(Clone)]
pub(crate) struct Keys {
    pub members: Vec<Key>,
    pub own: Option<Key>,
    pub files: Option<(PathBuf, Option<PathBuf>)>,
}

impl Keys {
    pub fn read(members_file: &Path, own_file: Option<&Path>) -> Result<Self> {
        let members = read("server_keys_file", members_file, Key::public_keys)?;
        let own = own_file.map(|file| read("key_file", file, Key::secret_key)).transpose()?;
        let files = Some((members_file.to_owned(), own_file.map(Path::to_owned)));
        Ok(Self { members, own, files })
    }
}

fn read<T>(field: &str, file: &Path, parse: fn(&str) -> Result<T>) -> Result<T> {
    let text = std::fs::read_to_string(file).map_err(|error| error.to_string());
    let keys = text.and_then(|text| parse(&text).map_err(|error| error.to_string()));
    keys.map_err(|error| Error::invalid(format!("{field} {}: {error}", file.display())))
}

/// Tracks the attempts to find the server key that matches one member.
#[derive(Clone, Copy, Default)]
struct Trial {
    /// The index of the server key to try next.
    position: usize,
    failures: usize,
}

pub(crate) struct Keyring {
    keys: Keys,
    trials: HashMap<Address, Trial>,
    trials_max: usize,
}

impl Keyring {
    pub fn new(keys: Keys, trials_max: usize) -> Self {
        Self { keys, trials: HashMap::new(), trials_max }
    }

    /// Reloads the key files and starts a handshake. If the files are unreadable, the most recently loaded keys are
    /// used.
    pub fn handshake(&mut self, endpoint: &Address) -> Curve {
        if let Some((members, own)) = &self.keys.files {
            match Keys::read(members, own.as_deref()) {
                Ok(keys) => self.keys = keys,
                Err(error) => log::warn!("key file unreadable: error={:?}", error.to_string()),
            }
        }
        let members = &self.keys.members;
        let position = self.trials.get(endpoint).map_or(0, |trial| trial.position);
        Curve::new(members[position % members.len()], self.keys.own)
    }

    pub fn accepted(&mut self, endpoint: &Address) {
        if let Some(trial) = self.trials.get_mut(endpoint) {
            trial.failures = 0;
        }
    }

    /// Records that a member aborted the handshake without giving a reason, which is what happens when its key does
    /// not match.
    pub fn rejected(&mut self, endpoint: &Address) -> Broken {
        if self.trials.len() >= self.trials_max && !self.trials.contains_key(endpoint) {
            self.trials.clear();
        }
        let trial = self.trials.entry(endpoint.clone()).or_default();
        trial.position += 1;
        trial.failures += 1;
        let count = self.keys.members.len();
        let broken = if trial.failures < FAILURES_MIN.max(2 * count) {
            Broken::new("the member has ended the handshake: it has another key, or it stops")
        } else {
            Broken::caused(ConnectFailure::KeysRefused, "the member has none of the server keys")
        };
        Broken { has_other_keys: !trial.failures.is_multiple_of(count), ..broken }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = "curve-public JTKVSB%%)wK0E.X)V>+}o?pNmC{O&4W4b!Ni{Lh6 old\n";
    const NEW: &str = "curve-public rq:rM>}U?@Lns47E1%kR.o@n%FcmmsL/@{H8]yf7 new\n";

    #[test]
    fn files_are_read_for_each_connection_and_a_broken_one_changes_nothing() {
        let file = std::env::temp_dir().join(format!("zetcd-keyring-{}.pub", std::process::id()));
        std::fs::write(&file, OLD).unwrap();
        let mut keyring = Keyring::new(Keys::read(&file, None).unwrap(), 1);
        std::fs::write(&file, [OLD, NEW].concat()).unwrap();
        keyring.handshake(&"a:1".into());
        assert_eq!(keyring.keys.members.len(), 2);
        std::fs::remove_file(&file).unwrap();
        keyring.handshake(&"a:1".into());
        assert_eq!(keyring.keys.members.len(), 2);
        let error = Keys::read(&file, None).err().unwrap().to_string();
        assert!(error.starts_with(&format!("server_keys_file {}", file.display())), "{error}");
    }

    #[test]
    fn keys_are_blamed_when_each_has_failed_twice_in_a_row() {
        let members = Key::public_keys(&[OLD, NEW].concat()).unwrap();
        let mut keyring = Keyring::new(Keys { members, own: None, files: None }, 1);
        keyring.rejected(&"a:1".into());
        keyring.accepted(&"a:1".into());
        let causes = [(); 4].map(|()| keyring.rejected(&"a:1".into()).cause);
        assert_eq!(causes, [None, None, None, Some(ConnectFailure::KeysRefused)]);
        let others = [(); 3].map(|()| keyring.rejected(&"b:1".into()).has_other_keys);
        assert_eq!(others, [true, false, true]);
        assert_eq!(keyring.trials.len(), 1);
    }
}
