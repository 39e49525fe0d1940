/* Declarations shared by driver.c and driver_locks.c. */
#ifndef DRIVER_H
#define DRIVER_H

#include "json.h"
#include "zetcd.h"

typedef struct acquired acquired;

typedef struct driver {
    zetcd *client;
    zetcd_watch *watch;
    /** Ids of the pending commands that open and read the watch, or -1 if there is no such command. */
    long opening;
    long reading;
    size_t wanted;
    /** The response currently being read, and the index of its next event. */
    zetcd_watch_response *response;
    size_t position;
    /** The events read from the watch so far, encoded as JSON. */
    char *events;
    size_t events_count;
    /** NULL if there is no lease or the lease is being closed. */
    zetcd_lease *lease;
    /** The acquired locks, newest first. */
    acquired *locks;
} driver;

void answer_error(long id, const zetcd_error *error);

/** Start a lock, try_lock, unlock, is_held or end_lease command. */
void locks_command(driver *self, const json *command);

/** Abandon any commands that are still blocked, and close the lease. */
void locks_shut(driver *self);

#endif
