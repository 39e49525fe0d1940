/*
 * The session state machine. A client has at most one session at a time.
 *
 *   IDLE ──a call──> CONNECTING ──WELCOME──> (LOGGING_IN) ──> READY
 *     ^                  ^  │ failed                            │ lost, silent, GOAWAY, gap, refused
 *     └─nothing wanted── PAUSED <──────────────────────────────┘  (no pause if a member is still untried)
 */
#include <stdlib.h>
#include <string.h>

#include "client.h"

enum {
    RECONNECT_PAUSE = 50,
    RECONNECT_PAUSE_MAX = 1000,
    /* When a member shuts down, its clients spread their reconnects to other members over this interval. */
    GOAWAY_SPREAD = 100,
    /* Upper bound on the reconnect delay that a member can request. */
    AWAY_MAX = 10000,
    PING_INTERVAL = 2000,
    /* Minimum time to stay connected before failing over from a member that is not serving requests. */
    MOVE_INTERVAL = 1000,
    LOGINS_MAX = 3
};

int64_t random_pause(zetcd *client, int64_t first, int64_t longest, int attempts)
{
    int64_t pause = attempts < 20 ? first << attempts : longest;
    pause = pause < longest ? pause : longest;
    client->random ^= client->random << 13;
    client->random ^= client->random >> 7;
    client->random ^= client->random << 17;
    return pause / 2 + (int64_t)(client->random % (uint64_t)(pause / 2 + 1));
}

static bool send_on(transport *link, int frame, uint64_t id, const message_type *type, const void *message)
{
    buffer body = {};
    bool is_sent =
        encode_message(&body, type, message) == CODEC_OK && transport_send(link, frame, id, 0, body.data, body.size);
    free(body.data);
    return is_sent;
}

bool send_message(zetcd *client, int frame, uint64_t id, const message_type *type, const void *message)
{
    return send_on(&client->transport, frame, id, type, message);
}

uint64_t send_request(zetcd *client, const message_type *type, const void *request)
{
    uint64_t id = ++client->last_id;
    uint32_t deadline = (uint32_t)earliest(client->timeout_ms, UINT32_MAX);
    buffer body = {};
    if (encode_message(&body, type, request) == CODEC_OK)
        transport_send(&client->transport, FRAME_REQ, id, deadline, body.data, body.size);
    free(body.data);
    return id;
}

void send_hello(const zetcd *client, transport *link, const char *token)
{
    static const int64_t minors[] = {0};
    static const zetcd_bytes features[] = {{"partial-range", 13}, {"fence", 5}, {"redirect", 8}};
    zetcd_client_hello hello = {
        minors, 1, features, 3, zetcd_text(client->options.name), zetcd_text(token != nullptr ? token : "")};
    send_on(link, FRAME_HELLO, 0, &type_client_hello, &hello);
}

static const char *url_of(const zetcd *client)
{
    return route_current(&client->route)->url;
}

static void pause_for(zetcd *client, int64_t pause)
{
    client->state = PAUSED;
    client->timer_at = client->now + pause;
}

void session_connect(zetcd *client)
{
    int64_t pause = route_pick(&client->route, client->now);
    if (pause > 0) {
        pause_for(client, pause);
        return;
    }
    client->connection++;
    client->state = CONNECTING;
    client->received_at = client->now;
    client->timer_at = add(client->now, client->options.connect_timeout_ms);
    endpoint *member = route_current(&client->route);
    const char *problem = keys_load(&client->transport.keys, &client->options);
    if (problem != nullptr)
        log_event(client, ZETCD_LOG_WARNING, "key file unreadable: error=%s", problem);
    transport_open(&client->transport, member->url, &member->trial, &client->options);
    client->withholds_token = !route_trusts(&client->route, client->route.current) && client->token != nullptr;
    send_hello(client, &client->transport, client->withholds_token ? nullptr : client->token);
}

/** Connect again after the backoff for the given number of failed rounds, if there is pending work. */
static void reconnect(zetcd *client, int rounds, int64_t pause)
{
    bool has_calls = client->waiting.count > 0 || client->paused.count > 0 || client->fence.pending_id != 0;
    if (!has_calls && !streams_are_wanted(client)) {
        client->state = IDLE;
        client->timer_at = FAR;
        return;
    }
    if (rounds > 0) {
        int64_t backoff = random_pause(client, RECONNECT_PAUSE, RECONNECT_PAUSE_MAX, rounds - 1);
        pause = pause > backoff ? pause : backoff;
    }
    /* Leave the reconnect to zetcd_step, which will run the session timer again shortly. */
    pause_for(client, pause);
}

static void end(zetcd *client, const zetcd_error *error, enum zetcd_connect_failure cause, int64_t pause, bool moves)
{
    log_event(client, ZETCD_LOG_WARNING, "%s: endpoint=%s error=%s",
        client->state == CONNECTING ? "connection failed" : "session ended", url_of(client), error->text);
    if (client->state != CONNECTING || !route_is_at_spare(&client->route)) {
        client->last_error = *error;
        client->connect_failure = cause;
    }
    bool is_refused = route_is_refused(&client->route);
    int rounds = route_failed(&client->route, moves);
    client->connection++;
    client->listing = (listing){.ask_at = FAR};
    transport_shut(&client->transport, 0);
    calls_session_ended(client, error);
    streams_session_ended(client);
    reconnect(client, rounds, pause);
    if (!is_refused)
        return;
    route_forget_refusals(&client->route);
    fence_withdraw(client);
    calls_fail_all(client, &client->refusal);
    streams_fail_all(client, &client->refusal);
}

void session_end(zetcd *client, const zetcd_error *error, int64_t pause, bool moves)
{
    end(client, error, ZETCD_CONNECT_FAILURE_NONE, pause, moves);
}

void session_lost(zetcd *client, const char *reason)
{
    zetcd_error error;
    set_not_connected(&error, url_of(client), reason);
    session_end(client, &error, 0, true);
}

static void session_refused(zetcd *client, const zetcd_error *error, enum zetcd_connect_failure cause, bool is_for_ever)
{
    if (client->state == CONNECTING && is_for_ever && !route_is_at_spare(&client->route)) {
        route_current(&client->route)->is_refused = true;
        client->refusal = *error;
    }
    /* If the session merely expired while idle, reconnect to the same member. */
    end(client, error, cause, 0, error->number != ZETCD_ERROR_SESSION_EXPIRED);
}

void session_broken(zetcd *client, loss cause)
{
    /* A spare gets one attempt in several rounds, so trying one key each time could outlast a lease. */
    if (cause.has_other_keys && !route_trusts(&client->route, client->route.current)) {
        session_connect(client);
        return;
    }
    zetcd_error error;
    set_not_connected(&error, url_of(client), cause.reason);
    /* If these options have worked before, the failure may be temporary, for example during a key rotation. */
    error.is_retryable = cause.failure == ZETCD_CONNECT_FAILURE_NONE || client->was_welcomed;
    session_refused(client, &error, cause.failure, !error.is_retryable);
}

enum zetcd_connect_failure zetcd_last_connect_failure(const zetcd *client)
{
    return client->connect_failure;
}

void session_move_on(zetcd *client, const zetcd_error *error)
{
    if (!route_has_others(&client->route) || client->state != READY || client->now < client->ready_at + MOVE_INTERVAL)
        return;
    if (!calls_have_unanswered_write(client))
        session_end(client, error, 0, true);
}

void session_move_to(zetcd *client, size_t slot)
{
    if (calls_have_unanswered_write(client))
        return;
    zetcd_error error;
    set_not_connected(&error, url_of(client), "it has no leader");
    route_works(&client->route);
    session_end(client, &error, 0, false);
    route_choose(&client->route, slot);
}

/* --- login ---------------------------------------------------------------------------------------------- */

static void serve(zetcd *client)
{
    client->state = READY;
    client->timer_at = client->now + client->ping_interval;
    streams_open(client);
    calls_send(client);
}

uint64_t login_send(zetcd *client)
{
    zetcd_authenticate_request request = {zetcd_text(client->options.user),
        zetcd_text(client->options.password != nullptr ? client->options.password : "")};
    return send_request(client, &type_authenticate_request, &request);
}

static void log_in(zetcd *client)
{
    client->state = LOGGING_IN;
    client->login_id = login_send(client);
    client->timer_at = add(client->now, client->timeout_ms);
}

void login_after(zetcd *client, uint64_t id)
{
    if (client->state == READY && id > client->login_id)
        log_in(client);
}

bool login_mends(const zetcd *client, const zetcd_error *error, int attempts)
{
    if (client->options.user == nullptr || attempts >= LOGINS_MAX)
        return false;
    /* If the client has a token, USER_EMPTY refers to a user name in the request, so logging in would not help. */
    return error->number == ZETCD_ERROR_INVALID_AUTH_TOKEN || error->number == ZETCD_ERROR_AUTH_OLD_REVISION ||
           (error->number == ZETCD_ERROR_USER_EMPTY && client->token == nullptr);
}

void login_keep_token(zetcd *client, zetcd_bytes token)
{
    free(client->token);
    client->token = token.size > 0 ? strdup(token.data) : nullptr;
}

static bool replace_text(const char **place, zetcd_bytes text)
{
    char *copy = strdup(text.size > 0 ? text.data : "");
    if (copy == nullptr)
        return false;
    free((void *)(uintptr_t)*place);
    *place = copy;
    return true;
}

bool login_adopt(zetcd *client, const buffer *request, const zetcd_authenticate_response *response)
{
    void *message = nullptr;
    if (decode_message(&type_authenticate_request, request->data, request->size, &message) != CODEC_OK)
        return false;
    const zetcd_authenticate_request *login = message;
    bool is_kept = replace_text(&client->options.user, login->name) &&
                   replace_text(&client->options.password, login->password) &&
                   replace_text(&client->options.token, response->token);
    login_keep_token(client, response->token);
    zetcd_free(message);
    return is_kept;
}

static void on_token(zetcd *client, const uint8_t *body, size_t size)
{
    void *answer = nullptr;
    if (decode_message(&type_authenticate_response, body, size, &answer) != CODEC_OK) {
        session_lost(client, "it answers a log-in with what is no token");
        return;
    }
    login_keep_token(client, ((zetcd_authenticate_response *)answer)->token);
    zetcd_free(answer);
    client->answers++;
    serve(client);
}

static void login_refused(zetcd *client, const zetcd_error *error, int64_t retry)
{
    login_keep_token(client, (zetcd_bytes){"", 0});
    if (error->number == ZETCD_ERROR_AUTH_NOT_ENABLED || error->number == ZETCD_ERROR_UNKNOWN_MESSAGE ||
        error->number == ZETCD_ERROR_NOT_IMPLEMENTED_YET) {
        serve(client);
    } else if (retry == RETRY_NEVER) {
        calls_fail_all(client, error);
        streams_fail_all(client, error);
        serve(client);
    } else {
        session_end(client, error, 0, true);
    }
}

/* --- frames --------------------------------------------------------------------------------------------- */

static int64_t at_least(int64_t value, int64_t least)
{
    return value > least ? value : least;
}

bool has_feature(const zetcd_welcome *welcome, const char *name)
{
    for (size_t i = 0; i < welcome->features_count; i++)
        if (strcmp(welcome->features[i].data, name) == 0)
            return true;
    return false;
}

static void on_welcome(zetcd *client, const zetcd_welcome *welcome)
{
    if (client->state != CONNECTING)
        return;
    const char *objection = route_objection(&client->route, client->route.current, welcome);
    if (objection != nullptr) {
        session_lost(client, objection);
        return;
    }
    if (client->withholds_token) {
        client->withholds_token = false;
        client->timer_at = add(client->now, client->options.connect_timeout_ms);
        send_hello(client, &client->transport, client->token);
        return;
    }
    client->listing.ask_at = route_welcomed(&client->route, welcome->cluster_id, client->now);
    client->request_bytes_max = at_least(welcome->request_bytes_max, 1);
    log_event(client, ZETCD_LOG_INFO, "session opened: endpoint=%s", url_of(client));
    client->was_welcomed = true;
    client->connect_failure = ZETCD_CONNECT_FAILURE_NONE;
    fence_welcomed(client, welcome->fence_secret, has_feature(welcome, "fence"));
    client->in_flight_max = (size_t)at_least(welcome->requests_inflight_max, 1);
    /* Ignore intervals of a day or more, to avoid overflow. */
    int64_t ping = welcome->ping_interval_ms, dead = welcome->dead_after_ms;
    client->ping_interval = ping > 0 && ping < 86400000 ? ping : PING_INTERVAL;
    client->dead_after = dead > 0 && dead < 86400000 ? dead : 3 * client->ping_interval;
    client->ready_at = client->now;
    client->unavailable_count = 0;
    if (client->options.user != nullptr && client->token == nullptr)
        log_in(client);
    else
        serve(client);
}

static void on_error(zetcd *client, uint64_t id, const zetcd_error_body *body)
{
    zetcd_error error;
    int64_t retry = read_error(body, &error);
    named *found = id_find(client, id);
    if (listing_awaits(client, id))
        listing_refused(client, &error);
    else if (id != 0 && error.number == ZETCD_ERROR_NOT_SUPPORTED_FOR_LEARNER && route_has_others(&client->route))
        calls_leave_learner(client, found != nullptr && !found->is_watch ? (call *)found : nullptr, &error);
    else if (found != nullptr && found->is_watch)
        stream_refused(client, (zetcd_watch *)found, &error);
    else if (found != nullptr)
        call_refused(client, (call *)found, &error, retry);
    else if (client->state == LOGGING_IN && id == client->login_id)
        login_refused(client, &error, retry);
    else if (id == 0)
        session_refused(client, &error, ZETCD_CONNECT_FAILURE_NONE, retry == RETRY_NEVER);
}

static void on_goaway(zetcd *client, const zetcd_go_away *goaway)
{
    zetcd_error error;
    set_not_connected(&error, url_of(client), goaway->reason.data);
    int64_t wait = goaway->reconnect_after_ms < AWAY_MAX ? goaway->reconnect_after_ms : AWAY_MAX;
    if (wait > 0)
        route_current(&client->route)->not_before = client->now + wait + random_pause(client, wait, wait, 0);
    calls_take_back(client, goaway->first_unread_id, &error);
    /* Add jitter so that the clients of a stopping member do not all reconnect to the next member at once. */
    session_end(client, &error, random_pause(client, GOAWAY_SPREAD, GOAWAY_SPREAD, 0), true);
}

/** Decode and handle a session-level frame. */
static void on_session_frame(zetcd *client, int kind, uint64_t id, const uint8_t *body, size_t size)
{
    const message_type *type = kind == FRAME_WELCOME ? &type_welcome
                               : kind == FRAME_ERR   ? &type_error_body
                                                     : &type_go_away;
    void *message = nullptr;
    if (decode_message(type, body, size, &message) != CODEC_OK) {
        session_lost(client, "it sent a frame that cannot be read");
        return;
    }
    if (kind == FRAME_WELCOME)
        on_welcome(client, message);
    else if (kind == FRAME_ERR)
        on_error(client, id, message);
    else
        on_goaway(client, message);
    zetcd_free(message);
}

static void on_answer(zetcd *client, int kind, uint64_t id, const uint8_t *body, size_t size)
{
    if (kind == FRAME_RES && listing_awaits(client, id)) {
        listing_answered(client, body, size);
        return;
    }
    named *found = id_find(client, id);
    client->answers++;
    if (kind == FRAME_WATCH && found != nullptr && found->is_watch)
        stream_response(client, (zetcd_watch *)found, body, size);
    else if (kind != FRAME_WATCH && found != nullptr && !found->is_watch)
        call_answered(client, (call *)found, body, size, kind == FRAME_PARTIAL);
    else if (kind == FRAME_RES && client->state == LOGGING_IN && id == client->login_id)
        on_token(client, body, size);
    /* Otherwise, the call or watch has already been canceled or closed, so the frame is ignored. */
}

uint64_t frame_id(const uint8_t *frame)
{
    uint64_t id = 0;
    for (int i = 4; i < 12; i++)
        id = id << 8 | frame[i];
    return id;
}

void session_frame(zetcd *client, const uint8_t *frame, size_t size)
{
    client->received_at = client->now;
    if (!has_header(frame, size)) {
        session_lost(client, "it sent a frame that is none of this protocol");
        return;
    }
    uint64_t id = frame_id(frame);
    const uint8_t *body = frame + HEADER_BYTES;
    size -= HEADER_BYTES;
    switch (frame[2]) {
    case FRAME_RES:
    case FRAME_PARTIAL:
    case FRAME_WATCH:
        on_answer(client, frame[2], id, body, size);
        break;
    case FRAME_WELCOME:
    case FRAME_ERR:
    case FRAME_GOAWAY:
        on_session_frame(client, frame[2], id, body, size);
        break;
    case FRAME_PING:
        transport_send(&client->transport, FRAME_PONG, id, 0, nullptr, 0);
        break;
    case FRAME_REDIRECT:
        if (id == 0)
            search_begin(client);
        break;
    default: /* A type of a later minor version says nothing to this one. */
        break;
    }
}

/* --- timers --------------------------------------------------------------------------------------------- */

void session_wake(zetcd *client)
{
    int64_t slept = client->now - client->turn_at;
    client->turn_at = client->now;
    if (client->state != READY || slept < client->dead_after - client->ping_interval / 2)
        return;
    listing_salvage(client);
    zetcd_error error;
    set_not_connected(&error, url_of(client), "no answer since the client was last used");
    /* The server is not at fault, so reconnect without backing off. */
    client->route.failures = -1;
    session_end(client, &error, 0, false);
}

static void check_liveness(zetcd *client)
{
    int64_t silence = client->now - client->received_at;
    if (silence >= client->dead_after) {
        session_lost(client, "it is silent");
    } else if (silence >= client->ping_interval) {
        transport_send(&client->transport, FRAME_PING, 0, 0, nullptr, 0);
        int64_t next = client->now + client->ping_interval;
        int64_t dead_at = client->received_at + client->dead_after;
        client->timer_at = next < dead_at ? next : dead_at;
    } else {
        client->timer_at = client->received_at + client->ping_interval;
    }
}

void session_timer(zetcd *client)
{
    if (client->now < client->timer_at)
        return;
    if (client->state == READY)
        check_liveness(client);
    else if (client->state == CONNECTING || client->state == LOGGING_IN)
        session_lost(client, "no answer in time");
    if (client->state == PAUSED && client->now >= client->timer_at)
        session_connect(client);
    else if (client->state == IDLE)
        client->timer_at = FAR;
}
