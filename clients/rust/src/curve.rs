//! The client side of ZeroMQ's CURVE encryption mechanism (RFC 26), including key handling.

use crate::error::{Error, Result};
use crate::zmtp::{Broken, Mechanism, metadata};
use crypto_box::aead::{Aead, OsRng};
use crypto_box::{PublicKey, SalsaBox, SecretKey};
use std::fmt;

const DIGITS: &[u8; 85] =
    b"0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-:+=^!/*?&<>()[]{}@%$#";

/// A 32-byte key. Files created by `zetcd keys` store keys in the Z85 encoding (RFC 32).
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Key([u8; 32]);

impl Key {
    /// Parses a key from a 40-character Z85 string.
    ///
    /// # Errors
    /// Fails if the string is not a valid key.
    pub fn parse(text: &str) -> Result<Self> {
        let invalid = || Error::invalid("a key has 40 characters of Z85");
        let text = text.trim().as_bytes();
        if text.len() != 40 {
            return Err(invalid());
        }
        let mut key = [0; 32];
        for (digits, bytes) in text.chunks(5).zip(key.chunks_mut(4)) {
            let mut number = 0;
            for digit in digits {
                let value = DIGITS.iter().position(|each| each == digit);
                number = number * 85 + value.ok_or_else(invalid)? as u64;
            }
            let number = u32::try_from(number).map_err(|_| invalid())?;
            bytes.copy_from_slice(&number.to_be_bytes());
        }
        Ok(Self(key))
    }

    /// Parses all public keys from the contents of a file created by `zetcd keys`. Several such files may be
    /// concatenated.
    ///
    /// # Errors
    /// Fails if there are no public keys or a line cannot be parsed.
    pub fn public_keys(file: &str) -> Result<Vec<Self>> {
        Self::keys(file, "curve-public")
    }

    /// Parses the secret key from the contents of a file created by `zetcd keys`.
    ///
    /// # Errors
    /// Fails if there is no secret key or a line cannot be parsed.
    pub fn secret_key(file: &str) -> Result<Self> {
        Self::keys(file, "curve-secret").map(|keys| keys[0])
    }

    fn keys(file: &str, kind: &str) -> Result<Vec<Self>> {
        let mut keys = Vec::new();
        for line in file.lines() {
            let mut words = line.split_whitespace();
            if words.next() == Some(kind) {
                keys.push(Self::parse(words.next().unwrap_or_default())?);
            }
        }
        if keys.is_empty() {
            return Err(Error::invalid(format!("the file has no line with {kind}")));
        }
        Ok(keys)
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Key(…)")
    }
}

/// Performs the client side of the handshake for one connection, and then encrypts and decrypts its messages.
pub struct Curve {
    server: PublicKey,
    own: SecretKey,
    transient: SecretKey,
    /// The shared secret. It is derived from the member's long-term key at first, and later from the member's
    /// per-connection key.
    shared: SalsaBox,
    is_welcomed: bool,
    /// The nonce counter, incremented for everything that the client sends. A nonce must never be reused.
    sent: u64,
    /// The latest nonce received from the server.
    received: u64,
}

impl Curve {
    /// Prepares a handshake with the member whose public key is `server`. A client key is generated if none is
    /// given.
    pub fn new(server: Key, own: Option<Key>) -> Self {
        let server = PublicKey::from(server.0);
        let own = own.map_or_else(|| SecretKey::generate(&mut OsRng), |key| SecretKey::from(key.0));
        let transient = SecretKey::generate(&mut OsRng);
        let shared = SalsaBox::new(&server, &transient);
        Self { server, own, transient, shared, is_welcomed: false, sent: 0, received: 0 }
    }

    /// Encrypts data with the next short nonce, and returns the nonce followed by the ciphertext.
    fn encrypt(&mut self, prefix: &[u8; 16], plain: &[u8]) -> Vec<u8> {
        self.sent += 1;
        let short = self.sent.to_be_bytes();
        let sealed = seal(&self.shared, &nonce(prefix, &short), plain);
        [&short[..], &sealed].concat()
    }

    fn decrypt(
        &mut self,
        prefix: &[u8; 16],
        sealed: &[u8],
    ) -> std::result::Result<Vec<u8>, Broken> {
        let Some((short, sealed)) = sealed.split_first_chunk::<8>() else {
            return Err(UNREADABLE);
        };
        let number = u64::from_be_bytes(*short);
        if number <= self.received {
            return Err(Broken::new("a nonce came twice"));
        }
        self.received = number;
        unseal(&self.shared, &nonce(prefix, short), sealed)
    }

    /// Extracts the server's per-connection key and cookie, and builds the INITIATE command that proves the client's
    /// identity.
    fn initiate(&mut self, welcome: &[u8]) -> std::result::Result<Vec<u8>, Broken> {
        let Some((long, sealed)) = welcome.split_first_chunk::<16>() else {
            return Err(UNREADABLE);
        };
        let plain = unseal(&self.shared, &nonce(b"WELCOME-", long), sealed)?;
        let Some((server, cookie)) = plain.split_first_chunk::<32>() else {
            return Err(UNREADABLE);
        };
        let server = PublicKey::from(*server);
        let proof = [*self.transient.public_key().as_bytes(), *self.server.as_bytes()].concat();
        let mut long = [0; 16];
        crypto_box::aead::rand_core::RngCore::fill_bytes(&mut OsRng, &mut long);
        let vouch = seal(&SalsaBox::new(&server, &self.own), &nonce(b"VOUCH---", &long), &proof);
        let plain = [&self.own.public_key().as_bytes()[..], &long, &vouch, &metadata()].concat();
        self.shared = SalsaBox::new(&server, &self.transient);
        self.is_welcomed = true;
        let sealed = self.encrypt(b"CurveZMQINITIATE", &plain);
        Ok([b"\x08INITIATE", cookie, &sealed].concat())
    }
}

impl Mechanism for Curve {
    fn name(&self) -> &'static str {
        "CURVE"
    }

    fn begin(&mut self) -> Vec<u8> {
        let sealed = self.encrypt(b"CurveZMQHELLO---", &[0; 64]);
        let public = self.transient.public_key();
        [b"\x05HELLO\x01\0", &[0; 72][..], public.as_bytes(), &sealed].concat()
    }

    fn answer(&mut self, command: &[u8]) -> std::result::Result<Option<Vec<u8>>, Broken> {
        match (command.strip_prefix(b"\x07WELCOME"), command.strip_prefix(b"\x05READY")) {
            (Some(welcome), _) if !self.is_welcomed => self.initiate(welcome).map(Some),
            (_, Some(ready)) if self.is_welcomed => {
                self.decrypt(b"CurveZMQREADY---", ready).map(|_| None)
            }
            _ => Err(Broken::new("a command that does not belong in the handshake")),
        }
    }

    fn seal(&mut self, message: &[u8]) -> Vec<u8> {
        let sealed = self.encrypt(b"CurveZMQMESSAGEC", &[&[0], message].concat());
        [b"\x07MESSAGE", &sealed[..]].concat()
    }

    fn unseal(&mut self, sealed: &[u8]) -> std::result::Result<Vec<u8>, Broken> {
        let sealed = sealed.strip_prefix(b"\x07MESSAGE").ok_or(UNREADABLE)?;
        let mut message = self.decrypt(b"CurveZMQMESSAGES", sealed)?;
        if message.first() != Some(&0) {
            return Err(Broken::new("a message of several frames"));
        }
        message.remove(0);
        Ok(message)
    }
}

const UNREADABLE: Broken = Broken {
    text: std::borrow::Cow::Borrowed("what it encrypts cannot be read"),
    cause: None,
    has_other_keys: false,
};

fn nonce(prefix: &[u8], rest: &[u8]) -> [u8; 24] {
    let mut nonce = [0; 24];
    nonce[..prefix.len()].copy_from_slice(prefix);
    nonce[prefix.len()..].copy_from_slice(rest);
    nonce
}

fn seal(shared: &SalsaBox, nonce: &[u8; 24], plain: &[u8]) -> Vec<u8> {
    let sealed = shared.encrypt(nonce.into(), plain);
    sealed.expect("memory is all that encryption needs")
}

fn unseal(
    shared: &SalsaBox,
    nonce: &[u8; 24],
    sealed: &[u8],
) -> std::result::Result<Vec<u8>, Broken> {
    shared.decrypt(nonce.into(), sealed).map_err(|_| UNREADABLE)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The key is taken from an example in the ZeroMQ manual.
    #[test]
    fn keys_are_read_from_files() {
        let text = "JTKVSB%%)wK0E.X)V>+}o?pNmC{O&4W4b!Ni{Lh6";
        let key = Key::parse(text).unwrap();
        assert_eq!(key.0[..4], [0x8e, 0x0b, 0xdd, 0x69]);
        let file = format!("# of a member\ncurve-public {text} node0\n");
        assert_eq!(Key::public_keys(&file).unwrap(), [key]);
        assert!(Key::secret_key(&file).is_err());
        assert!(Key::parse("JTKVSB%%)wK0E.X)V>+}o?pNmC{O&4W4b!Ni{Lh~").is_err());
        assert!(Key::parse("#####################################").is_err());
    }
}
