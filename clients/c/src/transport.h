/* The one connection of a client: a DEALER, the news of its end, and a file descriptor for event loops. */
#ifndef TRANSPORT_H
#define TRANSPORT_H

#include <zmq.h>

#include "keys.h"
#include "probe.h"

/** Why a connection has ended. */
typedef struct loss {
    /** NULL = it has not. */
    const char *reason;
    enum zetcd_connect_failure failure;
} loss;

typedef struct transport {
    void *context;
    /** NULL = there is no connection. */
    void *socket;
    void *monitor;
    int poll_fd;
    int timer_fd;
    /** When the timer makes poll_fd readable. */
    int64_t armed_at;
    /** Counts connections, to name their monitors. */
    unsigned number;
    keyring keys;
    /** These two belong to the endpoint. */
    const char *url;
    key_trial *trial;
    bool is_handshaken;
    /** The member has ended the handshake. */
    bool is_rejected;
    probe probe;
    /** When the probe begins, or when it ends if it runs. */
    int64_t probe_at;
    int64_t frames_read;
    /** The most frames that the member has owed at once on this connection. */
    int64_t owed_peak;
    /** Why the connection could not begin; empty = it could. */
    char failure[160];
} transport;

int64_t clock_ms(void);

bool transport_init(transport *link, zetcd_error *error);
void transport_free(transport *link);

/** Begin to connect; a failure is told by transport_loss. */
void transport_open(transport *link, const char *url, key_trial *trial, const zetcd_options *options);

/** End the connection, if there is one. */
void transport_shut(transport *link, int linger_ms);

/** Make room in the queue for the answers to so many requests, and for the credit of so many watches. */
void transport_expect(transport *link, size_t requests, size_t watches);

/** Send a frame; what cannot be sent ends the connection. */
bool transport_send(transport *link, int type, uint64_t id, uint32_t deadline_ms, const void *body, size_t size);

/** Take a frame into an initialised message: 1 = there is one, 0 = there is none, -1 = it has several parts. */
int transport_receive(transport *link, zmq_msg_t *frame);

bool transport_has_input(transport *link);

/** Open a second connection to the endpoint, for probe_step; returns whether that has worked. */
bool transport_begin_probe(transport *link);
void transport_end_probe(transport *link);

/** Make the file descriptor readable at this moment at the latest. */
void transport_arm(transport *link, int64_t at, int64_t now);

/* loss.c */
loss transport_loss(transport *link, int64_t now);

#endif
