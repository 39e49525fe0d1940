package zetcd

import (
	"errors"
	"fmt"
	"strings"

	"zetcd/internal/zmtp"
)

// Retry indicates whether a failed call may be retried.
type Retry int64

const (
	// RetrySafe means that the call had no effect and may succeed if it is retried later.
	RetrySafe Retry = 0
	// RetryUnknown means that the write may or may not have been applied. Check the outcome before retrying.
	RetryUnknown Retry = 1
	// RetryNever means that the call had no effect and will keep failing until the cause is resolved.
	RetryNever Retry = 2
)

// gRPC status codes used in the errors that members return.
const (
	codeInvalidArgument    = 3
	codeDeadlineExceeded   = 4
	codeResourceExhausted  = 8
	codeFailedPrecondition = 9
	codeUnavailable        = 14
)

// Error describes a failed call. All errors returned by a [Client] have this type.
//
// Use errors.Is to match an Error against a predefined error such as [ErrCompacted], or against context.Canceled or
// context.DeadlineExceeded.
type Error struct {
	// Number identifies the error in the protocol's error catalog. It is 0 for errors that are not in the catalog.
	Number int64
	// Code is the gRPC status code, following etcd's conventions.
	Code int64
	// Text is the error message. It matches etcd's message if etcd has an equivalent error.
	Text string
	// Detail provides additional human-readable context, for example for logging. It may be empty.
	Detail string
	// CompactRevision is set if a watch failed because of a compaction. It is the oldest revision that can still be
	// watched.
	CompactRevision int64

	retry Retry
	cause error
}

var (
	// ErrClosed is returned when the client, watch or cache has been closed.
	ErrClosed = errors.New("zetcd: closed")
	// ErrNotConnected is returned when no member could be reached before the deadline.
	ErrNotConnected = errors.New("zetcd: not connected")
	// ErrWrongPort is reported together with ErrNotConnected when an endpoint does not speak the native protocol.
	ErrWrongPort = zmtp.ErrWrongPort
	// ErrKeysRefused is reported together with ErrNotConnected when the keys do not match, or when encryption is
	// enabled on only one side.
	ErrKeysRefused = zmtp.ErrKeysRefused
	// ErrInUse is returned when the same lease is already holding or waiting for the lock or leadership.
	ErrInUse = errors.New("zetcd: this lease contends for the name already")
	// ErrLeaseLost is returned when a lease is gone or may have expired. The caller no longer owns anything that was
	// attached to the lease.
	ErrLeaseLost = errors.New("zetcd: the lease has ended")
)

func (e *Error) Error() string {
	if e.Detail == "" {
		return e.Text
	}
	return e.Text + ": " + e.Detail
}

// Retry returns the retry class, which indicates whether the write may have been applied and whether a retry may
// succeed.
func (e *Error) Retry() Retry { return e.retry }

// Is reports whether target has the same number as e in the protocol's error catalog.
func (e *Error) Is(target error) bool {
	other, ok := target.(*Error)
	return ok && other.Number != 0 && other.Number == e.Number
}

// Unwrap returns the underlying cause, or nil if the error came from a member's response.
func (e *Error) Unwrap() error { return e.cause }

// MayHaveHappened reports whether a write that failed with err may nevertheless have been applied.
func MayHaveHappened(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.retry == RetryUnknown
}

// CanRetry reports whether a call that failed with err had no effect and may succeed if it is retried later.
func CanRetry(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.retry == RetrySafe
}

// failure creates an error that originates in the client rather than on a member.
func failure(cause error, code int64, retry Retry, details ...string) *Error {
	return &Error{
		Code: code, Text: cause.Error(), Detail: strings.Join(details, ": "), retry: retry, cause: cause,
	}
}

// invalid creates the error for an argument that the client refuses.
func invalid(format string, values ...any) *Error {
	return failure(fmt.Errorf("zetcd: "+format, values...), codeInvalidArgument, RetryNever)
}

// like returns a copy of a predefined error with the given detail and retry class.
func (e *Error) like(detail string, retry Retry) *Error {
	found := *e
	found.Detail, found.retry = detail, retry
	return &found
}

// fromWire decodes the body of an ERR frame. Unknown retry classes are treated as ambiguous.
func fromWire(body []byte) (*Error, error) {
	var fields errorBody
	if err := decode(body, &fields); err != nil {
		return nil, err
	}
	retry := Retry(fields.Retry)
	if retry != RetrySafe && retry != RetryNever {
		retry = RetryUnknown
	}
	return &Error{
		Number: fields.Number, Code: fields.Code, Text: fields.Text, Detail: fields.Detail, retry: retry,
	}, nil
}
