package zetcd

import (
	"log/slog"
	"time"
)

const (
	// persistentTime is how long a recipe must keep failing before that is a warning. An ordinary election is shorter.
	persistentTime = 5 * time.Second
	// blockedNamesMax is the number of names for which a client remembers that it has warned.
	blockedNamesMax = 1024
)

// failureLog tells why a recipe fails. It warns once for each series of failures that persists, and names a later error
// than the first, which is often only a lost connection.
type failureLog struct {
	client    *Client
	message   string
	subject   slog.Attr
	since     time.Time // zero = the last attempt has succeeded
	hasWarned bool
}

// newFailureLog takes the message, and the attribute that names the recipe.
func (c *Client) newFailureLog(message, attribute, name string) *failureLog {
	return &failureLog{client: c, message: message, subject: slog.String(attribute, name)}
}

// record takes the result of an attempt. nil ends the series.
func (f *failureLog) record(err error) {
	switch {
	case err == nil:
		f.since, f.hasWarned = time.Time{}, false
	case f.since.IsZero():
		f.since = time.Now()
		f.client.config.Logger.Info(f.message, f.subject, "error", err)
	case !f.hasWarned && time.Since(f.since) >= persistentTime:
		f.hasWarned = true
		f.client.warnings.Warn(f.message, f.subject, "error", err)
	}
}

// warnIfStranger warns once for each name if a key in its queue is no contender's. It still counts, as in etcd.
func (c *Client) warnIfStranger(name string, ahead *KeyValue) {
	if string(ahead.Key) == contenderKey(name, ahead.Lease) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.blockedNames[name] {
		return
	}
	if len(c.blockedNames) == blockedNamesMax {
		clear(c.blockedNames)
	}
	c.blockedNames[name] = true
	c.warnings.Warn("lock or election blocked by a key that is no contender's; choose a name without other keys below it",
		"name", name, "key", string(ahead.Key))
}
