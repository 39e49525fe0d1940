//! Error types that describe what went wrong, whether a write may have been applied, and whether the call can be
//! retried.

use crate::codec::BadBody;
use crate::messages::{ErrorBody, Reason, WatchResponse};
use std::fmt;

/// The result of a call.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The error returned by a failed call. Use [`Error::may_have_happened`] and [`Error::can_retry`] to decide how to
/// handle it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    kind: ErrorKind,
    retry: Retry,
    /// The gRPC status code, or 0 if the error did not come from a member.
    code: i64,
    text: String,
    detail: String,
    connect_failure: Option<ConnectFailure>,
}

/// A configuration error that prevents the client from connecting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConnectFailure {
    /// The server on this port does not speak the native protocol.
    WrongPort,
    /// Encryption is enabled on only one side, or one side does not recognize the other's key.
    KeysRefused,
}

/// The category of an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// A member rejected the request. If etcd has an equivalent error, the message is the same as etcd's.
    Refused(Reason),
    /// Revisions that a watch still needs have been compacted. A new watch can start at revision `oldest`.
    Compacted {
        /// The earliest revision that can still be watched.
        oldest: i64,
    },
    /// No member could be reached, or the connection was lost.
    Disconnected,
    /// No response arrived before the deadline.
    TimedOut,
    /// A lease has expired or been revoked, so everything that depended on it has been lost.
    LeaseLost,
    /// A member sent a response that violates the protocol.
    BadAnswer,
    /// An invalid argument was passed to the client.
    InvalidArgument,
    /// The client was closed, or its runtime has shut down.
    Closed,
}

/// Indicates whether a failed call can be retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retry {
    /// The call had no effect and is safe to retry.
    Safe,
    /// The write may have been applied, so read the current state before retrying. See
    /// [`Client::has_fence`](crate::Client::has_fence).
    Ambiguous,
    /// The call had no effect, and retrying it will fail until the cause is resolved.
    Never,
}

impl Error {
    /// Returns the category of this error.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Returns the reason a member rejected the request, or `None` if the error is not a rejection.
    pub fn reason(&self) -> Option<Reason> {
        match self.kind {
            ErrorKind::Refused(reason) => Some(reason),
            ErrorKind::Compacted { .. } => Some(Reason::Compacted),
            _ => None,
        }
    }

    /// Returns the reason no member could be reached, if the failure was caused by incorrect endpoints or keys.
    pub fn connect_failure(&self) -> Option<ConnectFailure> {
        self.connect_failure
    }

    /// Returns whether a required revision has been compacted.
    pub(crate) fn is_compacted(&self) -> bool {
        self.reason() == Some(Reason::Compacted)
    }

    /// Returns the retry class, which indicates whether the call can be retried.
    pub fn retry(&self) -> Retry {
        self.retry
    }

    /// Returns whether the requested write may have been applied or could still be applied.
    pub fn may_have_happened(&self) -> bool {
        self.retry == Retry::Ambiguous
    }

    /// Returns whether the call is safe to retry and could succeed.
    pub fn can_retry(&self) -> bool {
        self.retry == Retry::Safe
    }

    /// Returns the gRPC status code that etcd uses for this error, or 0 if the error did not come from a member.
    pub fn grpc_code(&self) -> i64 {
        self.code
    }

    pub(crate) fn new(kind: ErrorKind, retry: Retry, text: impl Into<String>) -> Self {
        let (text, detail) = (text.into(), String::new());
        Self { kind, retry, code: 0, text, detail, connect_failure: None }
    }

    pub(crate) fn disconnected(text: impl Into<String>) -> Self {
        Self::new(ErrorKind::Disconnected, Retry::Safe, text)
    }

    pub(crate) fn timed_out() -> Self {
        Self::new(ErrorKind::TimedOut, Retry::Safe, "no answer before the deadline")
    }

    pub(crate) fn invalid(text: impl Into<String>) -> Self {
        Self::new(ErrorKind::InvalidArgument, Retry::Never, text)
    }

    pub(crate) fn lease_lost() -> Self {
        Self::new(ErrorKind::LeaseLost, Retry::Never, "the lease has ended")
    }

    /// Creates the error for a response whose type does not match the request.
    pub(crate) fn bad_answer(is_repeatable: bool) -> Self {
        let retry = if is_repeatable { Retry::Safe } else { Retry::Ambiguous };
        Self::new(ErrorKind::BadAnswer, retry, "the answer belongs to another request")
    }

    pub(crate) fn closed() -> Self {
        Self::new(ErrorKind::Closed, Retry::Never, "the client is closed")
    }

    pub(crate) fn refused(reason: Reason) -> Self {
        Self::new(ErrorKind::Refused(reason), Retry::Never, reason.text())
    }

    /// Overrides the retry class, for example to mark a write that was sent but whose outcome is unknown.
    pub(crate) fn with_retry(mut self, retry: Retry) -> Self {
        self.retry = retry;
        self
    }

    pub(crate) fn with_connect_failure(mut self, failure: Option<ConnectFailure>) -> Self {
        self.connect_failure = failure;
        self
    }

    pub(crate) fn with_detail(mut self, detail: impl Into<String>) -> Self {
        self.detail = detail.into();
        self
    }

    /// Creates an error that explains why the server canceled a watch.
    pub(crate) fn of_cancel(response: &WatchResponse) -> Self {
        if response.compact_revision != 0 {
            let oldest = response.compact_revision;
            let text = Reason::Compacted.text();
            return Self::new(ErrorKind::Compacted { oldest }, Retry::Never, text)
                .with_detail(format!("the first revision that can be watched is {oldest}"));
        }
        let text = response.cancel_reason.rsplit(" desc = ").next().unwrap_or_default();
        let reason = Reason::of(0, text);
        let text = if text.is_empty() { Reason::WatchCanceled.text() } else { text };
        let retry = if reason == Reason::Compacted { Retry::Never } else { Retry::Safe };
        Self::new(ErrorKind::Refused(reason), retry, text)
    }
}

impl From<ErrorBody> for Error {
    fn from(body: ErrorBody) -> Self {
        let retry = match body.retry {
            0 => Retry::Safe,
            2 => Retry::Never,
            _ => Retry::Ambiguous,
        };
        let kind = ErrorKind::Refused(Reason::of(body.number, &body.text));
        Self { code: body.code, detail: body.detail, ..Self::new(kind, retry, body.text) }
    }
}

impl From<BadBody> for Error {
    fn from(error: BadBody) -> Self {
        let text = format!("a frame of the server cannot be read: {}", error.0);
        Self::new(ErrorKind::BadAnswer, Retry::Safe, text)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.text)?;
        if !self.detail.is_empty() {
            write!(formatter, ": {}", self.detail)?;
        }
        if self.may_have_happened() {
            formatter.write_str(" (the change may have happened)")?;
        }
        Ok(())
    }
}

impl std::error::Error for Error {}

/// Defines the protocol's errors, each with a number and a message.
macro_rules! catalogue {
    ($($name:ident = $number:literal, $text:literal,)*) => {
        /// The reason a member rejected a request.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum Reason {
            $(#[doc = concat!("`", $text, "`")] $name,)*
            /// An error number that this client version does not recognize.
            Other(i64),
        }

        impl Reason {
            /// Looks up an error by number, falling back to its message text.
            pub(crate) fn of(number: i64, text: &str) -> Self {
                match number {
                    $($number => return Self::$name,)*
                    _ => {}
                }
                $(if text == $text {
                    return Self::$name;
                })*
                Self::Other(number)
            }

            /// Returns the message that a member sends for this error.
            pub(crate) fn text(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)*
                    Self::Other(_) => "unknown error",
                }
            }
        }
    };
}

pub(crate) use catalogue;
