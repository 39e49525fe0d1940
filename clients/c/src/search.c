/*
 * Looks for a member that has a leader, after the session's member has reported that it has none. The search greets
 * each other endpoint in turn on a second connection, so the session keeps working.
 */
#include "client.h"

void search_end(zetcd *client)
{
    transport_shut(&client->search.transport, 0);
    client->search.is_running = false;
}

static void greet(zetcd *client)
{
    search *self = &client->search;
    endpoint *member = &client->route.slots[self->slot];
    self->deadline = add(client->now, client->options.connect_timeout_ms);
    transport_open(&self->transport, member->url, &member->trial, &client->options);
    send_hello(client, &self->transport, nullptr);
}

/** Greet the next endpoint, or end the search if all have been tried. */
static void greet_next(zetcd *client)
{
    search *self = &client->search;
    if (route_next_other(&client->route, &self->step, &self->slot))
        greet(client);
    else
        search_end(client);
}

void search_begin(zetcd *client)
{
    search *self = &client->search;
    if (self->is_running)
        return;
    self->is_running = true;
    self->connection = client->connection;
    self->step = 0;
    self->transport.context = client->transport.context;
    self->transport.poll_fd = client->transport.poll_fd;
    /* If the key files have become unreadable, the session's keys stay in use. */
    self->transport.keys = client->transport.keys;
    (void)keys_load(&self->transport.keys, &client->options);
    greet_next(client);
}

/** Return whether a frame is the WELCOME of a member of the cluster that has a leader. */
static bool is_better(const zetcd *client, const uint8_t *frame, size_t size)
{
    void *welcome = nullptr;
    if (!has_header(frame, size) || frame[2] != FRAME_WELCOME ||
        decode_message(&type_welcome, frame + HEADER_BYTES, size - HEADER_BYTES, &welcome) != CODEC_OK)
        return false;
    bool is_good =
        !has_feature(welcome, "leaderless") && route_objection(&client->route, client->search.slot, welcome) == nullptr;
    zetcd_free(welcome);
    return is_good;
}

void search_step(zetcd *client)
{
    search *self = &client->search;
    if (self->is_running && self->connection != client->connection)
        search_end(client);
    while (self->is_running) {
        loss cause = transport_loss(&self->transport, client->now);
        zmq_msg_t frame;
        zmq_msg_init(&frame);
        int result = transport_receive(&self->transport, &frame);
        bool is_found = result > 0 && is_better(client, zmq_msg_data(&frame), zmq_msg_size(&frame));
        zmq_msg_close(&frame);
        if (is_found) {
            search_end(client);
            session_move_to(client, self->slot);
        } else if (cause.has_other_keys && !route_trusts(&client->route, self->slot)) {
            greet(client);
        } else if (result != 0 || cause.reason != nullptr || client->now >= self->deadline) {
            greet_next(client);
        } else {
            return;
        }
    }
}

int64_t search_due(const zetcd *client)
{
    const search *self = &client->search;
    return self->is_running ? earliest(self->deadline, self->transport.probe_at) : FAR;
}
