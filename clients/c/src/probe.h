/* Finds out, without waiting, what listens at an endpoint whose handshake fails. libzmq seldom says why one does. */
#ifndef PROBE_H
#define PROBE_H

#include <stdbool.h>
#include <stddef.h>

typedef enum probe_result {
    PROBE_UNKNOWN,
    /** It closes the connection without a word. */
    PROBE_CLOSES,
    PROBE_NOT_ZMTP,
    PROBE_PEER_PORT,
    PROBE_UNENCRYPTED,
    PROBE_ENCRYPTED
} probe_result;

typedef struct probe {
    /** Of the type ZMQ_STREAM; NULL = nothing is probed. */
    void *socket;
    bool is_connected;
    /** The greeting of the other side, and the beginning of its READY. */
    char answer[128];
    size_t size;
} probe;

/** Read what has come on the socket, and ask what is to be asked next; returns what is known now. */
probe_result probe_step(probe *self);

#endif
