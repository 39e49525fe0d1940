/* Starts a ZMTP (RFC 23) handshake with an endpoint and classifies the response. */
#include "probe.h"

#include <string.h>
#include <zmq.h>

enum { START_BYTES = 12, GREETING_BYTES = 64, ROUTING_ID_BYTES = 255 };

/*
 * ZMTP ignores the padding after the first byte. The blank line in the padding makes an HTTP server respond
 * immediately.
 */
static const char GREETING[GREETING_BYTES] = "\xff\r\n\r\n\0\0\0\0\x7f\x03\0NULL";

static bool says(const probe *self, const char *word)
{
    size_t size = strlen(word);
    for (size_t i = 0; i + size <= self->size; i++)
        if (memcmp(self->answer + i, word, size) == 0)
            return true;
    return false;
}

static probe_result judge(const probe *self)
{
    if (self->size > 0 && self->answer[0] != GREETING[0])
        return PROBE_NOT_ZMTP;
    if (says(self, "CURVE"))
        return PROBE_ENCRYPTED;
    return says(self, "PULL") ? PROBE_PEER_PORT : says(self, "ROUTER") ? PROBE_UNENCRYPTED : PROBE_UNKNOWN;
}

static void ask(const probe *self, const char *id, int id_size, size_t from, size_t until)
{
    if (zmq_send(self->socket, id, (size_t)id_size, ZMQ_SNDMORE | ZMQ_DONTWAIT) >= 0)
        zmq_send(self->socket, GREETING + from, until - from, ZMQ_DONTWAIT);
}

probe_result probe_step(probe *self)
{
    char id[ROUTING_ID_BYTES];
    int id_size;
    while (judge(self) == PROBE_UNKNOWN && (id_size = zmq_recv(self->socket, id, sizeof(id), ZMQ_DONTWAIT)) >= 0) {
        size_t before = self->size, room = sizeof(self->answer) - before;
        int got = zmq_recv(self->socket, self->answer + before, room, ZMQ_DONTWAIT);
        /* An empty message signals a connect or a disconnect. */
        if (got <= 0 && self->is_connected)
            return before == 0 ? PROBE_CLOSES : PROBE_UNKNOWN;
        if (got <= 0) {
            self->is_connected = true;
            ask(self, id, id_size, 0, START_BYTES);
            continue;
        }
        self->size += (size_t)got < room ? (size_t)got : room;
        /*
         * Finish our greeting only after receiving the member's. A member that sees a different security mechanism
         * disconnects before announcing its own.
         */
        if (before < GREETING_BYTES && self->size >= GREETING_BYTES && judge(self) == PROBE_UNKNOWN)
            ask(self, id, id_size, START_BYTES, GREETING_BYTES);
    }
    return judge(self);
}
