/*
 * A non-blocking probe that identifies the service at an endpoint after a handshake failure, since libzmq rarely
 * reports the cause.
 */
#ifndef PROBE_H
#define PROBE_H

#include <stddef.h>

typedef enum probe_result {
    PROBE_UNKNOWN,
    /** The endpoint closed the connection without sending any data. */
    PROBE_CLOSES,
    PROBE_NOT_ZMTP,
    PROBE_PEER_PORT,
    PROBE_UNENCRYPTED,
    PROBE_ENCRYPTED
} probe_result;

typedef struct probe {
    /** A ZMQ_STREAM socket, or NULL if no probe is running. */
    void *socket;
    bool is_connected;
    /** The remote side's greeting, followed by the start of its READY command. */
    char answer[128];
    size_t size;
} probe;

/** Read any available data and send the next part of the greeting. Return the probe's result so far. */
probe_result probe_step(probe *self);

#endif
