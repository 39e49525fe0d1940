//! Protocol frames, which consist of a 16-byte header and a body.

use crate::codec::{BadBody, Reader, Result, Wire};
use crate::messages::Message;

const HEADER_BYTES: usize = 16;
const MAGIC: u8 = 0x5a;
const MAJOR: u8 = 1;

/// Frame types. These are plain numbers because a member running a later version may send additional types.
pub mod kind {
    pub const HELLO: u8 = 1;
    pub const WELCOME: u8 = 2;
    pub const REQ: u8 = 3;
    pub const RES: u8 = 4;
    pub const PARTIAL: u8 = 5;
    pub const ERR: u8 = 6;
    pub const CANCEL: u8 = 7;
    pub const WATCH: u8 = 8;
    pub const CREDIT: u8 = 9;
    pub const PING: u8 = 10;
    pub const PONG: u8 = 11;
    pub const GOAWAY: u8 = 12;
    pub const REDIRECT: u8 = 13;
}

/// A frame whose body has not been decoded yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Frame<'a> {
    pub kind: u8,
    pub id: u64,
    pub deadline_ms: u32,
    pub body: &'a [u8],
}

impl<'a> Frame<'a> {
    pub fn unpack(bytes: &'a [u8]) -> Result<Self> {
        let Some((header, body)) = bytes.split_first_chunk::<HEADER_BYTES>() else {
            return Err(BadBody("a frame of less than 16 bytes"));
        };
        let [MAGIC, MAJOR, kind, _, rest @ ..] = *header else {
            return Err(BadBody("no frame of version 1"));
        };
        let [a, b, c, d, e, f, g, h, deadline @ ..] = rest;
        Ok(Self {
            kind,
            id: u64::from_be_bytes([a, b, c, d, e, f, g, h]),
            deadline_ms: u32::from_be_bytes(deadline),
            body,
        })
    }

    pub fn pack(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(HEADER_BYTES + self.body.len());
        bytes.extend([MAGIC, MAJOR, self.kind, 0]);
        bytes.extend(self.id.to_be_bytes());
        bytes.extend(self.deadline_ms.to_be_bytes());
        bytes.extend(self.body);
        bytes
    }

    pub fn message(&self) -> Result<Message> {
        let mut reader = Reader::new(self.body);
        let message = Message::read(&mut reader)?;
        reader.finish()?;
        Ok(message)
    }

    /// Decodes the body, and fails if it is not a message of the expected type.
    pub fn expect<T: TryFrom<Message>>(&self) -> Result<T> {
        T::try_from(self.message()?).map_err(|_| BadBody("a message that does not belong there"))
    }
}

/// Encodes a frame that has no deadline.
pub fn pack(kind: u8, id: u64, body: &[u8]) -> Vec<u8> {
    let deadline_ms = 0;
    Frame { kind, id, deadline_ms, body }.pack()
}
