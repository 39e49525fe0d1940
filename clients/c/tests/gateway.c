#include "gateway.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <zmq.h>

static uint32_t pick(gateway *self, uint32_t below)
{
    self->chance = self->chance * 6364136223846793005U + 1442695040888963407U;
    return (uint32_t)(self->chance >> 33) % below;
}

/** Corrupt, truncate or extend a frame. In most cases the result still resembles a valid frame. */
static size_t spoil(gateway *self, uint8_t *frame, size_t size)
{
    switch (pick(self, 6)) {
    case 0:
        return pick(self, (uint32_t)size);
    case 1:
        frame[2] = (uint8_t)pick(self, 16);
        return size;
    case 2:
        frame[11] = (uint8_t)pick(self, 4);
        return size;
    case 3:
        frame[size] = 0xc0;
        return size + 1;
    default:
        if (size > HEADER_BYTES)
            frame[HEADER_BYTES + pick(self, (uint32_t)(size - HEADER_BYTES))] = (uint8_t)pick(self, 256);
        return size;
    }
}

/** Send a response frame with the same id as the request frame. */
static void answer(
    gateway *self, zmq_msg_t *to, const uint8_t *frame, int kind, const message_type *type, const void *message)
{
    buffer body = {};
    if (type != nullptr && encode_message(&body, type, message) != CODEC_OK)
        abort();
    size_t size = HEADER_BYTES + body.size;
    uint8_t *out = calloc(1, size + 1);
    if (out == nullptr)
        abort();
    memcpy(out, frame, 12);
    out[2] = (uint8_t)kind;
    if (body.size > 0)
        memcpy(out + HEADER_BYTES, body.data, body.size);
    if (self->chance != 0 && kind != FRAME_WELCOME && pick(self, 2) == 0)
        size = spoil(self, out, size);
    zmq_msg_t copy;
    zmq_msg_init(&copy);
    zmq_msg_copy(&copy, to);
    if (zmq_msg_send(&copy, self->socket, ZMQ_SNDMORE) < 0)
        zmq_msg_close(&copy);
    else
        zmq_send(self->socket, out, size, 0);
    free(out);
    free(body.data);
}

static void serve(gateway *self, zmq_msg_t *to, const uint8_t *frame, size_t size)
{
    static const zetcd_key_value kv = {.key = {"a", 1}, .value = {"1", 1}, .mod_revision = 7};
    const zetcd_response_header header = {7, 2};
    const zetcd_bytes text = {"test", 4};
    int tag = size > HEADER_BYTES + 1 ? frame[HEADER_BYTES + 1] : 0;
    if (frame[2] == FRAME_HELLO) {
        zetcd_welcome welcome = {.member_name = text,
            .server_version = text,
            .request_bytes_max = 1000,
            .txn_ops_max = 128,
            .requests_inflight_max = 10,
            .ping_interval_ms = 1000,
            .dead_after_ms = 10000,
            .fence_secret = self->fence_secret};
        answer(self, to, frame, FRAME_WELCOME, &type_welcome, &welcome);
    } else if (frame[2] == FRAME_PING) {
        answer(self, to, frame, FRAME_PONG, nullptr, nullptr);
    } else if (frame[2] == FRAME_REQ && tag == ZETCD_AUTHENTICATE_REQUEST) {
        self->wants_user = false;
        zetcd_authenticate_response done = {header, text};
        answer(self, to, frame, FRAME_RES, &type_authenticate_response, &done);
    } else if (frame[2] == FRAME_REQ && self->wants_user) {
        zetcd_error_body error = {ZETCD_ERROR_INVALID_AUTH_TOKEN, 16, text, RETRY_SAFE, text};
        answer(self, to, frame, FRAME_ERR, &type_error_body, &error);
    } else if (frame[2] == FRAME_REQ && tag == ZETCD_PUT_REQUEST) {
        atomic_fetch_add(&self->puts, 1);
        answer(self, to, frame, FRAME_RES, &type_put_response, &(zetcd_put_response){.header = header});
    } else if (frame[2] == FRAME_REQ && tag == ZETCD_LEASE_GRANT_REQUEST) {
        zetcd_lease_grant_response granted = {.header = header, .id = 1, .ttl = 1};
        answer(self, to, frame, FRAME_RES, &type_lease_grant_response, &granted);
    } else if (frame[2] == FRAME_REQ && tag == ZETCD_RANGE_REQUEST && self->hides) {
        zetcd_error_body error = {ZETCD_ERROR_KEY_HIDDEN, 14, text, RETRY_SAFE, text};
        if (self->hidden_reads++ == 0)
            answer(self, to, frame, FRAME_ERR, &type_error_body, &error);
    } else if (frame[2] == FRAME_REQ && tag == ZETCD_RANGE_REQUEST) {
        zetcd_range_response found = {header, &kv, 1, false, 1};
        answer(self, to, frame, FRAME_PARTIAL, &type_range_response, &found);
        answer(self, to, frame, FRAME_RES, &type_range_response, &found);
    } else if (frame[2] == FRAME_WATCH && tag == ZETCD_WATCH_CREATE_REQUEST) {
        const zetcd_event event = {ZETCD_EVENT_TYPE_PUT, kv, nullptr};
        zetcd_watch_response response = {.header = header, .sequence = 1, .created = true};
        answer(self, to, frame, FRAME_WATCH, &type_watch_response, &response);
        response = (zetcd_watch_response){header, 2, 0, false, false, 0, {"", 0}, true, &event, 1};
        answer(self, to, frame, FRAME_WATCH, &type_watch_response, &response);
        response.sequence = 3;
        response.fragment = false;
        answer(self, to, frame, FRAME_WATCH, &type_watch_response, &response);
        for (int i = 0; i < self->flood; i++) {
            response.sequence++;
            answer(self, to, frame, FRAME_WATCH, &type_watch_response, &response);
        }
    }
}

static void *work(void *context)
{
    gateway *self = context;
    while (!atomic_load(&self->is_ending)) {
        zmq_pollitem_t item = {self->socket, 0, ZMQ_POLLIN, 0};
        if (zmq_poll(&item, 1, 20) <= 0)
            continue;
        zmq_msg_t from, frame;
        zmq_msg_init(&from);
        zmq_msg_init(&frame);
        if (zmq_msg_recv(&from, self->socket, 0) >= 0 && zmq_msg_recv(&frame, self->socket, 0) >= HEADER_BYTES)
            serve(self, &from, zmq_msg_data(&frame), zmq_msg_size(&frame));
        zmq_msg_close(&from);
        zmq_msg_close(&frame);
    }
    return nullptr;
}

void gateway_start(gateway *self)
{
    int linger = 0, is_server = 1;
    size_t size = sizeof(self->url);
    self->context = zmq_ctx_new();
    self->socket = zmq_socket(self->context, ZMQ_ROUTER);
    zmq_setsockopt(self->socket, ZMQ_LINGER, &linger, sizeof(linger));
    if (self->secret[0] != 0) {
        zmq_setsockopt(self->socket, ZMQ_CURVE_SERVER, &is_server, sizeof(is_server));
        zmq_setsockopt(self->socket, ZMQ_CURVE_SECRETKEY, self->secret, sizeof(self->secret));
    }
    if (zmq_bind(self->socket, "tcp://127.0.0.1:*") != 0 ||
        zmq_getsockopt(self->socket, ZMQ_LAST_ENDPOINT, self->url, &size) != 0 ||
        pthread_create(&self->thread, nullptr, work, self) != 0) {
        perror("the gateway cannot listen");
        exit(1);
    }
}

void gateway_stop(gateway *self)
{
    atomic_store(&self->is_ending, true);
    pthread_join(self->thread, nullptr);
    zmq_close(self->socket);
    zmq_ctx_term(self->context);
}
