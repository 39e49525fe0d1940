/*
 * The inside of a client: one thread, one session, and what waits for it.
 *
 *   transport   sockets, the file descriptor with its timer; with keys, loss and probe
 *   session     HELLO to the end of a connection, log-in, which member is next
 *   calls       requests, from the moment they are made until they have their answer
 *   fence       keeps a write whose outcome is unknown from happening later
 *   streams     watches across connections
 *   recipes     locks and elections; claims deletes their keys, and lease keeps them alive
 *   client      what users call, and the step that does everything that is due
 *
 * A call is in exactly one list: waiting (for a session, or for room in it), held (for a fence), in_flight, paused
 * (refused, will be sent again) or finished (its callback is due). A mutation that was sent goes back to waiting only
 * if a server said that nothing was done.
 */
#ifndef CLIENT_H
#define CLIENT_H

#include "messages.h"
#include "transport.h"

enum {
    CODE_UNKNOWN = 2,
    CODE_INVALID_ARGUMENT = 3,
    CODE_DEADLINE_EXCEEDED = 4,
    CODE_RESOURCE_EXHAUSTED = 8,
    CODE_FAILED_PRECONDITION = 9,
    CODE_UNAVAILABLE = 14
};
enum { ID_BUCKETS = 1024, FENCE_SECRET_BYTES_MAX = 64 };
#define FAR INT64_MAX

/** Add to a number that is not negative; what is too much becomes FAR. */
static inline int64_t add(int64_t number, int64_t more)
{
    return more > FAR - number ? FAR : number + more;
}

static inline int64_t earliest(int64_t one, int64_t other)
{
    return one < other ? one : other;
}

typedef enum session_state { IDLE, CONNECTING, LOGGING_IN, READY, PAUSED } session_state;

/** What has an id in the session: a call in flight or an open stream. The first member of both. */
typedef struct named {
    struct named *next;
    /** 0 = it has none now. */
    uint64_t id;
    bool is_watch;
} named;

/** A message that arrived as one of several; it lies in the message's own memory. */
typedef struct part {
    struct part *next;
    void *message;
    /** Of a watch response: the stream it came on, and the credit that it took. */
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
    /** What `answers` of the client was when it was sent. */
    uint64_t answers_before;
    int64_t retry_at;
    int attempts;
    bool is_repeatable;
    bool waits_for_fence;
    /** The current session may have carried it to the server. */
    bool is_sent;
    part_list parts;
    /** Why the last attempt failed; in the end, the outcome. */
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
    /** First revision of which not everything is in the queue or was taken from it. */
    int64_t next_revision;
    int64_t sequence;
    /** Times that it was refused for an old token since it was created. */
    int refusals;
    part_list fragments;
    part_list unread;
    int64_t consumed_messages;
    int64_t consumed_bytes;
    /** What the server may still send: it bounds what is unread. */
    int64_t credit_messages;
    int64_t credit_bytes;
    /** Ends the watch once everything before it was read. */
    zetcd_error error;
    zetcd_watch_ready *ready;
    void *context;
    /** Events have come since the last round of progress requests. */
    bool has_brought_events;
    bool is_woken;
    zetcd_watch *next_woken;
};

typedef struct endpoint {
    char *url;
    /** It will never have us. */
    bool is_refused;
    /** It asked not to be called before. */
    int64_t not_before;
    key_trial trial;
} endpoint;

typedef struct fence_secret {
    char data[FENCE_SECRET_BYTES_MAX];
    size_t size;
} fence_secret;

typedef struct fence {
    /** Of the current session. */
    fence_secret secret;
    fence_secret pending_secret;
    /** The highest id of a write that must be fenced; 0 = no fence is pending. */
    uint64_t pending_id;
    /** The call that carries the fence, 0 = there is none; and the id that it covers. */
    uint64_t call;
    uint64_t asked_id;
    bool is_available;
    /** Whether the client has ever given up on a write that it could not fence. */
    bool has_unfenced_write;
} fence;

typedef struct cleaner cleaner;

struct zetcd {
    /** Unique in the process, and not 0. */
    uint64_t number;
    zetcd_options options;
    zetcd_log *log;
    void *log_context;
    /** As the user gave them. */
    char *urls;
    char *endpoints_text;
    endpoint *endpoints;
    size_t endpoints_count;
    transport transport;
    int64_t now;
    uint64_t random;
    int64_t timeout_ms;

    session_state state;
    /** Counts up by one for each connection. */
    uint64_t connection;
    size_t position;
    int failures;
    /** Why the last connection failed or ended. */
    zetcd_error last_error;
    enum zetcd_connect_failure connect_failure;
    /** Whether any member has ever accepted this client. */
    bool was_welcomed;
    fence fence;
    char *token;
    uint64_t login_id;
    int64_t request_bytes_max;
    /** Whether the member has the feature "need-leader". */
    bool knows_need_leader;
    /** 0 for a learner, which gets no further request and is left once it has answered every write. */
    size_t in_flight_max;
    int64_t ping_interval;
    int64_t dead_after;
    int64_t ready_at;
    int64_t received_at;
    int64_t turn_at;
    /** Answers that any call has had: a member that gives none serves nobody. */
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
    /** Those that have news nobody was told of. */
    zetcd_watch *woken;
    cleaner *cleaners;

    /** When the state's own timer is due; lower bounds of every deadline and every pause. */
    int64_t timer_at;
    int64_t deadline_at;
    int64_t retry_at;
    /** When idle watches ask for progress next. */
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
/** Take over what a server said; returns the retry class, an unknown one as ambiguous. */
int64_t read_error(const zetcd_error_body *body, zetcd_error *error);

/* log.c */
__attribute__((format(printf, 3, 4))) void log_event(
    const zetcd *client, enum zetcd_log_level level, const char *format, ...);

/* session.c */
void session_connect(zetcd *client);
void session_frame(zetcd *client, const uint8_t *frame, size_t size);
/** Give the connection up, and go on with the next endpoint (or the same one) if anything is wanted. */
void session_end(zetcd *client, const zetcd_error *error, int64_t pause, bool moves);
void session_lost(zetcd *client, const char *reason);
/** End the session for a reason of the transport. */
void session_broken(zetcd *client, loss cause);
/** Leave a member that lives and does not serve, unless that would leave outcomes unknown. */
void session_move_on(zetcd *client, const zetcd_error *error);
void session_timer(zetcd *client);
/** Notice that the process itself has slept. */
void session_wake(zetcd *client);
/** Whether somebody who has just logged in would not have been refused so. */
bool login_mends(const zetcd *client, const zetcd_error *error, int attempts);
/** Keep a log-in that the program has made itself, for later sessions and leases; false without memory. */
bool login_adopt(zetcd *client, const buffer *request, const zetcd_authenticate_response *response);
/** Log in because this request was refused, unless that was done since it was sent. */
void login_after(zetcd *client, uint64_t id);
/** Return a pause that doubles with each attempt, half of it random. */
int64_t random_pause(zetcd *client, int64_t first, int64_t longest, int attempts);
bool send_message(zetcd *client, int frame, uint64_t id, const message_type *type, const void *message);

/* calls.c */
void list_append(call_list *list, call *each);
void list_prepend(call_list *list, call *each);
void list_remove(call *each);
void calls_send(zetcd *client);
bool calls_have_unanswered_write(const zetcd *client);
/** Continue at the next member. `refused` is NULL for a watch or a log-in, which begins again with the session. */
void calls_leave_learner(zetcd *client, call *refused, const zetcd_error *error);
void calls_timers(zetcd *client);
/** Let the requests that the member has not read wait for the next session; 0 = it has not said which. */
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
/** As zetcd_submit, also if the client has calls_max calls. */
uint64_t call_begin(zetcd *client, int tag, const void *request, int64_t timeout_ms, zetcd_done *done, void *context,
    zetcd_error *error);

/* fence.c */
/** Whether a request could show, or be overwritten by, a write that is not fenced yet. */
bool fence_holds_back(int tag, const void *request);
void fence_welcomed(zetcd *client, zetcd_bytes secret, bool is_offered);
/** Note that a call of the current session ends without a certain answer. */
void fence_abandon(zetcd *client, const call *each);
/** Whether a fence is pending, and no call carries it. */
bool fence_is_due(const zetcd *client);
void fence_tend(zetcd *client);
/** End the call of the fence without a verdict: another one follows. */
void fence_withdraw(zetcd *client);

/* claims.c */
/** Begin the requests that the clean-up of locks needs; returns when to do so again. */
int64_t cleaners_tend(zetcd *client);
void cleaners_free(zetcd *client);

/* streams.c */
/** Ask how far idle watches have come. Otherwise a compaction would end them at the next reconnect. */
void streams_timer(zetcd *client);
/** Whether any watch goes on. */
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
/** Put the array of each part before that of the last message, which then owns them all. */
bool parts_join(part_list *list, void *last, const message_type *type, const char *field);

/* client.c */
/** Whether a blocking call may begin now. */
bool client_can_wait(zetcd *client, zetcd_error *error);
/** Let the client work until something has happened or this moment has come. */
void client_wait(zetcd *client, int64_t until);
/** Have zetcd_step called soon. */
void client_hurry(zetcd *client);

#endif
