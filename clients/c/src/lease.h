/*
 * Lease internals, including the lock keys attached to a lease. A lease can be used from any thread, so it is protected
 * by a mutex.
 */
#ifndef LEASE_H
#define LEASE_H

#include <pthread.h>

#include "client.h"

typedef struct claim claim;

struct zetcd_lease {
    int64_t id;
    int64_t ttl_ms;
    /** The lease thread's private client. */
    zetcd *client;
    pthread_t thread;
    /** Protects the fields below. */
    pthread_mutex_t mutex;
    /** Signaled to wake the lease thread. */
    pthread_cond_t news;
    /** Reference count, covering the owner, waiting calls and cleaners. The lease is freed when this drops to zero. */
    size_t users;
    bool is_ending;
    /**
     * True if the cluster has confirmed that the lease no longer exists, which means that its keys have been deleted.
     */
    bool is_gone;
    /** The lease's expiry time. Once this time has passed, it is never extended. */
    int64_t expires_at;
    claim *claims;
    uint64_t last_version;
    /** The last time that one of the application's clients performed cleanup work. */
    int64_t tended_at;
};

/* lease.c */
/**
 * Lock the mutex and return a mutable pointer. The public API takes a const lease because only internal state is
 * modified.
 */
zetcd_lease *lease_enter(const zetcd_lease *lease);
void lease_leave(zetcd_lease *lease);
/** Like zetcd_lease_is_lost, but the caller must hold the mutex. */
bool lease_is_over(const zetcd_lease *lease);
bool lease_is_gone(const zetcd_lease *lease);
/** Take a reference that keeps the lease allocated until lease_release, even if it is closed in the meantime. */
zetcd_lease *lease_retain(const zetcd_lease *lease);
void lease_release(zetcd_lease *lease);

/* claims.c */
typedef enum claim_result { CLAIM_TAKEN, CLAIM_IS_USED, CLAIM_IS_CLEANED, CLAIM_NO_MEMORY } claim_result;

/** The known state of the lock key at the end of a lock attempt. */
typedef struct key_state {
    /** The key's create revision, or 0 if unknown. */
    int64_t revision;
    /** True if a request to create the key got no response and may therefore still be executed. */
    bool may_come_late;
} key_state;

/** Claim a key for a lock attempt, unless another attempt or a cleanup is using the key. */
claim_result claim_take(zetcd *client, zetcd_lease *lease, zetcd_bytes key);
/** Record that the attempt has acquired the lock. */
void claim_hold(const zetcd *client, zetcd_lease *lease, zetcd_bytes key, key_state state);
bool claim_is_held(const zetcd_lease *lease, zetcd_bytes key, int64_t revision);
/** Abandon an attempt that did not acquire the lock. Return the cleanup id, or 0 if no cleanup is needed. */
uint64_t claim_give_up(zetcd *client, zetcd_lease *lease, zetcd_bytes key, key_state state);
/**
 * Start releasing a lock, or join a release in progress. Return the cleanup id, or 0 if there is no cleanup for this
 * fencing token.
 */
uint64_t claim_release(zetcd *client, zetcd_lease *lease, zetcd_bytes key, int64_t revision);
bool claim_is_cleaned(const zetcd_lease *lease, zetcd_bytes key, uint64_t clean_up);
/**
 * Return the time at which the lease thread must take over cleanup, or FAR if there is nothing to clean up. The caller
 * must hold the mutex.
 */
int64_t claims_take_over_at(const zetcd_lease *lease);
/** Attach a cleaner to a client, so that each zetcd_step call makes progress on the lease's cleanups. */
void cleaner_attach(zetcd *client, zetcd_lease *lease);
void claims_free(zetcd_lease *lease);

#endif
