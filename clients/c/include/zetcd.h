/**
 * libzetcd: a client library for zetcd's native protocol.
 *
 * Blocking calls can be mixed with the event loop API. A client must be used by only one thread at a time, but
 * different threads may use different clients. After fork(), only the parent may continue to use a client.
 *
 * Every function that can fail takes a pointer to a zetcd_error, which may be NULL, and returns the error number, or
 * 0 on success.
 */
#ifndef ZETCD_H
#define ZETCD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#ifdef __cplusplus
extern "C" {
#endif

#if defined(__GNUC__)
#define ZETCD_API __attribute__((visibility("default")))
#else
#define ZETCD_API
#endif

/** A client handle. The client has a session with one member at a time and fails over automatically. */
typedef struct zetcd zetcd;

/**
 * An arbitrary byte string. Strings returned by the library are NUL-terminated; size does not include the terminator.
 */
typedef struct zetcd_bytes {
    const char *data;
    size_t size;
} zetcd_bytes;

/** Wrap a NUL-terminated string in a zetcd_bytes. */
static inline zetcd_bytes zetcd_text(const char *text)
{
    zetcd_bytes bytes = {text, strlen(text)};
    return bytes;
}

/** A tagged message. tag is an enum zetcd_tag value, and message points to a struct of the corresponding type. */
typedef struct zetcd_any {
    int tag;
    const void *message;
} zetcd_any;

/** The operand of a comparison: a byte string when comparing a key's value, and a number otherwise. */
typedef struct zetcd_operand {
    bool is_bytes;
    int64_t number;
    zetcd_bytes bytes;
} zetcd_operand;

/** Client-side error numbers. See enum zetcd_error_number for the errors that a server can return. */
enum zetcd_local_error {
    /** No member could be reached. */
    ZETCD_ERROR_NOT_CONNECTED = -1,
    /** Memory allocation failed. */
    ZETCD_ERROR_NO_MEMORY = -2,
    /** A blocking call was made from inside a callback, or the client has too many pending calls. */
    ZETCD_ERROR_BUSY = -3,
};

/** Describes why a call failed. */
typedef struct zetcd_error {
    /**
     * 0 on success. Otherwise a zetcd_error_number, a zetcd_local_error, or an error number added in a later release.
     */
    int number;
    /** The gRPC status code that an etcd client would receive, such as 14 for UNAVAILABLE. */
    int code;
    /** True if the write's outcome is unknown. If false, nothing was changed. */
    bool may_have_happened;
    /** True if the call is safe to retry and may succeed later. */
    bool is_retryable;
    /** The oldest revision that can still be watched. Set if a watch failed because its history was compacted. */
    int64_t compact_revision;
    /** A human-readable message. It starts with the corresponding etcd error message, if there is one. */
    char text[256];
} zetcd_error;

/** Free a response that was returned by a function or passed to a callback. Passing NULL is a no-op. */
ZETCD_API void zetcd_free(void *response);

/**
 * Send a request and wait until the response arrives or the client's timeout expires.
 *
 * A write request is retried only if the server reports that it had no effect. zetcd_call_put, zetcd_call_txn and
 * similar functions are type-safe wrappers for zetcd_call.
 *
 * @param tag       the request's type, for example ZETCD_PUT_REQUEST
 * @param request   points to that type
 * @param response  takes the response, NULL after an error; free it. May be NULL
 */
ZETCD_API int zetcd_call(zetcd *client, int tag, const void *request, void **response, zetcd_error *error);

#include "zetcd_messages.h" /* IWYU pragma: export */

/* --- Clients ------------------------------------------------------------------------------------------ */

/** Whether a client learns the members' advertised URLs, and turns to them when none of its own endpoints serves. */
enum zetcd_follow {
    /** It does so if it has several endpoints, and the members advertise one of them that is not loopback. */
    ZETCD_FOLLOW_DEFAULT,
    ZETCD_FOLLOW_ON,
    ZETCD_FOLLOW_OFF
};

/** Client options. A field that is left at zero takes its default value. A timeout of -1 means no limit. */
typedef struct zetcd_options {
    /** Timeout for each call in milliseconds, including retries and failover. 0 means the default of 5000. */
    int64_t timeout_ms;
    /** How long to wait for a member to accept a session, in milliseconds. 0 means the default of 2000. */
    int64_t connect_timeout_ms;
    /** The user to log in as, or NULL to skip login. The client logs in again whenever its token expires. */
    const char *user;
    const char *password;
    /** An auth token from an earlier login, or NULL. */
    const char *token;
    /**
     * Path of a file containing the members' public keys, one "curve-public KEY NAME" per line, or NULL to disable
     * encryption. This file and key_file are reread for each connection.
     */
    const char *server_keys_file;
    /** Path of the client's key file ("curve-secret KEY NAME"), or NULL to generate a key for each connection. */
    const char *key_file;
    /** The name that identifies this client in the server's log. Defaults to "libzetcd" if NULL. */
    const char *name;
    /** Maximum number of pending calls. Further calls fail with ZETCD_ERROR_BUSY. 0 means the default of 20000. */
    size_t calls_max;
    /** Maximum size of a frame received from a server, in bytes. 0 means the default of 256 MiB. */
    int64_t frame_bytes_max;
    /** Whether to follow the cluster to new addresses. */
    enum zetcd_follow follow;
} zetcd_options;

/**
 * Create a client. The connection is established on first use.
 *
 * @param endpoints  tcp://host:port of one or more members, with commas between them
 * @param options    may be NULL
 * @return the client, or NULL if an argument is invalid or a key file cannot be loaded
 */
ZETCD_API zetcd *zetcd_open(const char *endpoints, const zetcd_options *options, zetcd_error *error);

/** Close a client and all of its watches. Pending calls are discarded without invoking their callbacks. */
ZETCD_API void zetcd_close(zetcd *client);

/** Set the timeout for subsequent calls. Pass 0 for the one that the client was opened with, or -1 for no limit. */
ZETCD_API void zetcd_set_timeout(zetcd *client, int64_t timeout_ms);

/**
 * Return whether writes with an unknown outcome are fenced. A fenced write is applied either before this client's
 * next read or write, or not at all. The result is false before the first call, and while the cluster offers no fences.
 */
ZETCD_API bool zetcd_has_fence(const zetcd *client);

/** Configuration errors that prevent a client from connecting. */
enum zetcd_connect_failure {
    ZETCD_CONNECT_FAILURE_NONE,
    /** The server on this port does not speak the native protocol. */
    ZETCD_CONNECT_FAILURE_WRONG_PORT,
    /** Encryption is enabled on only one side, or one side does not recognize the other's key. */
    ZETCD_CONNECT_FAILURE_KEYS_REFUSED
};

/**
 * Report whether the last connection attempt failed because of the endpoints or the keys. Call this after getting
 * ZETCD_ERROR_NOT_CONNECTED.
 */
ZETCD_API enum zetcd_connect_failure zetcd_last_connect_failure(const zetcd *client);

enum zetcd_log_level { ZETCD_LOG_INFO, ZETCD_LOG_WARNING };

/**
 * A callback that receives one log line without a trailing newline. The callback must not use the client, and is also
 * invoked from lease keep-alive threads.
 */
typedef void zetcd_log(void *context, enum zetcd_log_level level, const char *line);

/**
 * Set the callback that logs connections, fences, lost leases, failed lock releases and foreign keys that block a lock.
 * Leases created after this call also use the callback. Pass NULL to disable logging.
 */
ZETCD_API void zetcd_set_log(zetcd *client, zetcd_log *function, void *context);

/* --- Keys --------------------------------------------------------------------------------------------- */

/** Write a key. */
ZETCD_API int zetcd_put(zetcd *client, zetcd_bytes key, zetcd_bytes value, zetcd_error *error);

/** Read a key. found->kvs_count is 0 if the key does not exist. The caller must free the response. */
ZETCD_API int zetcd_get(zetcd *client, zetcd_bytes key, zetcd_range_response **found, zetcd_error *error);

/** Read all keys with the given prefix, in key order. The caller must free the response. */
ZETCD_API int zetcd_get_prefix(zetcd *client, zetcd_bytes prefix, zetcd_range_response **found, zetcd_error *error);

/** Delete a key. If deleted is not NULL, it receives the number of keys deleted. */
ZETCD_API int zetcd_delete(zetcd *client, zetcd_bytes key, int64_t *deleted, zetcd_error *error);

/**
 * Compute the key and range_end that make a request or watch cover a prefix.
 *
 * @param room  for the end of the range: prefix.size bytes, at least 1. It must live as long as the request.
 */
ZETCD_API void zetcd_prefix(zetcd_bytes prefix, char *room, zetcd_bytes *key, zetcd_bytes *range_end);

/* --- Watches ------------------------------------------------------------------------------------------ */

/** A watch handle. The watch resumes after a reconnect or failover without missing or duplicating events. */
typedef struct zetcd_watch zetcd_watch;

/** Called from zetcd_step when a watch has an update. Use zetcd_watch_next to retrieve the update. */
typedef void zetcd_watch_ready(void *context);

/**
 * Start a watch and wait until a member has registered it.
 *
 * @param request  key, range_end, start_revision (0 = from now on) and so on
 */
ZETCD_API zetcd_watch *zetcd_watch_open(zetcd *client, const zetcd_watch_create_request *request, zetcd_error *error);

/** Start a watch without blocking. The ready callback may be NULL. */
ZETCD_API zetcd_watch *zetcd_watch_begin(zetcd *client, const zetcd_watch_create_request *request,
    zetcd_watch_ready *ready, void *context, zetcd_error *error);

/** Return the store revision at which the watch was created, or 0 if no member has registered it yet. */
ZETCD_API int64_t zetcd_watch_revision(const zetcd_watch *watch);

/**
 * Receive the next watch response. The server holds back further responses if the caller stops reading.
 *
 * @param timeout_ms  0 = only what has arrived; -1 = wait for ever
 * @param response    takes the response, NULL if there was none in time; free it. One without events is progress
 * @return nonzero if the watch has terminated. After a compaction, error->compact_revision is the revision to
 * restart from
 */
ZETCD_API int zetcd_watch_next(
    zetcd_watch *watch, int64_t timeout_ms, zetcd_watch_response **response, zetcd_error *error);

/** Close a watch. */
ZETCD_API void zetcd_watch_close(zetcd_watch *watch);

/* --- Leases, locks, elections --------------------------------------------------------------------------- */

/** A lease that is kept alive by a dedicated thread over a separate connection. It can be queried from any thread. */
typedef struct zetcd_lease zetcd_lease;

/**
 * Grant a lease and keep it alive. A TTL of at least 10 s is recommended, so that the lease survives a leader change.
 */
ZETCD_API zetcd_lease *zetcd_lease_keep(zetcd *client, int64_t ttl_seconds, zetcd_error *error);

/** Return the lease id, for use in put requests. */
ZETCD_API int64_t zetcd_lease_id(const zetcd_lease *lease);

/** Return whether the lease is gone or may have expired. If so, the caller no longer owns anything attached to it. */
ZETCD_API bool zetcd_lease_is_lost(const zetcd_lease *lease);

/**
 * Revoke a lease, deleting its keys, and free the handle. If revocation fails, the lease expires when its TTL runs
 * out. Lock calls that are waiting with this lease in other threads will fail.
 */
ZETCD_API int zetcd_lease_end(zetcd *client, zetcd_lease *lease, zetcd_error *error);

/**
 * Block until a lock is acquired. The lock uses etcd's locking protocol, so other etcd and zetcd clients can contend
 * for it. A second call with the same lease and name waits like any other contender. If the call fails, the library
 * keeps trying to delete its lock key in the background for as long as the lease is alive.
 *
 * @param timeout_ms     how long to wait for its owner: 0 = only if it is free; -1 = for ever.
 *                       Each request to the cluster has the client's own timeout
 * @param fencing_token  takes a number that grows with every owner. Pass it to what the lock protects:
 *                       a process that was stopped for longer than its lease has lost the lock without noticing
 * @return ZETCD_ERROR_DEADLINE_EXCEEDED if the lock is still held by another owner
 */
ZETCD_API int zetcd_lock(zetcd *client, const zetcd_lease *lease, zetcd_bytes name, int64_t timeout_ms,
    int64_t *fencing_token, zetcd_error *error);

/** Return whether a lock or leadership is still held and its lease is alive, as far as this process knows. */
ZETCD_API bool zetcd_lock_is_held(const zetcd_lease *lease, zetcd_bytes name, int64_t fencing_token);

/** Number of bytes that a lock key requires in addition to the lock name. */
#define ZETCD_LOCK_KEY_EXTRA 18

/**
 * Return the key that represents a lease in a lock or election.
 *
 * @param room  for the key: name.size + ZETCD_LOCK_KEY_EXTRA bytes
 */
ZETCD_API zetcd_bytes zetcd_lock_key(const zetcd_lease *lease, zetcd_bytes name, char *room);

/** Return a comparison that makes a transaction succeed only while the lock with this key and token is held. */
ZETCD_API zetcd_compare zetcd_lock_is_owner(zetcd_bytes key, int64_t fencing_token);

/**
 * Release a lock, or do nothing if it has already been lost. If the release fails, it is retried in the background
 * for as long as the lease is alive, and calling this function again waits for that pending release.
 */
ZETCD_API int zetcd_unlock(
    zetcd *client, const zetcd_lease *lease, zetcd_bytes name, int64_t fencing_token, zetcd_error *error);

/**
 * Like zetcd_lock, but for an election. Block until this candidate is elected leader, and publish value to observers.
 */
ZETCD_API int zetcd_campaign(zetcd *client, const zetcd_lease *lease, zetcd_bytes name, zetcd_bytes value,
    int64_t timeout_ms, int64_t *fencing_token, zetcd_error *error);

/** Update the leader's value. Fails with ZETCD_ERROR_ELECTION_NOT_LEADER if the caller is no longer the leader. */
ZETCD_API int zetcd_proclaim(zetcd *client, const zetcd_lease *lease, zetcd_bytes name, int64_t fencing_token,
    zetcd_bytes value, zetcd_error *error);

/** Give up leadership so that another candidate can be elected. Behaves like zetcd_unlock. */
ZETCD_API int zetcd_resign(
    zetcd *client, const zetcd_lease *lease, zetcd_bytes name, int64_t fencing_token, zetcd_error *error);

/**
 * Read the current leader's key into leader->kvs[0]. Fails with ZETCD_ERROR_ELECTION_NO_LEADER if there is no leader.
 * The caller must free the response.
 */
ZETCD_API int zetcd_leader(zetcd *client, zetcd_bytes name, zetcd_range_response **leader, zetcd_error *error);

/**
 * Wait until the leader or its value changes. Intermediate changes between two calls are not reported.
 *
 * @param known       mod_revision of the leader's key that was returned last; 0 = none
 * @param timeout_ms  0 = do not wait; -1 = wait for ever
 * @param leader      takes the answer, as of zetcd_leader; NULL if nothing has changed in time. Free it
 */
ZETCD_API int zetcd_observe(zetcd *client, zetcd_bytes name, int64_t known, int64_t timeout_ms,
    zetcd_range_response **leader, zetcd_error *error);

/* --- Event loops ---------------------------------------------------------------------------------------- */

/**
 * Return the client's file descriptor, which never changes. Call zetcd_step whenever the descriptor becomes
 * readable; no timer or other event source is required. Do not read from the descriptor.
 */
ZETCD_API int zetcd_fd(const zetcd *client);

/** Send, receive and invoke callbacks as needed, without blocking. */
ZETCD_API void zetcd_step(zetcd *client);

/**
 * Called from zetcd_step when a call completes. The callback may submit further calls, but must not block.
 *
 * @param error     number 0 = success; valid only now
 * @param response  now the callee's: free it. NULL after an error
 */
typedef void zetcd_done(void *context, const zetcd_error *error, void *response);

/**
 * Send a request without waiting for the response.
 *
 * @param timeout_ms  0 = the client's; -1 = no limit
 * @return a call id for zetcd_cancel, or 0 if the request was rejected, in which case done will not be called
 */
ZETCD_API uint64_t zetcd_submit(zetcd *client, int tag, const void *request, int64_t timeout_ms, zetcd_done *done,
    void *context, zetcd_error *error);

/**
 * Cancel a call without invoking its done callback. A canceled write may already have been applied; the client fences
 * it so that it cannot be applied later.
 */
ZETCD_API void zetcd_cancel(zetcd *client, uint64_t call);

#ifdef __cplusplus
}
#endif

#endif
