/* Sends requests when the session has capacity, retries them when that is safe, and enforces their deadlines. */
#include <stdlib.h>

#include "client.h"

enum { RETRY_PAUSE = 10, RETRY_PAUSE_MAX = 500, UNAVAILABLE_MAX = 3 };

/* --- lists and ids -------------------------------------------------------------------------------------- */

void list_append(call_list *list, call *each)
{
    each->list = list;
    each->next = nullptr;
    each->previous = list->last;
    *(list->last != nullptr ? &list->last->next : &list->first) = each;
    list->last = each;
    list->count++;
}

void list_prepend(call_list *list, call *each)
{
    each->list = list;
    each->previous = nullptr;
    each->next = list->first;
    *(list->first != nullptr ? &list->first->previous : &list->last) = each;
    list->first = each;
    list->count++;
}

void list_remove(call *each)
{
    call_list *list = each->list;
    *(each->previous != nullptr ? &each->previous->next : &list->first) = each->next;
    *(each->next != nullptr ? &each->next->previous : &list->last) = each->previous;
    list->count--;
    each->list = nullptr;
}

named *id_find(const zetcd *client, uint64_t id)
{
    named *each = id != 0 ? client->ids[id % ID_BUCKETS] : nullptr;
    while (each != nullptr && each->id != id)
        each = each->next;
    return each;
}

void id_set(zetcd *client, named *each, uint64_t id)
{
    each->id = id;
    each->next = client->ids[id % ID_BUCKETS];
    client->ids[id % ID_BUCKETS] = each;
}

void id_clear(zetcd *client, named *each)
{
    named **place = &client->ids[each->id % ID_BUCKETS];
    while (*place != nullptr && *place != each)
        place = &(*place)->next;
    if (*place == each)
        *place = each->next;
    each->id = 0;
}

/* --- call completion ------------------------------------------------------------------------------------ */

void call_free(call *each)
{
    parts_free(&each->parts);
    zetcd_free(each->response);
    free(each->body.data);
    free(each);
}

/** Detach a call from the session and from its current list, so that it can be added to another list. */
static void withdraw(zetcd *client, call *each)
{
    if (each->named.id != 0)
        id_clear(client, &each->named);
    parts_free(&each->parts);
    list_remove(each);
}

static void finish(zetcd *client, call *each, const zetcd_error *error)
{
    withdraw(client, each);
    each->error = *error;
    list_append(&client->finished, each);
}

static void finish_unknown(zetcd *client, call *each, const char *detail)
{
    zetcd_error error;
    set_unknown(&error, detail);
    fence_abandon(client, each);
    finish(client, each, &error);
}

/* --- sending -------------------------------------------------------------------------------------------- */

static bool send_call(zetcd *client, call *each)
{
    int64_t left = each->deadline - client->now;
    uint32_t deadline = left < 1 ? 1 : left > UINT32_MAX ? UINT32_MAX : (uint32_t)left;
    uint64_t id = client->last_id + 1;
    transport_expect(&client->transport, client->in_flight.count + 1, client->watches_count);
    if (!transport_send(&client->transport, FRAME_REQ, id, deadline, each->body.data, each->body.size))
        return false;
    client->last_id = id;
    list_remove(each);
    id_set(client, &each->named, id);
    each->is_sent = true;
    each->answers_before = client->answers;
    list_append(&client->in_flight, each);
    return true;
}

bool calls_have_unanswered_write(const zetcd *client)
{
    for (const call *each = client->in_flight.first; each != nullptr; each = each->next)
        if (!each->is_repeatable)
            return true;
    return false;
}

static bool is_login(const call *each)
{
    return each->type->request == &type_authenticate_request;
}

bool calls_have_unanswered_login(const zetcd *client)
{
    for (const call *each = client->in_flight.first; each != nullptr; each = each->next)
        if (is_login(each))
            return true;
    return false;
}

bool calls_can_send(const zetcd *client)
{
    return client->state == READY && client->in_flight.count < client->in_flight_max;
}

bool calls_are_due(const zetcd *client)
{
    const call *next = client->waiting.first;
    /* Two logins must not overlap, because the one that completes last decides the session's user. */
    return next != nullptr && calls_can_send(client) && !(is_login(next) && listing_is_logging_in(client));
}

void calls_send(zetcd *client)
{
    bool is_open = client->state == READY || client->state == LOGGING_IN;
    if (is_open && client->in_flight_max == 0 && !calls_have_unanswered_write(client))
        session_lost(client, "it is a learner");
    listing_ask_if_due(client);
    while (calls_are_due(client)) {
        call *each = client->waiting.first;
        if (each->body.size > (uint64_t)client->request_bytes_max) {
            zetcd_error error;
            set_error(
                &error, ZETCD_ERROR_REQUEST_TOO_LARGE, CODE_INVALID_ARGUMENT, "etcdserver: request is too large", "");
            finish(client, each, &error);
        } else if (each->waits_for_fence && client->fence.pending_id != 0) {
            list_remove(each);
            list_append(&client->held, each);
        } else if (!send_call(client, each)) {
            return; /* The connection has just ended: the next session gets it. */
        }
    }
}

/* --- responses ------------------------------------------------------------------------------------------ */

void call_answered(zetcd *client, call *each, const uint8_t *body, size_t size, bool is_partial)
{
    void *response = nullptr;
    if (decode_message(each->type->response, body, size, &response) != CODEC_OK) {
        session_lost(client, "it sent an answer that cannot be read");
        return;
    }
    bool is_range = each->type->response == &type_range_response;
    bool is_kept = !is_partial || !is_range || part_add(&each->parts, response, 0, 1, (int64_t)size);
    if (is_partial && is_range && is_kept)
        return;
    if (!is_partial && each->type->response == &type_authenticate_response)
        is_kept = login_adopt(client, &each->body, response);
    if (!is_kept || (is_range && !parts_join(&each->parts, response, each->type->response, "kvs"))) {
        zetcd_error error;
        fail_memory(&error);
        zetcd_free(response);
        finish(client, each, &error);
        return;
    }
    if (is_partial) {
        zetcd_free(response);
        return;
    }
    route_works(&client->route);
    client->unavailable_count = 0;
    each->response = response;
    finish(client, each, &(zetcd_error){});
    calls_send(client);
}

/** Return whether an error requires a new login. Retrying is pointless if the client cannot log in. */
static bool is_login_wanted(const zetcd_error *error)
{
    return error->number == ZETCD_ERROR_INVALID_AUTH_TOKEN || error->number == ZETCD_ERROR_AUTH_OLD_REVISION;
}

/** Every member hides the same keys, so neither this error nor a timeout of its retry is a reason to fail over. */
static bool is_hidden(const zetcd_error *error)
{
    return error->number == ZETCD_ERROR_KEY_HIDDEN;
}

static void pause_call(zetcd *client, call *each, const zetcd_error *error)
{
    int64_t pause = random_pause(client, RETRY_PAUSE, RETRY_PAUSE_MAX, each->attempts++);
    if (client->now + pause >= each->deadline) {
        finish(client, each, error);
        return;
    }
    withdraw(client, each);
    each->is_sent = false;
    each->error = *error;
    each->retry_at = client->now + pause;
    client->retry_at = each->retry_at < client->retry_at ? each->retry_at : client->retry_at;
    list_append(&client->paused, each);
}

void call_refused(zetcd *client, call *each, const zetcd_error *refusal, int64_t retry)
{
    zetcd_error error = *refusal;
    if (login_mends(client, &error, each->attempts)) {
        uint64_t id = each->named.id;
        withdraw(client, each);
        each->is_sent = false;
        each->error = error;
        each->attempts++;
        list_prepend(&client->waiting, each);
        login_after(client, id);
        calls_send(client);
        return;
    }
    bool is_harmless = retry == RETRY_SAFE || (retry == RETRY_AMBIGUOUS && each->is_repeatable);
    error.is_retryable = is_harmless && !is_login_wanted(&error);
    error.may_have_happened = retry == RETRY_AMBIGUOUS && !each->is_repeatable;
    if (error.may_have_happened)
        fence_abandon(client, each);
    /* Do not retry a MoveLeader request, because the caller needs to know if this member is not the leader. */
    bool is_question = each->type->request == &type_move_leader_request;
    if (error.is_retryable && !is_question)
        pause_call(client, each, &error);
    else
        finish(client, each, &error);
    if (is_hidden(&error)) {
        client->answers++;
        client->unavailable_count = 0;
    } else if (error.code == CODE_UNAVAILABLE && ++client->unavailable_count >= UNAVAILABLE_MAX) {
        session_move_on(client, &error);
    }
    calls_send(client);
}

static void await_next_session(zetcd *client, call *each, const zetcd_error *error)
{
    withdraw(client, each);
    each->is_sent = false;
    each->error = *error;
    list_prepend(&client->waiting, each);
}

void calls_leave_learner(zetcd *client, call *refused, const zetcd_error *error)
{
    if (refused != nullptr)
        await_next_session(client, refused, error);
    client->in_flight_max = 0;
    calls_send(client);
}

void calls_take_back(zetcd *client, int64_t first_unread_id, const zetcd_error *error)
{
    if (first_unread_id <= 0)
        return;
    /* The in-flight list is sorted by request id. */
    while (client->in_flight.last != nullptr && client->in_flight.last->named.id >= (uint64_t)first_unread_id)
        await_next_session(client, client->in_flight.last, error);
}

void calls_session_ended(zetcd *client, const zetcd_error *error)
{
    while (client->in_flight.last != nullptr) {
        call *each = client->in_flight.last;
        if (each->is_repeatable)
            await_next_session(client, each, error);
        else
            finish_unknown(client, each, error->text);
    }
}

void calls_fail_all(zetcd *client, const zetcd_error *error)
{
    while (client->held.first != nullptr)
        finish(client, client->held.first, error);
    while (client->waiting.first != nullptr)
        finish(client, client->waiting.first, error);
    while (client->paused.first != nullptr)
        finish(client, client->paused.first, error);
}

/* --- timers --------------------------------------------------------------------------------------------- */

/** Fail a call whose deadline has passed, using the most specific error available. */
static void expire(zetcd *client, call *each)
{
    if (each->named.id != 0)
        transport_send(&client->transport, FRAME_CANCEL, each->named.id, 0, nullptr, 0);
    if (each->is_sent && !each->is_repeatable) {
        finish_unknown(client, each, "no answer before the deadline");
        return;
    }
    zetcd_error error = each->error;
    bool is_held = each->list == &client->held;
    if (client->state != READY && (error.number == 0 || client->connect_failure != ZETCD_CONNECT_FAILURE_NONE))
        error = client->last_error;
    if (error.number == 0)
        set_timed_out(&error, is_held ? "an earlier write is not fenced yet" : "no answer before the deadline");
    error.is_retryable = true;
    error.may_have_happened = false;
    finish(client, each, &error);
}

/**
 * Expire the overdue calls in a list. Return true if the member appears unresponsive, meaning that no response of any
 * kind has arrived since an expired call was sent.
 */
static bool expire_list(zetcd *client, const call_list *list)
{
    bool is_mute = false;
    for (call *each = list->first, *next; each != nullptr; each = next) {
        next = each->next;
        if (each->deadline > client->now) {
            client->deadline_at = each->deadline < client->deadline_at ? each->deadline : client->deadline_at;
            continue;
        }
        is_mute |= each->is_sent && client->answers == each->answers_before && !is_hidden(&each->error);
        expire(client, each);
    }
    return is_mute;
}

void calls_timers(zetcd *client)
{
    if (client->now >= client->deadline_at) {
        client->deadline_at = FAR;
        bool is_mute = expire_list(client, &client->in_flight);
        expire_list(client, &client->held);
        expire_list(client, &client->waiting);
        expire_list(client, &client->paused);
        if (is_mute) {
            zetcd_error error;
            set_not_connected(&error, route_current(&client->route)->url, "it answers nothing");
            session_move_on(client, &error);
        }
    }
    if (client->now < client->retry_at)
        return;
    client->retry_at = FAR;
    for (call *each = client->paused.first, *next; each != nullptr; each = next) {
        next = each->next;
        if (each->retry_at <= client->now) {
            list_remove(each);
            list_append(&client->waiting, each);
        } else if (each->retry_at < client->retry_at) {
            client->retry_at = each->retry_at;
        }
    }
}
