//! Errors: what went wrong, whether a change may have happened, and whether to try again.

use crate::codec::BadBody;
use crate::messages::{ErrorBody, Reason, WatchResponse};
use std::fmt;

/// The result of a call.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Why a call failed. Two questions are always answered: [`Error::may_have_happened`] and [`Error::can_retry`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    kind: ErrorKind,
    retry: Retry,
    /// gRPC status code, 0 if the error is not from a member.
    code: i64,
    text: String,
    detail: String,
    connect_failure: Option<ConnectFailure>,
}

/// A mistake in the options that keeps a client from connecting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ConnectFailure {
    /// The port does not speak the native protocol.
    WrongPort,
    /// Only one side encrypts, or one side does not know the key of the other.
    KeysRefused,
}

/// What went wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// A member refused the request, in etcd's words where etcd has the error.
    Refused(Reason),
    /// A watch needs history that is gone. A new one can start at the revision `oldest`.
    Compacted {
        /// The first revision that can still be watched.
        oldest: i64,
    },
    /// No member could be reached, or the connection was lost.
    Disconnected,
    /// There was no answer before the deadline.
    TimedOut,
    /// A lease has ended, and with it what stood on it.
    LeaseLost,
    /// A member said something that this protocol does not have.
    BadAnswer,
    /// The client was given something that cannot be used.
    InvalidArgument,
    /// The client was closed, or its runtime has ended.
    Closed,
}

/// What may be done after an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retry {
    /// Nothing was changed. The same call may be made again.
    Safe,
    /// The change may have happened. Read before you make the call again; see [`Client::has_fence`](crate::Client::has_fence).
    Ambiguous,
    /// Nothing was changed, and the same call will fail again until something else changes.
    Never,
}

impl Error {
    /// What went wrong.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// Why a member refused the request; `None` if none did.
    pub fn reason(&self) -> Option<Reason> {
        match self.kind {
            ErrorKind::Refused(reason) => Some(reason),
            ErrorKind::Compacted { .. } => Some(Reason::Compacted),
            _ => None,
        }
    }

    /// Why no member could be reached, if the endpoints or the keys are the cause.
    pub fn connect_failure(&self) -> Option<ConnectFailure> {
        self.connect_failure
    }

    /// Whether history is gone that was still needed.
    pub(crate) fn is_compacted(&self) -> bool {
        self.reason() == Some(Reason::Compacted)
    }

    /// What may be done now.
    pub fn retry(&self) -> Retry {
        self.retry
    }

    /// Whether the change that was asked for may have happened, or may still happen.
    pub fn may_have_happened(&self) -> bool {
        self.retry == Retry::Ambiguous
    }

    /// Whether the same call may be made again, and has a chance.
    pub fn can_retry(&self) -> bool {
        self.retry == Retry::Safe
    }

    /// gRPC status code that etcd has for this error; 0 if it does not come from a member.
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

    /// A member has answered with another message than the one that belongs there.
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

    /// The same error of a change that was sent, and of which nothing more is known.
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

    /// Why the server ended a watch.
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

/// The errors of the protocol, by number and by text.
macro_rules! catalogue {
    ($($name:ident = $number:literal, $text:literal,)*) => {
        /// Why a member refused a request.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum Reason {
            $(#[doc = concat!("`", $text, "`")] $name,)*
            /// A number that this version does not know.
            Other(i64),
        }

        impl Reason {
            /// Recognises an error by its number, then by its text.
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

            /// What a member says.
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
