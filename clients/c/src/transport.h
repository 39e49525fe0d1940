/*
 * A client's connection, consisting of a DEALER socket, a monitor that detects disconnects, and a file
 * descriptor for event loops.
 */
#ifndef TRANSPORT_H
#define TRANSPORT_H

#include <zmq.h>

#include "keys.h"
#include "probe.h"

/** Describes why a connection was lost. */
typedef struct loss {
    /** NULL if the connection has not been lost. */
    const char *reason;
    enum zetcd_connect_failure failure;
    /** True if the member has rejected one server key, and others are still untried. */
    bool has_other_keys;
} loss;

typedef struct transport {
    void *context;
    /** NULL if there is no connection. */
    void *socket;
    void *monitor;
    int poll_fd;
    int timer_fd;
    /** The time at which the timer will fire and make poll_fd readable. */
    int64_t armed_at;
    /** Connection counter, used to give each monitor a unique address. */
    unsigned number;
    keyring keys;
    /** url and trial are borrowed from the endpoint. */
    const char *url;
    key_trial *trial;
    bool is_handshaken;
    /** True if the member aborted the handshake. */
    bool is_rejected;
    probe probe;
    /** The time at which to start the probe, or its deadline if it is already running. */
    int64_t probe_at;
    int64_t frames_read;
    /** Peak number of frames expected from the member at any one time on this connection. */
    int64_t owed_peak;
    /** The error message if the connection could not be set up, and empty otherwise. */
    char failure[160];
} transport;

int64_t clock_ms(void);

bool transport_init(transport *link, zetcd_error *error);
void transport_free(transport *link);

/** Start connecting. Failures are reported by transport_loss. */
void transport_open(transport *link, const char *url, key_trial *trial, const zetcd_options *options);

/** Close the connection, if there is one. */
void transport_shut(transport *link, int linger_ms);

/**
 * Size the receive queue to hold the responses for the given number of requests, plus the full credit for the given
 * number of watches.
 */
void transport_expect(transport *link, size_t requests, size_t watches);

/** Send a frame. A send failure terminates the connection. */
bool transport_send(transport *link, int type, uint64_t id, uint32_t deadline_ms, const void *body, size_t size);

/**
 * Receive a frame into an initialized message. Return 1 on success, 0 if no frame is available, or -1 for a multipart
 * message.
 */
int transport_receive(transport *link, zmq_msg_t *frame);

bool transport_has_input(transport *link);

/** Open a second connection to the endpoint for use by probe_step. Return true on success. */
bool transport_begin_probe(transport *link);
void transport_end_probe(transport *link);

/** Arm the timer so that the file descriptor becomes readable no later than the given time. */
void transport_arm(transport *link, int64_t at, int64_t now);

/* loss.c */
loss transport_loss(transport *link, int64_t now);

#endif
