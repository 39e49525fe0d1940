/* What the two parts of the driver share. */
#ifndef DRIVER_H
#define DRIVER_H

#include "json.h"
#include "zetcd.h"

typedef struct acquired acquired;

typedef struct driver {
    zetcd *client;
    zetcd_watch *watch;
    /** Ids of the commands that wait for the watch, -1 = none does. */
    long opening;
    long reading;
    size_t wanted;
    /** The response that is being read, and its next event. */
    zetcd_watch_response *response;
    size_t position;
    /** Events that were taken from the watch, as JSON. */
    char *events;
    size_t events_count;
    /** NULL = there is none, or it is being ended. */
    zetcd_lease *lease;
    /** The locks, newest first. */
    acquired *locks;
} driver;

void answer_error(long id, const zetcd_error *error);

/** Begin lock, try_lock, unlock, is_held or end_lease. */
void locks_command(driver *self, const json *command);

/** Forget the commands that still wait, and end the lease. */
void locks_shut(driver *self);

#endif
