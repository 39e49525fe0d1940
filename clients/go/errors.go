package zetcd

import (
	"errors"
	"strings"

	"zetcd/internal/zmtp"
)

// Retry says what the caller of a failed call may do.
type Retry int64

const (
	// RetrySafe: nothing was changed, and the same call may succeed later.
	RetrySafe Retry = 0
	// RetryUnknown: the change may have happened. Look before you make it again.
	RetryUnknown Retry = 1
	// RetryNever: nothing was changed, and the same call will fail again until something else changes.
	RetryNever Retry = 2
)

// Codes of gRPC that errors of members have.
const (
	codeInvalidArgument    = 3
	codeDeadlineExceeded   = 4
	codeResourceExhausted  = 8
	codeFailedPrecondition = 9
	codeUnavailable        = 14
)

// Error is why a call failed. All errors of a [Client] are of this type.
//
// errors.Is compares it with the catalogue, for example with [ErrCompacted], and with context.Canceled
// and context.DeadlineExceeded.
type Error struct {
	// Number is that of the catalogue; 0 = the error is not in it.
	Number int64
	// Code is a status code of gRPC, as etcd uses it.
	Code int64
	// Text is etcd's text where etcd has the error.
	Text string
	// Detail is for people and logs, and may be empty.
	Detail string
	// CompactRevision is the first revision that can still be watched, if that is why a watch ended.
	CompactRevision int64

	retry Retry
	cause error
}

var (
	// ErrClosed means that the client or the watch was closed.
	ErrClosed = errors.New("zetcd: closed")
	// ErrNotConnected means that no member could be reached in time.
	ErrNotConnected = errors.New("zetcd: not connected")
	// ErrWrongPort comes with ErrNotConnected if an endpoint does not speak the native protocol.
	ErrWrongPort = zmtp.ErrWrongPort
	// ErrKeysRefused comes with ErrNotConnected if the keys do not fit, or only one side encrypts.
	ErrKeysRefused = zmtp.ErrKeysRefused
	// ErrInUse means that the lease holds the name already, or waits for it.
	ErrInUse = errors.New("zetcd: this lease contends for the name already")
	// ErrLeaseLost means that a lease has ended, or may have: what hung on it is not owned any more.
	ErrLeaseLost = errors.New("zetcd: the lease has ended")
)

func (e *Error) Error() string {
	if e.Detail == "" {
		return e.Text
	}
	return e.Text + ": " + e.Detail
}

// Retry says whether the change may have happened, and whether the same call may succeed later.
func (e *Error) Retry() Retry { return e.retry }

// Is says whether target is the same error of the catalogue.
func (e *Error) Is(target error) bool {
	other, ok := target.(*Error)
	return ok && other.Number != 0 && other.Number == e.Number
}

// Unwrap returns what caused the error, if that is not a member's answer.
func (e *Error) Unwrap() error { return e.cause }

// MayHaveHappened says whether the change that failed with err may have been made all the same.
func MayHaveHappened(err error) bool {
	var e *Error
	return errors.As(err, &e) && e.retry == RetryUnknown
}

// CanRetry says whether nothing was changed, and the call that failed with err may succeed later.
func CanRetry(err error) bool {
	var e *Error
	return errors.As(err, &e) && e.retry == RetrySafe
}

// failure returns an error that no member has sent.
func failure(cause error, code int64, retry Retry, details ...string) *Error {
	return &Error{
		Code: code, Text: cause.Error(), Detail: strings.Join(details, ": "), retry: retry, cause: cause,
	}
}

// like returns an error of the catalogue with a detail.
func (e *Error) like(detail string, retry Retry) *Error {
	found := *e
	found.Detail, found.retry = detail, retry
	return &found
}

// fromWire returns the error in the body of an ERR. Retry classes of the future are ambiguous.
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
