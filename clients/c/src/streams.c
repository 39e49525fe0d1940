/*
 * Watches that resume across connections. Each watch has its own stream, so a stalled reader does not block other
 * watches.
 *
 * Invariants
 *   - next_revision is the first revision of which not everything is unread or was taken: a new stream starts
 *     there, and nothing is lost or repeated.
 *   - Fragments of one revision are put together before anybody sees them.
 *   - Credit is granted only for what was taken.
 */
#include <stdlib.h>

#include "client.h"

enum { PROGRESS_INTERVAL = 5000 };

static void grant(zetcd_watch *watch);

static void wake(zetcd_watch *watch)
{
    if (watch->is_woken)
        return;
    watch->is_woken = true;
    watch->next_woken = watch->client->woken;
    watch->client->woken = watch;
}

bool streams_are_wanted(const zetcd *client)
{
    const zetcd_watch *each = client->watches;
    while (each != nullptr && each->error.number != 0)
        each = each->next;
    return each != nullptr;
}

/** Mark the stream as closed and discard any incomplete response, which will be resent when the watch resumes. */
static void suspend(zetcd_watch *watch)
{
    if (watch->named.id != 0)
        id_clear(watch->client, &watch->named);
    parts_free(&watch->fragments);
}

static void end_watch(zetcd_watch *watch, const zetcd_error *error)
{
    suspend(watch);
    watch->error = *error;
    wake(watch);
}

/** Open a stream for the watch if it needs one and has few enough unread responses to grant new credit. */
static void open_stream(zetcd_watch *watch)
{
    zetcd *client = watch->client;
    if (client->state != READY || watch->named.id != 0 || watch->error.number != 0 ||
        watch->unread.count > CREDIT_MESSAGES / 2)
        return;
    zetcd_watch_create_request request = *watch->request;
    request.stream_id = client->last_id + 1;
    /* Until the watch is first created, use the requested start revision, where 0 means the time of creation. */
    request.start_revision = watch->is_created ? watch->next_revision : watch->request->start_revision;
    transport_expect(&client->transport, client->in_flight.count, client->watches_count);
    if (!send_message(client, FRAME_WATCH, request.stream_id, &type_watch_create_request, &request))
        return; /* The connection has just ended. */
    id_set(client, &watch->named, ++client->last_id);
    watch->sequence = 0;
    watch->consumed_messages = watch->consumed_bytes = 0;
    watch->credit_messages = CREDIT_MESSAGES;
    watch->credit_bytes = CREDIT_BYTES;
    client_hurry(client);
}

void streams_open(zetcd *client)
{
    for (zetcd_watch *each = client->watches; each != nullptr; each = each->next)
        open_stream(each);
}

void streams_session_ended(zetcd *client)
{
    for (zetcd_watch *each = client->watches; each != nullptr; each = each->next)
        suspend(each);
}

void streams_fail_all(zetcd *client, const zetcd_error *error)
{
    for (zetcd_watch *each = client->watches; each != nullptr; each = each->next)
        if (each->error.number == 0)
            end_watch(each, error);
}

void streams_timer(zetcd *client)
{
    if (client->now < client->progress_at)
        return;
    client->progress_at = client->watches != nullptr ? client->now + PROGRESS_INTERVAL : FAR;
    for (zetcd_watch *each = client->watches; each != nullptr; each = each->next) {
        zetcd_watch_progress_request request = {each->named.id};
        if (each->named.id != 0 && each->sequence > 0 && !each->has_brought_events && each->unread.count == 0)
            send_message(client, FRAME_WATCH, each->named.id, &type_watch_progress_request, &request);
        each->has_brought_events = false;
    }
}

/* --- server responses ------------------------------------------------------------------------------------- */

void stream_refused(zetcd *client, zetcd_watch *watch, const zetcd_error *error)
{
    if (!login_mends(client, error, watch->refusals)) {
        end_watch(watch, error);
        if (error->number == ZETCD_ERROR_NO_LEADER)
            session_move_on(client, error);
        return;
    }
    uint64_t id = watch->named.id;
    suspend(watch);
    watch->refusals++;
    login_after(client, id);
    open_stream(watch);
}

/** Return an error that describes why the server canceled a watch. */
static zetcd_error error_of_cancel(const zetcd_watch_response *response)
{
    zetcd_error error;
    if (response->compact_revision != 0) {
        set_error(&error, ZETCD_ERROR_COMPACTED, 11, "etcdserver: mvcc: required revision has been compacted", "");
        error.compact_revision = response->compact_revision;
        return error;
    }
    const char *reason = response->cancel_reason.data;
    const char *status = strstr(reason, " desc = ");
    reason = status != nullptr ? status + strlen(" desc = ") : reason;
    for (const known_error *each = known_errors; each->text != nullptr; each++) {
        if (strcmp(each->text, reason) == 0) {
            set_error(&error, each->number, each->code, reason, "");
            return error;
        }
    }
    set_error(&error, ZETCD_ERROR_WATCH_CANCELED, 1, "etcdserver: watch canceled", reason);
    error.is_retryable = true;
    return error;
}

static void consume(zetcd_watch *watch, int64_t messages, int64_t bytes)
{
    watch->consumed_messages += messages;
    watch->consumed_bytes += bytes;
}

static int64_t revision_after(const zetcd_watch_response *response)
{
    return response->header.revision > 0 ? add(response->header.revision, 1) : 1;
}

static void created(zetcd_watch *watch, const zetcd_watch_response *response, size_t size)
{
    consume(watch, 1, (int64_t)size);
    watch->refusals = 0;
    if (watch->is_created)
        return;
    watch->is_created = true;
    watch->created_revision = response->header.revision;
    if (watch->next_revision <= 0)
        watch->next_revision = revision_after(response);
    wake(watch);
}

/** Advance the resume revision. A complete response confirms that all events up to its revision have been sent. */
static void note_progress(zetcd_watch *watch, const zetcd_watch_response *response)
{
    if (response->header.revision >= watch->next_revision)
        watch->next_revision = revision_after(response);
}

/** Return whether a response is a progress notification that the library requested but the application did not. */
static bool is_hidden(const zetcd_watch *watch, const zetcd_watch_response *response)
{
    bool is_fragment = response->fragment || watch->fragments.count > 0;
    return response->events_count == 0 && !is_fragment && !watch->request->progress_notify;
}

/** Queue a response for the application to read. Return false if allocation fails. */
static bool deliver(zetcd_watch *watch, zetcd_watch_response *response, size_t size)
{
    uint64_t stream = watch->named.id;
    if (response->fragment)
        return part_add(&watch->fragments, response, stream, 1, (int64_t)size);
    int64_t messages = 1, bytes = (int64_t)size;
    for (const part *each = watch->fragments.first; each != nullptr; each = each->next) {
        messages++;
        bytes += each->bytes;
    }
    if (!parts_join(&watch->fragments, response, &type_watch_response, "events") ||
        !part_add(&watch->unread, response, stream, messages, bytes))
        return false;
    note_progress(watch, response);
    watch->has_brought_events |= response->events_count > 0;
    wake(watch);
    return true;
}

static void canceled(zetcd *client, zetcd_watch *watch, const zetcd_watch_response *response)
{
    zetcd_error error = error_of_cancel(response);
    uint64_t id = watch->named.id;
    stream_refused(client, watch, &error);
    zetcd_watch_close_request request = {id};
    send_message(client, FRAME_WATCH, id, &type_watch_close_request, &request);
}

void stream_response(zetcd *client, zetcd_watch *watch, const uint8_t *body, size_t size)
{
    void *message = nullptr;
    /* Once the credit is exhausted, the server may send only the remaining fragments of the current revision. */
    if (watch->fragments.count == 0 && (watch->credit_messages <= 0 || watch->credit_bytes <= 0)) {
        session_lost(client, "it sends more of a watch than it may");
        return;
    }
    watch->credit_messages--;
    watch->credit_bytes -= (int64_t)size;
    if (decode_message(&type_watch_response, body, size, &message) != CODEC_OK) {
        session_lost(client, "it sent a watch response that cannot be read");
        return;
    }
    zetcd_watch_response *response = message;
    route_works(&client->route);
    if (response->sequence != watch->sequence + 1) {
        zetcd_error error;
        set_not_connected(&error, "a watch response was lost", "");
        zetcd_free(message);
        session_end(client, &error, 0, false);
        return;
    }
    watch->sequence++;
    if (response->canceled) {
        canceled(client, watch, response);
    } else if (response->created) {
        created(watch, response, size);
    } else if (is_hidden(watch, response)) {
        note_progress(watch, response);
        consume(watch, 1, (int64_t)size);
        grant(watch);
    } else {
        if (!deliver(watch, response, size)) {
            zetcd_free(message);
            session_lost(client, "there is no memory for what it sends");
        }
        return;
    }
    zetcd_free(message);
}

/* --- public API ------------------------------------------------------------------------------------------- */

/** Make a deep copy of a request. */
static enum codec_result copy_request(const zetcd_watch_create_request *request, void **copy)
{
    buffer body = {};
    enum codec_result result = encode_message(&body, &type_watch_create_request, request);
    if (result == CODEC_OK)
        result = decode_message(&type_watch_create_request, body.data, body.size, copy);
    free(body.data);
    return result;
}

zetcd_watch *zetcd_watch_begin(zetcd *client, const zetcd_watch_create_request *request, zetcd_watch_ready *ready,
    void *context, zetcd_error *error)
{
    void *copy = nullptr;
    enum codec_result result = copy_request(request, &copy);
    zetcd_watch *watch = result == CODEC_OK ? calloc(1, sizeof(*watch)) : nullptr;
    if (watch == nullptr) {
        zetcd_free(copy);
        if (result == CODEC_MALFORMED)
            fail_argument(error, "filters is NULL, and filters_count is not 0");
        else
            fail_memory(error);
        return nullptr;
    }
    if (error != nullptr)
        *error = (zetcd_error){};
    watch->request = copy;
    watch->named.is_watch = true;
    watch->client = client;
    watch->ready = ready;
    watch->context = context;
    watch->next_revision = request->start_revision;
    watch->next = client->watches;
    if (client->watches != nullptr)
        client->watches->previous = watch;
    client->watches = watch;
    client->watches_count++;
    client->progress_at = earliest(client->progress_at, clock_ms() + PROGRESS_INTERVAL);
    open_stream(watch);
    client_hurry(client);
    return watch;
}

int64_t zetcd_watch_revision(const zetcd_watch *watch)
{
    return watch->created_revision;
}

zetcd_watch *zetcd_watch_open(zetcd *client, const zetcd_watch_create_request *request, zetcd_error *error)
{
    if (!client_can_wait(client, error))
        return nullptr;
    zetcd_watch *watch = zetcd_watch_begin(client, request, nullptr, nullptr, error);
    int64_t until = add(clock_ms(), client->timeout_ms);
    while (watch != nullptr && !watch->is_created && watch->error.number == 0) {
        client_wait(client, until);
        if (clock_ms() < until || watch->is_created || watch->error.number != 0)
            continue;
        set_timed_out(&watch->error, client->state == READY ? "" : client->last_error.text);
    }
    if (watch == nullptr || watch->is_created)
        return watch;
    if (error != nullptr)
        *error = watch->error;
    zetcd_watch_close(watch);
    return nullptr;
}

/** Return consumed credit to the server once it reaches half of a stream's initial credit. */
static void grant(zetcd_watch *watch)
{
    zetcd *client = watch->client;
    if (watch->named.id == 0 ||
        (watch->consumed_messages < CREDIT_MESSAGES / 2 && watch->consumed_bytes < CREDIT_BYTES / 2))
        return;
    zetcd_watch_credit credit = {watch->named.id, watch->consumed_messages, watch->consumed_bytes};
    if (send_message(client, FRAME_CREDIT, watch->named.id, &type_watch_credit, &credit)) {
        watch->credit_messages += credit.messages;
        watch->credit_bytes += credit.bytes;
        watch->consumed_messages = watch->consumed_bytes = 0;
    }
    client_hurry(client);
}

/** Dequeue the next unread response, or return NULL if there is none. */
static zetcd_watch_response *take(zetcd_watch *watch)
{
    const part *taken = part_take(&watch->unread);
    if (taken == nullptr)
        return nullptr;
    if (taken->stream_id == watch->named.id)
        consume(watch, taken->messages, taken->bytes);
    open_stream(watch);
    grant(watch);
    return taken->message;
}

int zetcd_watch_next(zetcd_watch *watch, int64_t timeout_ms, zetcd_watch_response **response, zetcd_error *error)
{
    int64_t until = timeout_ms < 0 ? FAR : add(clock_ms(), timeout_ms);
    *response = take(watch);
    if (*response == nullptr && watch->error.number == 0 && !watch->client->is_stepping) {
        zetcd_step(watch->client);
        *response = take(watch);
    }
    while (*response == nullptr && watch->error.number == 0 && clock_ms() < until) {
        if (!client_can_wait(watch->client, error))
            return ZETCD_ERROR_BUSY;
        client_wait(watch->client, until);
        *response = take(watch);
    }
    if (error != nullptr)
        *error = *response == nullptr ? watch->error : (zetcd_error){};
    return *response == nullptr ? watch->error.number : 0;
}

void zetcd_watch_close(zetcd_watch *watch)
{
    if (watch == nullptr)
        return;
    zetcd *client = watch->client;
    if (watch->named.id != 0) {
        zetcd_watch_close_request request = {watch->named.id};
        send_message(client, FRAME_WATCH, watch->named.id, &type_watch_close_request, &request);
        client_hurry(client);
    }
    suspend(watch);
    *(watch->previous != nullptr ? &watch->previous->next : &client->watches) = watch->next;
    client->watches_count--;
    if (watch->next != nullptr)
        watch->next->previous = watch->previous;
    zetcd_watch **woken = &client->woken;
    while (*woken != nullptr && *woken != watch)
        woken = &(*woken)->next_woken;
    if (*woken != nullptr)
        *woken = watch->next_woken;
    parts_free(&watch->unread);
    zetcd_free(watch->request);
    free(watch);
}
