/* A gateway in a thread, for tests: it accepts sessions and answers log-ins, puts, reads in two parts, and watches. */
#ifndef GATEWAY_H
#define GATEWAY_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

#include "messages.h"

typedef struct gateway {
    /** Its secret key; empty = unencrypted. */
    char secret[41];
    /** It serves only who has logged in since it began. */
    bool wants_user;
    zetcd_bytes fence_secret;
    /** Responses that it sends on each watch, whatever the client grants. */
    int flood;
    /** Not 0: it spoils every second frame, and this begins the chance. */
    uint64_t chance;
    /** Where it listens. */
    char url[256];
    void *context;
    void *socket;
    pthread_t thread;
    atomic_bool is_ending;
    atomic_int puts;
} gateway;

/** Begin; what stands above url is to be set before. */
void gateway_start(gateway *self);
void gateway_stop(gateway *self);

#endif
