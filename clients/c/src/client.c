/* Client creation and teardown, and zetcd_step, which drives all of a client's work. */
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "client.h"

enum {
    TIMEOUT = 5000,
    CONNECT_TIMEOUT = 2000,
    CALLS_MAX = 20000,
    FRAME_BYTES_MAX = 256 << 20,
    /* Limit the frames and rounds handled in one step, so that the application is not starved. */
    STEP_FRAMES = 2000,
    STEP_ROUNDS = 8
};

/* --- opening and closing ---------------------------------------------------------------------------------- */

/** Replace a caller-supplied string with a private copy. NULL is left unchanged. */
static bool own(const char **text)
{
    if (*text == nullptr)
        return true;
    *text = strdup(*text);
    return *text != nullptr;
}

static bool own_options(zetcd *client, const zetcd_options *options)
{
    zetcd_options *to = &client->options;
    if (options != nullptr)
        *to = *options;
    to->name = to->name != nullptr ? to->name : "libzetcd";
    to->timeout_ms = timeout_or(to->timeout_ms, TIMEOUT);
    to->connect_timeout_ms = timeout_or(to->connect_timeout_ms, CONNECT_TIMEOUT);
    to->calls_max = to->calls_max > 0 ? to->calls_max : CALLS_MAX;
    to->frame_bytes_max = to->frame_bytes_max > 0 ? to->frame_bytes_max : FRAME_BYTES_MAX;
    client->timeout_ms = to->timeout_ms;
    const char **texts[] = {&to->user, &to->password, &to->token, &to->server_keys_file, &to->key_file, &to->name};
    bool is_owned = true;
    for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++)
        is_owned = own(texts[i]) && is_owned;
    client->token = to->token != nullptr && *to->token != 0 ? strdup(to->token) : nullptr;
    return is_owned && (client->token != nullptr || to->token == nullptr || *to->token == 0);
}

static int own_endpoints(zetcd *client, const char *endpoints, zetcd_error *error)
{
    client->urls = strdup(endpoints);
    return client->urls != nullptr ? route_init(&client->route, endpoints, &client->options, error)
                                   : fail_memory(error);
}

static void destroy(zetcd *client)
{
    if (client->state == READY)
        transport_send(&client->transport, FRAME_GOAWAY, 0, 0, nullptr, 0);
    while (client->watches != nullptr)
        zetcd_watch_close(client->watches);
    call_list *lists[] = {&client->waiting, &client->held, &client->in_flight, &client->paused, &client->finished};
    for (size_t i = 0; i < sizeof(lists) / sizeof(*lists); i++) {
        while (lists[i]->first != nullptr) {
            call *each = lists[i]->first;
            list_remove(each);
            call_free(each);
        }
    }
    cleaners_free(client);
    transport_shut(&client->search.transport, 0);
    transport_free(&client->transport);
    const zetcd_options *options = &client->options;
    const char *texts[] = {options->user, options->password, options->token, options->server_keys_file,
        options->key_file, options->name, client->token, client->urls};
    for (size_t i = 0; i < sizeof(texts) / sizeof(*texts); i++)
        free((void *)(uintptr_t)texts[i]);
    route_free(&client->route);
    free(client);
}

zetcd *zetcd_open(const char *endpoints, const zetcd_options *options, zetcd_error *error)
{
    zetcd_error unseen = {};
    error = error != nullptr ? error : &unseen;
    *error = (zetcd_error){};
    zetcd *client = calloc(1, sizeof(*client));
    if (client == nullptr) {
        fail_memory(error);
        return nullptr;
    }
    client->transport.poll_fd = client->transport.timer_fd = -1;
    client->timer_at = client->deadline_at = client->retry_at = client->progress_at = FAR;
    static atomic_uint_fast64_t clients_count;
    client->number = atomic_fetch_add(&clients_count, 1) + 1;
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    client->random = ((uint64_t)now.tv_nsec << 32 ^ (uint64_t)now.tv_sec ^ (uintptr_t)client) | 1;
    client->now = client->turn_at = clock_ms();
    const char *problem;
    if (!own_options(client, options))
        fail_memory(error);
    else if (client->options.key_file != nullptr && client->options.server_keys_file == nullptr)
        fail_argument(error, "key_file needs server_keys_file, without which nothing is encrypted");
    else if (client->options.user == nullptr && client->options.password != nullptr && *client->options.password != 0)
        fail_argument(error, "password needs user");
    else if ((unsigned)client->options.follow > ZETCD_FOLLOW_OFF)
        fail_argument(error, "follow must be ZETCD_FOLLOW_DEFAULT, ZETCD_FOLLOW_ON or ZETCD_FOLLOW_OFF");
    else if ((problem = keys_load(&client->transport.keys, &client->options)) != nullptr)
        fail_argument(error, problem);
    else if (own_endpoints(client, endpoints, error) == 0 && transport_init(&client->transport, error))
        return client;
    destroy(client);
    return nullptr;
}

void zetcd_close(zetcd *client)
{
    if (client == nullptr)
        return;
    client->is_closing = true;
    if (!client->is_stepping)
        destroy(client);
}

void zetcd_set_timeout(zetcd *client, int64_t timeout_ms)
{
    client->timeout_ms = timeout_or(timeout_ms, client->options.timeout_ms);
}

/* --- event processing ------------------------------------------------------------------------------------- */

/** Read frames from the current connection and detect disconnects. */
static void receive(zetcd *client)
{
    loss cause = transport_loss(&client->transport, client->now);
    uint64_t connection = client->connection;
    zmq_msg_t frame;
    int count = 0, result = 0;
    /* Drain all received frames before handling a disconnect. */
    while (client->connection == connection && (cause.reason != nullptr || count < STEP_FRAMES)) {
        zmq_msg_init(&frame);
        result = transport_receive(&client->transport, &frame);
        if (result > 0)
            session_frame(client, zmq_msg_data(&frame), zmq_msg_size(&frame));
        zmq_msg_close(&frame);
        if (result <= 0)
            break;
        count++;
    }
    if (client->connection != connection)
        return;
    if (result < 0)
        session_lost(client, "it sent a message of several frames");
    else if (cause.reason != nullptr)
        session_broken(client, cause);
}

/** Invoke the pending callbacks. A callback may do anything except block. */
static void deliver(zetcd *client)
{
    /* Calls that finish during a callback are appended to the list and delivered in the next round. */
    for (size_t count = client->finished.count; count > 0 && !client->is_closing; count--) {
        call *each = client->finished.first;
        if (each == nullptr)
            return;
        list_remove(each);
        void *response = each->response;
        each->response = nullptr;
        each->done(each->context, &each->error, response);
        call_free(each);
    }
    while (client->woken != nullptr && !client->is_closing) {
        zetcd_watch *each = client->woken;
        client->woken = each->next_woken;
        each->is_woken = false;
        if (each->ready != nullptr)
            each->ready(each->context);
    }
}

/** Return whether there is more work that can be done without waiting. */
static bool has_work(zetcd *client)
{
    if (client->finished.count > 0 || client->timer_at <= client->now || transport_has_input(&client->transport))
        return true;
    if (fence_is_due(client))
        return true;
    if (client->state == IDLE)
        return client->waiting.count > 0 || streams_are_wanted(client);
    return calls_are_due(client);
}

void zetcd_step(zetcd *client)
{
    if (client->is_stepping)
        return;
    client->is_stepping = true;
    client->now = clock_ms();
    session_wake(client);
    bool has_more = true;
    int64_t clean_at = cleaners_tend(client);
    for (int round = 0; has_more && round < STEP_ROUNDS && !client->is_closing; round++) {
        calls_timers(client);
        streams_timer(client);
        fence_tend(client);
        if (client->state == IDLE && (client->waiting.count > 0 || streams_are_wanted(client)))
            session_connect(client);
        session_timer(client);
        /* Receive before sending, so that no request is sent on a session that has closed since the last step. */
        receive(client);
        search_step(client);
        calls_send(client);
        deliver(client);
        clean_at = cleaners_tend(client);
        has_more = has_work(client);
    }
    client->is_stepping = false;
    if (client->is_closing) {
        destroy(client);
        return;
    }
    int64_t due = earliest(client->timer_at, earliest(client->deadline_at, client->retry_at));
    due = earliest(earliest(due, clean_at), earliest(client->progress_at, client->transport.probe_at));
    due = earliest(due, earliest(search_due(client), listing_due(client)));
    transport_arm(&client->transport, has_more ? client->now : due, client->now);
}

int zetcd_fd(const zetcd *client)
{
    return client->transport.poll_fd;
}

void client_hurry(zetcd *client)
{
    if (!client->is_stepping && client->transport.armed_at != 0)
        transport_arm(&client->transport, 0, client->now);
}

bool client_can_wait(zetcd *client, zetcd_error *error)
{
    if (client->is_stepping)
        fail_busy(error, "a callback must not wait");
    return !client->is_stepping;
}

void client_wait(zetcd *client, int64_t until)
{
    int64_t left = until == FAR ? -1 : until - clock_ms();
    struct pollfd waiting = {.fd = client->transport.poll_fd, .events = POLLIN};
    if (left > 0 || until == FAR)
        poll(&waiting, 1, left > INT32_MAX ? INT32_MAX : (int)left);
    zetcd_step(client);
}
