/*
 * Client internals. A client is single-threaded, and manages one session and the work queued for that session.
 *
 *   transport   sockets, the file descriptor with its timer; with keys, loss and probe
 *   session     HELLO to the end of a connection, log-in
 *   route       which member is next; listing asks for the members, and advertised selects their URLs
 *   search      finds a member that has a leader
 *   calls       requests, from the moment they are made until they have their answer
 *   fence       keeps a write whose outcome is unknown from happening later
 *   streams     watches across connections
 *   recipes     locks and elections; claims deletes their keys, and lease keeps them alive
 *   client      what users call, and the step that does everything that is due
 *
 * Every call is in exactly one list: waiting (for a session or for capacity), held (until a fence completes),
 * in_flight, paused (rejected and awaiting a retry) or finished (awaiting its callback). Once sent, a write returns
 * to the waiting list only if the server reports that it had no effect.
 */
#ifndef CLIENT_H
#define CLIENT_H

#include "messages.h"
#include "route.h"
#include "transport.h"

enum {
    CODE_UNKNOWN = 2,
    CODE_INVALID_ARGUMENT = 3,
    CODE_DEADLINE_EXCEEDED = 4,
    CODE_RESOURCE_EXHAUSTED = 8,
    CODE_UNAVAILABLE = 14
};

enum { BLOCKED_NAMES_MAX = 127 };
enum { ID_BUCKETS = 1024, FENCE_SECRET_BYTES_MAX = 64 };
constexpr int64_t FAR = INT64_MAX;

/** Return the sum, saturating at FAR. The first operand must not be negative. */
static inline int64_t add(int64_t number, int64_t more)
{
    return more > FAR - number ? FAR : number + more;
}

static inline int64_t earliest(int64_t one, int64_t other)
{
    return one < other ? one : other;
}

/** Interpret a timeout from the caller, for which 0 selects the default and -1 means no limit. */
static inline int64_t timeout_or(int64_t timeout_ms, int64_t usual)
{
    return timeout_ms < 0 ? FAR : timeout_ms > 0 ? timeout_ms : usual;
}

typedef enum session_state { IDLE, CONNECTING, LOGGING_IN, READY, PAUSED } session_state;

/**
 * Common header for the objects that have an id in the session: in-flight calls and open watch streams. It must be the
 * first member of both structs.
 */
typedef struct named {
    struct named *next;
    /** 0 if no id is currently assigned. */
    uint64_t id;
    bool is_watch;
} named;

/** List node for one message in a sequence. The node is allocated from that message's arena. */
typedef struct part {
    struct part *next;
    void *message;
    /** For a watch response, the stream that it arrived on and the credit that it consumed. */
    uint64_t stream_id;
    int64_t messages;
    int64_t bytes;
} part;

typedef struct part_list {
    part *first;
    part *last;
    size_t count;
} part_list;

typedef struct call_list call_list;

typedef struct call {
    named named;
    struct call *next;
    struct call *previous;
    call_list *list;
    uint64_t serial;
    const request_type *type;
    buffer body;
    int64_t deadline;
    /** Value of the client's `answers` counter when this call was sent. */
    uint64_t answers_before;
    int64_t retry_at;
    int attempts;
    bool is_repeatable;
    bool waits_for_fence;
    /** True if the request may have reached the server in the current session. */
    bool is_sent;
    part_list parts;
    /** The error from the latest attempt, or the final result once the call has finished. */
    zetcd_error error;
    void *response;
    zetcd_done *done;
    void *context;
} call;

struct call_list {
    call *first;
    call *last;
    size_t count;
};

struct zetcd_watch {
    named named;
    zetcd *client;
    zetcd_watch *next;
    zetcd_watch *previous;
    zetcd_watch_create_request *request;
    bool is_created;
    int64_t created_revision;
    /** The first revision whose events have not all been queued or delivered to the application. */
    int64_t next_revision;
    int64_t sequence;
    /** Number of times the watch has been rejected because of a stale token since it was created. */
    int refusals;
    part_list fragments;
    part_list unread;
    int64_t consumed_messages;
    int64_t consumed_bytes;
    /** The server's remaining flow-control credit, which bounds the amount of unread data. */
    int64_t credit_messages;
    int64_t credit_bytes;
    /** The error that terminates the watch. It is reported after all queued responses have been read. */
    zetcd_error error;
    zetcd_watch_ready *ready;
    void *context;
    /** True if events have arrived since the last round of progress requests. */
    bool has_brought_events;
    bool is_woken;
    zetcd_watch *next_woken;
};

typedef struct listing {
    /** When to ask for the member list, and when the client last did. */
    int64_t ask_at;
    int64_t asked_at;
    /** The id of the unanswered request or of its login, or 0. */
    uint64_t id;
    bool is_login;
    int logins;
} listing;

typedef struct fence_secret {
    char data[FENCE_SECRET_BYTES_MAX];
    size_t size;
} fence_secret;

typedef struct fence {
    /** The current session's fence secret. */
    fence_secret secret;
    fence_secret pending_secret;
    /** The highest request id among the writes to be fenced, or 0 if no fence is pending. */
    uint64_t pending_id;
    /** The pending fence call (0 if there is none), and the highest request id that it covers. */
    uint64_t call;
    uint64_t asked_id;
    bool is_available;
    /** True if the client has ever abandoned a write without being able to fence it. */
    bool has_unfenced_write;
} fence;

typedef struct search {
    bool is_running;
    /** Borrows the context and the epoll set of the session's transport, and has no timer. */
    transport transport;
    /** The session's connection, for which the search runs. */
    uint64_t connection;
    /** See route_next_other. */
    size_t step;
    /** The endpoint that is being greeted, and the time at which to give up on it. */
    size_t slot;
    int64_t deadline;
} search;

typedef struct cleaner cleaner;

struct zetcd {
    /** A nonzero client id that is unique within the process. */
    uint64_t number;
    zetcd_options options;
    zetcd_log *log;
    void *log_context;
    /** The endpoint list exactly as it was passed to zetcd_open. */
    char *urls;
    route route;
    listing listing;
    transport transport;
    search search;
    int64_t now;
    uint64_t random;
    int64_t timeout_ms;

    session_state state;
    /** Incremented for each new connection. */
    uint64_t connection;
    /** Whether HELLO has left out the token, because the member has yet to show that it belongs to the cluster. */
    bool withholds_token;
    /** The reason why the most recent connection failed or was closed, not counting attempts at a spare. */
    zetcd_error last_error;
    enum zetcd_connect_failure connect_failure;
    /** The last non-retryable error with which a preferred endpoint has rejected the client. */
    zetcd_error refusal;
    /** Whether any member has ever accepted this client. */
    bool was_welcomed;
    fence fence;
    char *token;
    uint64_t login_id;
    int64_t request_bytes_max;
    /**
     * Set to 0 if the member is a learner. The client then stops sending requests, and disconnects once all outstanding
     * writes have received a response.
     */
    size_t in_flight_max;
    int64_t ping_interval;
    int64_t dead_after;
    int64_t ready_at;
    int64_t received_at;
    int64_t turn_at;
    /** Total number of responses received, used to detect a member that has stopped serving requests. */
    uint64_t answers;
    int unavailable_count;

    uint64_t last_id;
    uint64_t last_serial;
    named *ids[ID_BUCKETS];
    call_list waiting;
    call_list held;
    call_list in_flight;
    call_list paused;
    call_list finished;
    zetcd_watch *watches;
    size_t watches_count;
    /** Watches that have updates and whose ready callback has not been invoked yet. */
    zetcd_watch *woken;
    cleaner *cleaners;
    /** Hashes of the names of locks whose foreign keys have been reported. Each has one place, which it may lose. */
    uint64_t blocked_names[BLOCKED_NAMES_MAX];

    /** Expiry time of the session state timer, and lower bounds on the next call deadline and the next retry time. */
    int64_t timer_at;
    int64_t deadline_at;
    int64_t retry_at;
    /** The time at which to send the next progress requests for idle watches. */
    int64_t progress_at;
    bool is_stepping;
    bool is_closing;
};

/* errors.c */
void set_error(zetcd_error *error, int number, int code, const char *text, const char *detail);
void set_not_connected(zetcd_error *error, const char *where, const char *detail);
void set_timed_out(zetcd_error *error, const char *detail);
void set_unknown(zetcd_error *error, const char *detail);
int fail_argument(zetcd_error *error, const char *detail);
int fail_memory(zetcd_error *error);
int fail_busy(zetcd_error *error, const char *detail);
/** Convert a server error to a zetcd_error and return its retry class. Unknown classes are treated as ambiguous. */
int64_t read_error(const zetcd_error_body *body, zetcd_error *error);

/* log.c */
[[gnu::format(printf, 3, 4)]] void log_event(const zetcd *client, enum zetcd_log_level level, const char *format, ...);

/* session.c */
void session_connect(zetcd *client);
void session_frame(zetcd *client, const uint8_t *frame, size_t size);
/**
 * Close the connection. If there is pending work, reconnect to the next endpoint, or to the same one if moves is false.
 */
void session_end(zetcd *client, const zetcd_error *error, int64_t pause, bool moves);
void session_lost(zetcd *client, const char *reason);
/** Close the session after a transport failure. */
void session_broken(zetcd *client, loss cause);
/**
 * Fail over from a member that is reachable but not serving requests, unless doing so would leave a write with an
 * unknown outcome.
 */
void session_move_on(zetcd *client, const zetcd_error *error);
/** Move to an endpoint that has a leader, unless doing so would leave a write with an unknown outcome. */
void session_move_to(zetcd *client, size_t slot);
void session_timer(zetcd *client);
/** Detect whether this process has been inactive long enough for the session to time out. */
void session_wake(zetcd *client);
/** Return whether logging in again would resolve this error. */
bool login_mends(const zetcd *client, const zetcd_error *error, int attempts);
/**
 * Save the credentials from an explicit login by the application, for use by later sessions and leases. Return false if
 * allocation fails.
 */
bool login_adopt(zetcd *client, const buffer *request, const zetcd_authenticate_response *response);
/** Send the user name and password, and return the request's id. */
uint64_t login_send(zetcd *client);
void login_keep_token(zetcd *client, zetcd_bytes token);
/** Log in again after a request was rejected, unless the client has already done so since sending that request. */
void login_after(zetcd *client, uint64_t id);
/** Return an exponential backoff delay that doubles with each attempt. Half of the delay is random jitter. */
int64_t random_pause(zetcd *client, int64_t first, int64_t longest, int attempts);
bool send_message(zetcd *client, int frame, uint64_t id, const message_type *type, const void *message);
/** Send a request that is not a call, and return its id. */
uint64_t send_request(zetcd *client, const message_type *type, const void *request);
uint64_t frame_id(const uint8_t *frame);
/** Send HELLO. token may be NULL. */
void send_hello(const zetcd *client, transport *link, const char *token);
bool has_feature(const zetcd_welcome *welcome, const char *name);

/* listing.c */
/** Return when to ask for the member list, or FAR while the session cannot send a request. */
int64_t listing_due(const zetcd *client);
void listing_ask_if_due(zetcd *client);
bool listing_awaits(const zetcd *client, uint64_t id);
bool listing_is_logging_in(const zetcd *client);
void listing_answered(zetcd *client, const uint8_t *body, size_t size);
void listing_refused(zetcd *client, const zetcd_error *error);
/**
 * Take an unread list from a connection that is about to be dropped. A client that makes one call in each session, as a
 * lease's does, might otherwise never read one.
 */
void listing_salvage(zetcd *client);

/* search.c */
/** Start a search, unless one is running. */
void search_begin(zetcd *client);
void search_end(zetcd *client);
void search_step(zetcd *client);
/** Return the time at which to call search_step again. */
int64_t search_due(const zetcd *client);

/* calls.c */
void list_append(call_list *list, call *each);
void list_prepend(call_list *list, call *each);
void list_remove(call *each);
bool calls_can_send(const zetcd *client);
/** Return whether calls_send would send a call. */
bool calls_are_due(const zetcd *client);
void calls_send(zetcd *client);
bool calls_have_unanswered_login(const zetcd *client);
bool calls_have_unanswered_write(const zetcd *client);
/**
 * Fail over from a learner to the next member. `refused` is NULL if the rejected request was a watch or a login,
 * because those are restarted with each session.
 */
void calls_leave_learner(zetcd *client, call *refused, const zetcd_error *error);
void calls_timers(zetcd *client);
/**
 * Requeue the requests that the member did not read, to be sent in the next session. first_unread_id is 0 if the member
 * did not report it.
 */
void calls_take_back(zetcd *client, int64_t first_unread_id, const zetcd_error *error);
void calls_session_ended(zetcd *client, const zetcd_error *error);
void calls_fail_all(zetcd *client, const zetcd_error *error);
void call_answered(zetcd *client, call *each, const uint8_t *body, size_t size, bool is_partial);
void call_refused(zetcd *client, call *each, const zetcd_error *error, int64_t retry);
void call_free(call *each);
void id_set(zetcd *client, named *each, uint64_t id);
void id_clear(zetcd *client, named *each);
named *id_find(const zetcd *client, uint64_t id);

/* requests.c */
/** Like zetcd_submit, but ignores the calls_max limit. */
uint64_t call_begin(zetcd *client, int tag, const void *request, int64_t timeout_ms, zetcd_done *done, void *context,
    zetcd_error *error);

/* fence.c */
/**
 * Return whether a request must wait for a pending fence, because an unfenced write could affect what the request reads
 * or overwrite what it writes.
 */
bool fence_holds_back(int tag, const void *request);
void fence_welcomed(zetcd *client, zetcd_bytes secret, bool is_offered);
/** Record that a call in the current session has finished with an unknown outcome. */
void fence_abandon(zetcd *client, const call *each);
/** Return whether a fence is needed but no fence call is in progress. */
bool fence_is_due(const zetcd *client);
void fence_tend(zetcd *client);
/** Cancel the current fence call. The fence remains pending, so a new call will be made. */
void fence_withdraw(zetcd *client);

/* claims.c */
/** Start any lock cleanup requests that are due. Return the time at which to call this function again. */
int64_t cleaners_tend(zetcd *client);
void cleaners_free(zetcd *client);

/* streams.c */
/**
 * Request progress notifications for idle watches. Without these, a compaction would cause an idle watch to fail on the
 * next reconnect.
 */
void streams_timer(zetcd *client);
/** Return whether any watch is still active. */
bool streams_are_wanted(const zetcd *client);
void streams_open(zetcd *client);
void streams_session_ended(zetcd *client);
void streams_fail_all(zetcd *client, const zetcd_error *error);
void stream_response(zetcd *client, zetcd_watch *watch, const uint8_t *body, size_t size);
void stream_refused(zetcd *client, zetcd_watch *watch, const zetcd_error *error);

/* parts.c */
bool part_add(part_list *list, void *message, uint64_t stream_id, int64_t messages, int64_t bytes);
part *part_take(part_list *list);
void parts_free(part_list *list);
/**
 * Prepend the array items from all parts to the last message's array. The last message takes ownership of the parts.
 */
bool parts_join(part_list *list, void *last, const message_type *type, const char *field);

/* client.c */
/** Return whether a blocking call is currently allowed. */
bool client_can_wait(zetcd *client, zetcd_error *error);
/** Wait for activity or until the given time, then run one step of the client. */
void client_wait(zetcd *client, int64_t until);
/** Wake the event loop so that it calls zetcd_step soon. */
void client_hurry(zetcd *client);

#endif
