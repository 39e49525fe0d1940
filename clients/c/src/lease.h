/* The inside of a lease, and the keys that its locks use. Any thread may use it, so it has a mutex. */
#ifndef LEASE_H
#define LEASE_H

#include <pthread.h>

#include "client.h"

typedef struct claim claim;

struct zetcd_lease {
    int64_t id;
    int64_t ttl_ms;
    /** The thread's own. */
    zetcd *client;
    pthread_t thread;
    /** Guards what follows. */
    pthread_mutex_t mutex;
    /** Wakes the thread. */
    pthread_cond_t news;
    /** Its owner, the calls that wait with it, and its cleaners. The last one frees it. */
    size_t users;
    bool is_ending;
    /** The cluster has said that it has ended, so its keys are deleted. */
    bool is_gone;
    /** It is never raised once it has passed. */
    int64_t expires_at;
    claim *claims;
    uint64_t last_version;
    /** When a client of the user has last worked on the clean-ups. */
    int64_t tended_at;
};

/* lease.c */
/** Lock the mutex. Users hold their lease as const, because nothing that they set changes. */
zetcd_lease *lease_enter(const zetcd_lease *lease);
void lease_leave(zetcd_lease *lease);
/** As zetcd_lease_is_lost, with the mutex held. */
bool lease_is_over(const zetcd_lease *lease);
bool lease_is_gone(const zetcd_lease *lease);
/** Keep the memory of a lease until lease_release, even if it is ended meanwhile. */
zetcd_lease *lease_retain(const zetcd_lease *lease);
void lease_release(zetcd_lease *lease);

/* claims.c */
typedef enum claim_result { CLAIM_TAKEN, CLAIM_IS_USED, CLAIM_IS_CLEANED, CLAIM_NO_MEMORY } claim_result;

/** What an attempt knows of its key when it ends. */
typedef struct key_state {
    /** That created the key; 0 = it is not known. */
    int64_t revision;
    /** A request that creates the key has had no answer, so it may be executed later. */
    bool may_come_late;
} key_state;

/** Take a key for an attempt, if no other attempt and no clean-up has it. */
claim_result claim_take(zetcd *client, zetcd_lease *lease, zetcd_bytes key);
/** Note that the attempt owns the name. */
void claim_hold(const zetcd *client, zetcd_lease *lease, zetcd_bytes key, key_state state);
bool claim_is_held(const zetcd_lease *lease, zetcd_bytes key, int64_t revision);
/** End an attempt that does not own the name; returns the number of its clean-up, 0 if it needs none. */
uint64_t claim_give_up(zetcd *client, zetcd_lease *lease, zetcd_bytes key, key_state state);
/** Begin the release of a name, or find it; returns the number of its clean-up, 0 if this token has none. */
uint64_t claim_release(zetcd *client, zetcd_lease *lease, zetcd_bytes key, int64_t revision);
bool claim_is_cleaned(const zetcd_lease *lease, zetcd_bytes key, uint64_t clean_up);
/** With the mutex held: when the thread of the lease has to work on the clean-ups; FAR = there are none. */
int64_t claims_take_over_at(const zetcd_lease *lease);
/** Let a client work on the clean-ups of a lease whenever it is stepped. */
void cleaner_attach(zetcd *client, zetcd_lease *lease);
void claims_free(zetcd_lease *lease);

#endif
