//! The subset of ZMTP 3.0 that a DEALER socket requires. This module converts between bytes and messages, and
//! performs no I/O.
//!
//! ```text
//! GREETING ──> HANDSHAKE ──> OPEN
//! ```

use crate::error::ConnectFailure::{self, KeysRefused, WrongPort};
use std::borrow::Cow;

const GREETING_BYTES: usize = 64;
/// The ZMTP signature and version. The padding, which ZMTP ignores, includes a blank line so that an HTTP server
/// responds immediately.
const GREETING_START: &[u8] = b"\xff\r\n\r\n\0\0\0\0\x7f\x03\0";
const NOT_NATIVE: &str =
    "the port does not speak the native protocol; it may be the etcd API (native default: 2382)";
const PEER_PORT: &str = "the port is for the other members, not for clients (native default: 2382)";
const MORE: u8 = 1;
const LONG: u8 = 2;
const COMMAND: u8 = 4;
const READY: &[u8] = b"\x05READY";
const PEER_READY: &[u8] = b"\x05READY\x0bSocket-Type\0\0\0\x04PULL";
const ERROR: &[u8] = b"\x05ERROR";
/// Number of consumed bytes that may accumulate at the front of the input buffer before they are discarded.
const SLACK_BYTES: usize = 1 << 16;

/// A fatal connection error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broken {
    pub text: Cow<'static, str>,
    /// Set if reconnecting would fail in the same way.
    pub cause: Option<ConnectFailure>,
    /// Whether the member has rejected one server key, and others are still untried.
    pub has_other_keys: bool,
}

impl Broken {
    pub fn new(text: impl Into<Cow<'static, str>>) -> Self {
        Self { text: text.into(), cause: None, has_other_keys: false }
    }

    pub fn caused(cause: ConnectFailure, text: &'static str) -> Self {
        Self { cause: Some(cause), ..Self::new(text) }
    }
}

fn broken<T>(reason: impl Into<Cow<'static, str>>) -> Result<T, Broken> {
    Err(Broken::new(reason))
}

/// A security mechanism that protects messages. Without one, messages are sent in plaintext.
pub trait Mechanism: Send {
    /// Returns the mechanism name to send in the greeting.
    fn name(&self) -> &'static str;
    /// Returns the first command of the handshake.
    fn begin(&mut self) -> Vec<u8>;
    /// Processes a command from the server. Returns the client's next command, or `None` if the handshake is
    /// complete.
    fn answer(&mut self, command: &[u8]) -> Result<Option<Vec<u8>>, Broken>;
    fn seal(&mut self, message: &[u8]) -> Vec<u8>;
    fn unseal(&mut self, sealed: &[u8]) -> Result<Vec<u8>, Broken>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Greeting,
    Handshake,
    Open,
}

/// The protocol state for one end of a connection.
pub struct Zmtp {
    stage: Stage,
    mechanism: Option<Box<dyn Mechanism>>,
    /// Bytes to write to the socket.
    pub output: Vec<u8>,
    input: Vec<u8>,
    /// Number of bytes of `input` that have been consumed.
    position: usize,
    frame_bytes_max: usize,
    /// Whether to wait for the peer's READY before sending ours. Otherwise, an incompatible peer would disconnect
    /// before revealing its socket type.
    pub listens_first: bool,
}

/// Returns the handshake properties for a DEALER socket that has no routing id.
pub fn metadata() -> Vec<u8> {
    [&b"\x0bSocket-Type\0\0\0\x06DEALER"[..], b"\x08Identity\0\0\0\0"].concat()
}

impl Zmtp {
    pub fn new(mechanism: Option<Box<dyn Mechanism>>, frame_bytes_max: usize) -> Self {
        let (stage, output, input) = (Stage::Greeting, GREETING_START.to_vec(), Vec::new());
        Self { stage, mechanism, output, input, position: 0, frame_bytes_max, listens_first: false }
    }

    /// Returns whether the handshake is complete and messages can be sent.
    pub fn is_open(&self) -> bool {
        self.stage == Stage::Open
    }

    /// Returns whether the peer's greeting has been received.
    pub fn is_greeted(&self) -> bool {
        self.stage != Stage::Greeting
    }

    /// Appends bytes received from the socket to the input buffer.
    pub fn receive(&mut self, bytes: &[u8]) {
        if self.position == self.input.len() {
            self.input.clear();
            self.position = 0;
        } else if self.position > SLACK_BYTES {
            self.input.drain(..self.position);
            self.position = 0;
        }
        self.input.extend(bytes);
    }

    /// Adds a message to `output`.
    pub fn send(&mut self, message: &[u8]) {
        match &mut self.mechanism {
            None => self.write(message, 0),
            Some(mechanism) => {
                let sealed = mechanism.seal(message);
                self.write(&sealed, 0);
            }
        }
    }

    fn write(&mut self, body: &[u8], flags: u8) {
        match u8::try_from(body.len()) {
            Ok(length) => self.output.extend([flags, length]),
            Err(_) => {
                self.output.push(flags | LONG);
                self.output.extend((body.len() as u64).to_be_bytes());
            }
        }
        self.output.extend(body);
    }

    /// Returns the next message, or `None` if a complete message has not arrived yet.
    pub fn next(&mut self) -> Result<Option<Cow<'_, [u8]>>, Broken> {
        if self.stage == Stage::Greeting && !self.greet()? {
            return Ok(None);
        }
        loop {
            let Some((flags, start, end)) = self.frame()? else {
                return Ok(None);
            };
            self.position = end;
            if self.stage == Stage::Handshake {
                if flags & COMMAND == 0 {
                    return broken("a message before the handshake was over");
                }
                self.shake_hands(start, end)?;
            } else if flags & MORE != 0 {
                return broken("a message of several frames");
            } else if flags & COMMAND == 0 {
                let frame = &self.input[start..end];
                return match &mut self.mechanism {
                    None => Ok(Some(Cow::Borrowed(frame))),
                    Some(mechanism) => mechanism.unseal(frame).map(|frame| Some(Cow::Owned(frame))),
                };
            }
        }
    }

    /// Processes the server's greeting. Returns false if the greeting has not fully arrived yet.
    fn greet(&mut self) -> Result<bool, Broken> {
        if self.input.first().is_some_and(|&first| first != 0xff) {
            return Err(Broken::caused(WrongPort, NOT_NATIVE));
        }
        let Some(greeting) = self.input.get(..GREETING_BYTES) else {
            return Ok(false);
        };
        if greeting[9] & 1 == 0 || greeting[10] < 3 {
            return Err(Broken::caused(WrongPort, NOT_NATIVE));
        }
        let expected = self.mechanism.as_ref().map_or("NULL", |each| each.name());
        let name = greeting[12..32].split(|&byte| byte == 0).next();
        if name != Some(expected.as_bytes()) {
            let text = match expected {
                "NULL" => "the member encrypts and the client has no keys",
                _ => "the member does not encrypt and the client has keys",
            };
            return Err(Broken::caused(KeysRefused, text));
        }
        // Finish our greeting only after receiving the member's. A member that sees a different security mechanism
        // disconnects before announcing its own.
        self.output.extend(expected.as_bytes());
        self.output.extend(&[0; GREETING_BYTES][GREETING_START.len() + expected.len()..]);
        self.position = GREETING_BYTES;
        self.stage = Stage::Handshake;
        let command = match &mut self.mechanism {
            None if self.listens_first => return Ok(true),
            None => [READY, &metadata()].concat(),
            Some(mechanism) => mechanism.begin(),
        };
        self.write(&command, COMMAND);
        Ok(true)
    }

    fn shake_hands(&mut self, start: usize, end: usize) -> Result<(), Broken> {
        let command = &self.input[start..end];
        if let Some(reason) = command.strip_prefix(ERROR) {
            let reason = String::from_utf8_lossy(reason.get(1..).unwrap_or_default());
            return Err(match reason.as_ref() {
                "400" => {
                    Broken::caused(KeysRefused, "the member does not know the key of this client")
                }
                reason => Broken::new(format!("the member refuses the handshake: {reason}")),
            });
        }
        let next = match &mut self.mechanism {
            None if command.starts_with(PEER_READY) => {
                return Err(Broken::caused(WrongPort, PEER_PORT));
            }
            None if command.starts_with(READY) => None,
            None => return broken("no READY in the handshake"),
            Some(mechanism) => mechanism.answer(command)?,
        };
        if self.listens_first && self.mechanism.is_none() {
            self.write(&[READY, &metadata()].concat(), COMMAND);
        }
        match next {
            Some(command) => self.write(&command, COMMAND),
            None => self.stage = Stage::Open,
        }
        Ok(())
    }

    /// Locates the next frame, and returns its flags and the start and end offsets of its body.
    fn frame(&self) -> Result<Option<(u8, usize, usize)>, Broken> {
        let rest = &self.input[self.position..];
        let Some(&flags) = rest.first() else {
            return Ok(None);
        };
        if flags & !(MORE | LONG | COMMAND) != 0 {
            return broken("a frame with unknown flags");
        }
        let (head, size) = match (flags & LONG, rest) {
            (0, [_, size, ..]) => (2, u64::from(*size)),
            (LONG, [_, a, b, c, d, e, f, g, h, ..]) => {
                (9, u64::from_be_bytes([*a, *b, *c, *d, *e, *f, *g, *h]))
            }
            _ => return Ok(None),
        };
        let size = usize::try_from(size).unwrap_or(usize::MAX);
        if size > self.frame_bytes_max {
            let limit = self.frame_bytes_max;
            return broken(format!("a frame of {size} bytes; the client takes {limit}"));
        }
        if rest.len() - head < size {
            return Ok(None);
        }
        let start = self.position + head;
        Ok(Some((flags, start, start + size)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GREETING: &[u8] = b"\xff\0\0\0\0\0\0\0\0\x7f\x03\x01NULL\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\
        \0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0";
    const SERVER_READY: &[u8] = b"\x04\x1c\x05READY\x0bSocket-Type\0\0\0\x06ROUTER";

    fn open() -> Zmtp {
        let mut zmtp = Zmtp::new(None, 1000);
        zmtp.receive(GREETING);
        zmtp.receive(SERVER_READY);
        assert_eq!(zmtp.next(), Ok(None));
        assert!(zmtp.is_open());
        zmtp
    }

    #[test]
    fn a_message_comes_out_whole_whatever_the_pieces() {
        let mut bytes = [GREETING, SERVER_READY, b"\0\x03abc"].concat();
        bytes.extend([2, 0, 0, 0, 0, 0, 0, 1, 44]);
        bytes.extend([7; 300]);
        for size in [1, 7, 64, 1000] {
            let mut zmtp = Zmtp::new(None, 1000);
            let mut found = Vec::new();
            for piece in bytes.chunks(size) {
                zmtp.receive(piece);
                while let Some(message) = zmtp.next().unwrap() {
                    found.push(message.into_owned());
                }
            }
            assert_eq!(found, [b"abc".to_vec(), vec![7; 300]]);
        }
    }

    #[test]
    fn what_is_sent_is_read_at_the_other_end() {
        let (mut one, mut other) = (open(), open());
        one.output.clear();
        for size in [0, 255, 256, 1000] {
            one.send(&vec![1; size]);
            other.receive(&std::mem::take(&mut one.output));
            assert_eq!(other.next().unwrap().unwrap().len(), size);
        }
    }

    #[test]
    fn listening_first_changes_only_when_ready_is_sent() {
        let mut zmtp = Zmtp { listens_first: true, ..Zmtp::new(None, 1000) };
        zmtp.receive(GREETING);
        assert_eq!((zmtp.next().is_ok(), zmtp.output.len()), (true, GREETING_BYTES));
        zmtp.receive(SERVER_READY);
        assert_eq!(zmtp.next(), Ok(None));
        assert_eq!((zmtp.is_open(), zmtp.output), (true, open().output));
    }

    #[test]
    fn what_breaks_the_protocol_is_refused() {
        for bytes in [
            &b"\x01\x01a"[..],
            b"\x80\x01a",
            b"\x02\0\0\0\0\0\0\x03\xe9",
            b"\x02\xff\xff\xff\xff\xff\xff\xff\xff",
        ] {
            let mut zmtp = open();
            zmtp.receive(bytes);
            assert!(zmtp.next().is_err(), "{bytes:?}");
        }
    }

    #[test]
    fn a_wrong_port_and_missing_keys_are_named() {
        let encrypted = [&GREETING[..12], b"CURVE", &[0; 47]].concat();
        for (answer, cause) in [
            (b"HTTP/1.1 400".to_vec(), WrongPort),
            ([&b"\xff\0\0\0\0\0\0\0\0\x7f\x01\0"[..], &[0; 64]].concat(), WrongPort),
            ([GREETING, b"\x04\x1a", PEER_READY].concat(), WrongPort),
            (encrypted, KeysRefused),
        ] {
            let mut zmtp = Zmtp::new(None, 1000);
            zmtp.receive(&answer);
            assert_eq!(zmtp.next().unwrap_err().cause, Some(cause), "{answer:?}");
        }
    }
}
