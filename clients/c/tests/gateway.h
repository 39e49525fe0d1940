/*
 * A fake gateway that runs in a thread for testing. It accepts sessions and serves logins, puts, watches and reads.
 * Read responses are split into two parts. It grants leases of one second, but never renews them.
 */
#ifndef GATEWAY_H
#define GATEWAY_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

#include "messages.h"

typedef struct gateway {
    /** The gateway's secret key, or empty to disable encryption. */
    char secret[41];
    /** If true, clients are served only if they have logged in since the gateway started. */
    bool wants_user;
    zetcd_bytes fence_secret;
    /** Number of responses to send on each watch, regardless of the credit that the client grants. */
    int flood;
    /** If true, the first read is refused for a hidden key, and later reads get no response. */
    bool hides;
    /** If nonzero, the gateway corrupts about half of its frames, using this value as the random seed. */
    uint64_t chance;
    /** The URL that the gateway listens on. */
    char url[256];
    void *context;
    void *socket;
    pthread_t thread;
    atomic_bool is_ending;
    atomic_int puts;
    int hidden_reads;
} gateway;

/** Start the gateway. The caller must first set all fields that precede url in the struct. */
void gateway_start(gateway *self);
void gateway_stop(gateway *self);

#endif
