//! Request constructors, and the trait that maps each request to its response type.

use crate::codec::Wire;
use crate::messages::{
    DeleteRangeRequest, Message, Operation, PutRequest, RangeRequest, TxnRequest,
};

/// A protocol request. All request fields are public, and most have default values:
///
/// ```
/// use zetcd::messages::PutRequest;
/// let request = PutRequest { key: b"a".to_vec(), value: b"1".to_vec(), ..Default::default() };
/// ```
pub trait Request: Into<Message> + Send + 'static {
    /// The response type for this request.
    type Response: TryFrom<Message> + Send;

    /// Returns whether the request is idempotent, and can therefore be resent if its outcome is unknown.
    fn is_repeatable(&self) -> bool;
}

impl RangeRequest {
    /// Creates a request that reads a single key.
    pub fn new(key: impl Into<Vec<u8>>) -> Self {
        Self { key: key.into(), ..Self::default() }
    }
}

impl PutRequest {
    /// Creates a request that writes a single key.
    pub fn new(key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Self {
        Self { key: key.into(), value: value.into(), ..Self::default() }
    }
}

impl DeleteRangeRequest {
    /// Creates a request that deletes a single key.
    pub fn new(key: impl Into<Vec<u8>>) -> Self {
        Self { key: key.into(), ..Self::default() }
    }
}

impl TxnRequest {
    /// Returns whether the transaction contains only range requests and is therefore read-only.
    pub(crate) fn is_read_only(&self) -> bool {
        let mut operations = self.success.iter().chain(&self.failure);
        operations.all(|each| matches!(each, Operation::RangeRequest(_)))
    }
}

/// Returns the start and end of the range that covers all keys beginning with `prefix`. An empty prefix covers every
/// key.
///
/// ```
/// assert_eq!(zetcd::prefix_range("ab"), (b"ab".to_vec(), b"ac".to_vec()));
/// ```
pub fn prefix_range(prefix: impl Into<Vec<u8>>) -> (Vec<u8>, Vec<u8>) {
    let key = prefix.into();
    let end = match key.iter().rposition(|&byte| byte != 0xff) {
        Some(last) => [&key[..last], &[key[last] + 1]].concat(),
        None => vec![0],
    };
    (if key.is_empty() { vec![0] } else { key }, end)
}

/// Encodes a message as a frame body.
pub(crate) fn encode(message: impl Into<Message>) -> Vec<u8> {
    let mut body = Vec::new();
    message.into().write(&mut body);
    body
}

#[cfg(test)]
mod tests {
    use super::prefix_range;

    #[test]
    fn a_prefix_becomes_a_range() {
        for (prefix, key, end) in [
            (&b"ab"[..], &b"ab"[..], &b"ac"[..]),
            (b"a\xff", b"a\xff", b"b"),
            (b"\xff", b"\xff", b"\0"),
            (b"", b"\0", b"\0"),
        ] {
            assert_eq!(prefix_range(prefix), (key.to_vec(), end.to_vec()));
        }
    }
}
