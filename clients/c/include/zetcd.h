/**
 * libzetcd: a client of zetcd's native protocol.
 *
 * Blocking calls and an event loop can be mixed. A client belongs to one thread at a time; several clients
 * may be used in several threads. After fork() only the parent may go on with a client.
 *
 * Every function that can fail takes a zetcd_error, which may be NULL, and returns its number: 0 = done.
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

/** One client: it has a session with one member at a time, and goes on with another one by itself. */
typedef struct zetcd zetcd;

/** Any bytes. The library puts a zero byte behind those that it returns, which size does not count. */
typedef struct zetcd_bytes {
    const char *data;
    size_t size;
} zetcd_bytes;

/** Return a C text as bytes. */
static inline zetcd_bytes zetcd_text(const char *text)
{
    zetcd_bytes bytes = {text, strlen(text)};
    return bytes;
}

/** A message of one of several types: tag is an enum zetcd_tag, message points to that type. */
typedef struct zetcd_any {
    int tag;
    const void *message;
} zetcd_any;

/** What a condition compares with: bytes for a value, a number for everything else. */
typedef struct zetcd_operand {
    bool is_bytes;
    int64_t number;
    zetcd_bytes bytes;
} zetcd_operand;

/** Numbers of errors that no server sends; enum zetcd_error_number has the others. */
enum zetcd_local_error {
    /** No member could be reached. */
    ZETCD_ERROR_NOT_CONNECTED = -1,
    /** Memory could not be had. */
    ZETCD_ERROR_NO_MEMORY = -2,
    /** A blocking call was made from inside a callback, or the client has too many calls already. */
    ZETCD_ERROR_BUSY = -3,
};

/** Why something failed. */
typedef struct zetcd_error {
    /** 0 = nothing failed. Otherwise a zetcd_error_number, a zetcd_local_error, or a number of the future. */
    int number;
    /** Code of gRPC, as etcd's clients see it: 14 = UNAVAILABLE. */
    int code;
    /** A change may have been made, or not. If this is false, nothing was changed. */
    bool may_have_happened;
    /** The same call may succeed later, and to repeat it does no harm. */
    bool is_retryable;
    /** Of a watch whose history is gone: the first revision that can still be watched. */
    int64_t compact_revision;
    /** For people. It begins with etcd's text, if etcd has one. */
    char text[256];
} zetcd_error;

/** Free a response that any function or callback has handed over; NULL is nothing. */
ZETCD_API void zetcd_free(void *response);

/**
 * Send a request and wait for its answer, at most for the client's timeout.
 *
 * A request that changes something is sent once, unless a server says that nothing was done.
 * zetcd_call_put, zetcd_call_txn and so on do the same with types.
 *
 * @param tag       the request's type, for example ZETCD_PUT_REQUEST
 * @param request   points to that type
 * @param response  takes the response, NULL after an error; free it. May be NULL
 */
ZETCD_API int zetcd_call(zetcd *client, int tag, const void *request, void **response, zetcd_error *error);

#include "zetcd_messages.h" /* IWYU pragma: export */

/* --- Clients ------------------------------------------------------------------------------------------ */

/** How a client behaves. Zeros are the defaults. */
typedef struct zetcd_options {
    /** Milliseconds that a call may take, retries and fail-over included; 0 = 5000. */
    int64_t timeout_ms;
    /** Milliseconds that a member has to accept a session; 0 = 2000. */
    int64_t connect_timeout_ms;
    /** Who logs in, now and whenever a token has ended; NULL = nobody. */
    const char *user;
    const char *password;
    /** Of somebody who has logged in already; NULL = none. */
    const char *token;
    /**
     * File with the members' public keys (lines "curve-public KEY NAME"); NULL = nothing is encrypted.
     * Both files are read again for each connection.
     */
    const char *server_keys_file;
    /** File with the client's own key ("curve-secret KEY NAME"); NULL = a new key for each connection. */
    const char *key_file;
    /** What the client calls itself in the server's log; NULL = "libzetcd". */
    const char *name;
    /** Calls that may be unanswered at the same time; more fail with ZETCD_ERROR_BUSY. 0 = 20000. */
    size_t calls_max;
    /** Longest frame that is taken from a server, in bytes; 0 = 256 MiB. */
    int64_t frame_bytes_max;
} zetcd_options;

/**
 * Make a client. It connects when it is first used.
 *
 * @param endpoints  tcp://host:port of one or more members, with commas between them
 * @param options    may be NULL
 * @return NULL if an argument is wrong or a file cannot be used
 */
ZETCD_API zetcd *zetcd_open(const char *endpoints, const zetcd_options *options, zetcd_error *error);

/** End a client, with its watches. Calls without an answer are forgotten; their callbacks are not called. */
ZETCD_API void zetcd_close(zetcd *client);

/** Change how long calls may take from now on; 0 = as the client was opened. */
ZETCD_API void zetcd_set_timeout(zetcd *client, int64_t timeout_ms);

/**
 * Whether a write whose outcome is unknown is fenced: it has happened before the next read or write of this client,
 * or it never will. False before the first call, and while a member runs a version before 0.3.0.
 */
ZETCD_API bool zetcd_has_fence(const zetcd *client);

/** A mistake in the options that keeps a client from connecting. */
enum zetcd_connect_failure {
    ZETCD_CONNECT_FAILURE_NONE,
    /** The port does not speak the native protocol. */
    ZETCD_CONNECT_FAILURE_WRONG_PORT,
    /** Only one side encrypts, or one side does not know the key of the other. */
    ZETCD_CONNECT_FAILURE_KEYS_REFUSED
};

/** After ZETCD_ERROR_NOT_CONNECTED: say whether the endpoints or the keys have made the last connection fail. */
ZETCD_API enum zetcd_connect_failure zetcd_last_connect_failure(const zetcd *client);

enum zetcd_log_level { ZETCD_LOG_INFO, ZETCD_LOG_WARNING };

/** Takes one line, without its end. It must not use the client. The threads of leases call it too. */
typedef void zetcd_log(void *context, enum zetcd_log_level level, const char *line);

/** Log connections, fences, lost leases and failed releases, also those of later leases; NULL = log nothing. */
ZETCD_API void zetcd_set_log(zetcd *client, zetcd_log *function, void *context);

/* --- Keys --------------------------------------------------------------------------------------------- */

/** Write a key. */
ZETCD_API int zetcd_put(zetcd *client, zetcd_bytes key, zetcd_bytes value, zetcd_error *error);

/** Read a key: found->kvs_count is 0 if it does not exist. Free what was found. */
ZETCD_API int zetcd_get(zetcd *client, zetcd_bytes key, zetcd_range_response **found, zetcd_error *error);

/** Read every key that begins with a prefix, in order. Free what was found. */
ZETCD_API int zetcd_get_prefix(zetcd *client, zetcd_bytes prefix, zetcd_range_response **found, zetcd_error *error);

/** Delete a key; deleted (may be NULL) takes how many there were. */
ZETCD_API int zetcd_delete(zetcd *client, zetcd_bytes key, int64_t *deleted, zetcd_error *error);

/**
 * Make a range of a prefix: key and range_end of a request or a watch.
 *
 * @param room  for the end of the range: prefix.size bytes, at least 1. It must live as long as the request.
 */
ZETCD_API void zetcd_prefix(zetcd_bytes prefix, char *room, zetcd_bytes *key, zetcd_bytes *range_end);

/* --- Watches ------------------------------------------------------------------------------------------ */

/** A watch: it goes on across connections and members, without loss or repeat. */
typedef struct zetcd_watch zetcd_watch;

/** Called from zetcd_step when a watch has something new: zetcd_watch_next will say what. */
typedef void zetcd_watch_ready(void *context);

/**
 * Begin a watch, and wait until a member has it.
 *
 * @param request  key, range_end, start_revision (0 = from now on) and so on
 */
ZETCD_API zetcd_watch *zetcd_watch_open(zetcd *client, const zetcd_watch_create_request *request, zetcd_error *error);

/** Begin a watch without waiting; ready may be NULL. */
ZETCD_API zetcd_watch *zetcd_watch_begin(zetcd *client, const zetcd_watch_create_request *request,
    zetcd_watch_ready *ready, void *context, zetcd_error *error);

/** Return the store's revision when the watch began; 0 = no member has it yet. */
ZETCD_API int64_t zetcd_watch_revision(const zetcd_watch *watch);

/**
 * Take the next response of a watch. What nobody takes, the server keeps back.
 *
 * @param timeout_ms  0 = only what has arrived; -1 = wait for ever
 * @param response    takes the response, NULL if there was none in time; free it. One without events is progress
 * @return not 0 if the watch has ended: after a compaction error->compact_revision says where to begin anew
 */
ZETCD_API int zetcd_watch_next(
    zetcd_watch *watch, int64_t timeout_ms, zetcd_watch_response **response, zetcd_error *error);

/** End a watch. */
ZETCD_API void zetcd_watch_close(zetcd_watch *watch);

/* --- Leases, locks, elections --------------------------------------------------------------------------- */

/** A lease that a thread of its own keeps alive, with a connection of its own. Any thread may look at it. */
typedef struct zetcd_lease zetcd_lease;

/** Get a lease and keep it alive. At least 10 s are sensible: it must outlive a change of leader. */
ZETCD_API zetcd_lease *zetcd_lease_keep(zetcd *client, int64_t ttl_seconds, zetcd_error *error);

/** Return the id for put requests. */
ZETCD_API int64_t zetcd_lease_id(const zetcd_lease *lease);

/** Whether the lease has ended, or may have: nothing that hangs on it is owned any more. */
ZETCD_API bool zetcd_lease_is_lost(const zetcd_lease *lease);

/**
 * Revoke a lease, which deletes its keys, and free it. After an error the lease ends by itself, with its TTL.
 * Locks that wait with it in other threads fail.
 */
ZETCD_API int zetcd_lease_end(zetcd *client, zetcd_lease *lease, zetcd_error *error);

/**
 * Wait until a lock is held. The lock is etcd's: other clients of etcd and zetcd can contend for it.
 * A second call with the same lease and name waits like any other contender.
 * After a failure, its key is deleted in the background, for as long as the lease lives.
 *
 * @param timeout_ms     how long to wait for its owner: 0 = only if it is free; -1 = for ever.
 *                       Each request to the cluster has the client's own timeout
 * @param fencing_token  takes a number that grows with every owner. Pass it to what the lock protects:
 *                       a process that was stopped for longer than its lease has lost the lock without noticing
 * @return ZETCD_ERROR_DEADLINE_EXCEEDED if somebody else has it
 */
ZETCD_API int zetcd_lock(zetcd *client, const zetcd_lease *lease, zetcd_bytes name, int64_t timeout_ms,
    int64_t *fencing_token, zetcd_error *error);

/** Whether a lock or a lead is not given back and its lease lives, as far as this process knows. */
ZETCD_API bool zetcd_lock_is_held(const zetcd_lease *lease, zetcd_bytes name, int64_t fencing_token);

/** Bytes that the key of a lock needs beyond those of its name. */
#define ZETCD_LOCK_KEY_EXTRA 18

/**
 * Return the key that stands for a lease in a lock or an election.
 *
 * @param room  for the key: name.size + ZETCD_LOCK_KEY_EXTRA bytes
 */
ZETCD_API zetcd_bytes zetcd_lock_key(const zetcd_lease *lease, zetcd_bytes name, char *room);

/** Return the condition of a transaction that shall only succeed while the lock with this key and token is held. */
ZETCD_API zetcd_compare zetcd_lock_is_owner(zetcd_bytes key, int64_t fencing_token);

/**
 * Give a lock back; does nothing if it was lost already.
 * After an error the lease keeps trying while it lives, and another call waits for the same release.
 */
ZETCD_API int zetcd_unlock(
    zetcd *client, const zetcd_lease *lease, zetcd_bytes name, int64_t fencing_token, zetcd_error *error);

/** Wait until this candidate leads, as zetcd_lock; value is what it says to others. */
ZETCD_API int zetcd_campaign(zetcd *client, const zetcd_lease *lease, zetcd_bytes name, zetcd_bytes value,
    int64_t timeout_ms, int64_t *fencing_token, zetcd_error *error);

/** Say something else as the leader; ZETCD_ERROR_ELECTION_NOT_LEADER if it does not lead any more. */
ZETCD_API int zetcd_proclaim(zetcd *client, const zetcd_lease *lease, zetcd_bytes name, int64_t fencing_token,
    zetcd_bytes value, zetcd_error *error);

/** Let another one lead, as zetcd_unlock does. */
ZETCD_API int zetcd_resign(
    zetcd *client, const zetcd_lease *lease, zetcd_bytes name, int64_t fencing_token, zetcd_error *error);

/** Read who leads: leader->kvs[0]. ZETCD_ERROR_ELECTION_NO_LEADER if nobody does. Free the answer. */
ZETCD_API int zetcd_leader(zetcd *client, zetcd_bytes name, zetcd_range_response **leader, zetcd_error *error);

/**
 * Wait for another leader, or for another value of the known one. Changes between two calls are skipped.
 *
 * @param known       mod_revision of the leader's key that was returned last; 0 = none
 * @param timeout_ms  0 = do not wait; -1 = wait for ever
 * @param leader      takes the answer, as of zetcd_leader; NULL if nothing has changed in time. Free it
 */
ZETCD_API int zetcd_observe(zetcd *client, zetcd_bytes name, int64_t known, int64_t timeout_ms,
    zetcd_range_response **leader, zetcd_error *error);

/* --- Event loops ---------------------------------------------------------------------------------------- */

/**
 * Return a file descriptor that stays the same. Wait until it can be read, then call zetcd_step: nothing
 * else is needed, no timer either. Do not read from it.
 */
ZETCD_API int zetcd_fd(const zetcd *client);

/** Do what is due, without waiting: send, receive, call callbacks. */
ZETCD_API void zetcd_step(zetcd *client);

/**
 * Called from zetcd_step with the outcome of a call. It may submit further calls, and must not block.
 *
 * @param error     number 0 = success; valid only now
 * @param response  now the callee's: free it. NULL after an error
 */
typedef void zetcd_done(void *context, const zetcd_error *error, void *response);

/**
 * Send a request without waiting.
 *
 * @param timeout_ms  0 = the client's
 * @return a number for zetcd_cancel; 0 = it was refused, done will not be called
 */
ZETCD_API uint64_t zetcd_submit(zetcd *client, int tag, const void *request, int64_t timeout_ms, zetcd_done *done,
    void *context, zetcd_error *error);

/** Forget a call: done will not be called. A change may have happened; the client fences it. */
ZETCD_API void zetcd_cancel(zetcd *client, uint64_t call);

#ifdef __cplusplus
}
#endif

#endif
