/*
 * Looks for a member that has a leader, after the session's member has reported that it has none. The search greets
 * each other endpoint in turn on a second connection, so the session keeps working.
 */
#include "client.h"

static void end(search *self)
{
    transport_shut(&self->transport, 0);
    self->is_running = false;
}

/** Greet the next endpoint, or end the search if all have been tried. */
static void greet_next(zetcd *client)
{
    search *self = &client->search;
    self->position = (self->position + 1) % client->endpoints_count;
    if (self->position == client->position) {
        end(self);
        return;
    }
    endpoint *member = &client->endpoints[self->position];
    self->deadline = add(client->now, client->options.connect_timeout_ms);
    transport_open(&self->transport, member->url, &member->trial, &client->options);
    send_hello(client, &self->transport, nullptr);
}

void search_begin(zetcd *client)
{
    search *self = &client->search;
    if (self->is_running)
        return;
    self->is_running = true;
    self->connection = client->connection;
    self->position = client->position;
    self->transport.context = client->transport.context;
    self->transport.poll_fd = client->transport.poll_fd;
    /* If the key files have become unreadable, the session's keys stay in use. */
    self->transport.keys = client->transport.keys;
    (void)keys_load(&self->transport.keys, &client->options);
    greet_next(client);
}

/** Return whether a frame is the WELCOME of a member that has a leader. */
static bool is_better(const uint8_t *frame, size_t size)
{
    void *welcome = nullptr;
    if (!has_header(frame, size) || frame[2] != FRAME_WELCOME ||
        decode_message(&type_welcome, frame + HEADER_BYTES, size - HEADER_BYTES, &welcome) != CODEC_OK)
        return false;
    bool has_leader = !has_feature(welcome, "leaderless");
    zetcd_free(welcome);
    return has_leader;
}

void search_step(zetcd *client)
{
    search *self = &client->search;
    if (self->is_running && self->connection != client->connection)
        end(self);
    while (self->is_running) {
        loss cause = transport_loss(&self->transport, client->now);
        zmq_msg_t frame;
        zmq_msg_init(&frame);
        int result = transport_receive(&self->transport, &frame);
        bool is_found = result > 0 && is_better(zmq_msg_data(&frame), zmq_msg_size(&frame));
        zmq_msg_close(&frame);
        if (is_found) {
            end(self);
            session_move_to(client, self->position);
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
