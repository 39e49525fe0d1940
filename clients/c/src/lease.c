/*
 * Leases that are renewed by a background thread, so that they stay alive even while the application is not calling the
 * library.
 */
#include <signal.h>
#include <stdlib.h>
#include <time.h>

#include "lease.h"

enum {
    RENEW_SHARE = 3,
    RETRY_PAUSE = 500,
    /* How long the lease thread spends on cleanup before checking whether the lease is being closed. */
    CLEANING_TURN = 100
};

zetcd_lease *lease_enter(const zetcd_lease *lease)
{
    zetcd_lease *entered = (zetcd_lease *)(uintptr_t)lease;
    pthread_mutex_lock(&entered->mutex);
    return entered;
}

void lease_leave(zetcd_lease *lease)
{
    pthread_mutex_unlock(&lease->mutex);
}

bool lease_is_over(const zetcd_lease *lease)
{
    return lease->is_ending || lease->is_gone || clock_ms() >= lease->expires_at;
}

bool lease_is_gone(const zetcd_lease *lease)
{
    zetcd_lease *entered = lease_enter(lease);
    bool is_gone = lease->is_gone;
    lease_leave(entered);
    return is_gone;
}

zetcd_lease *lease_retain(const zetcd_lease *lease)
{
    zetcd_lease *entered = lease_enter(lease);
    entered->users++;
    lease_leave(entered);
    return entered;
}

void lease_release(zetcd_lease *lease)
{
    size_t users = --lease_enter(lease)->users;
    lease_leave(lease);
    if (users > 0)
        return;
    claims_free(lease);
    pthread_cond_destroy(&lease->news);
    pthread_mutex_destroy(&lease->mutex);
    free(lease);
}

/** Convert a TTL to milliseconds, clamping out-of-range values. A valid TTL has at most ten digits. */
static int64_t to_ms(int64_t ttl)
{
    return ttl < 1 ? 1000 : ttl < FAR / 1000 ? ttl * 1000 : FAR;
}

/** Sleep until a renewal or cleanup is due. Return false if the lease has been lost or is being closed. */
static bool sleep_until_due(zetcd_lease *lease, int64_t renew_at)
{
    lease_enter(lease);
    for (;;) {
        int64_t until = earliest(earliest(renew_at, lease->expires_at), claims_take_over_at(lease));
        bool is_over = lease_is_over(lease);
        if (is_over || clock_ms() >= until) {
            lease_leave(lease);
            return !is_over;
        }
        struct timespec moment = {.tv_sec = until / 1000, .tv_nsec = until % 1000 * 1000000};
        pthread_cond_timedwait(&lease->news, &lease->mutex, &moment);
    }
}

/** Renew the lease once and return the delay until the next renewal. */
static int64_t renew(zetcd_lease *lease)
{
    zetcd_lease_keep_alive_response *renewed = nullptr;
    zetcd_lease_keep_alive_request request = {.id = lease->id};
    int64_t begun = clock_ms();
    int number = zetcd_call_lease_keep_alive(lease->client, &request, &renewed, nullptr);
    int64_t ttl = renewed != nullptr ? renewed->ttl : 0;
    zetcd_free(renewed);
    lease_enter(lease);
    if ((number == 0 && ttl <= 0) || number == ZETCD_ERROR_LEASE_NOT_FOUND)
        lease->is_gone = true;
    else if (number == 0 && !lease_is_over(lease))
        lease->expires_at = add(begun, to_ms(ttl));
    lease_leave(lease);
    return number == 0 ? lease->ttl_ms / RENEW_SHARE : RETRY_PAUSE;
}

static void *keep(void *context)
{
    zetcd_lease *lease = context;
    int64_t renew_at = add(clock_ms(), lease->ttl_ms / RENEW_SHARE);
    while (sleep_until_due(lease, renew_at)) {
        if (clock_ms() >= renew_at) {
            int64_t pause = renew(lease);
            renew_at = add(clock_ms(), pause);
        } else {
            cleaner_attach(lease->client, lease);
            zetcd_step(lease->client);
            client_wait(lease->client, earliest(renew_at, clock_ms() + CLEANING_TURN));
        }
    }
    bool is_ending = lease_enter(lease)->is_ending;
    lease_leave(lease);
    if (!is_ending)
        log_event(lease->client, ZETCD_LOG_WARNING, "lease lost: lease=%llx", (unsigned long long)lease->id);
    return nullptr;
}

static bool start(zetcd_lease *lease)
{
    pthread_condattr_t clock;
    pthread_condattr_init(&clock);
    pthread_condattr_setclock(&clock, CLOCK_MONOTONIC);
    pthread_cond_init(&lease->news, &clock);
    pthread_condattr_destroy(&clock);
    pthread_mutex_init(&lease->mutex, nullptr);
    /* Block all signals in the new thread, so that they are delivered to the application's threads. */
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int result = pthread_create(&lease->thread, nullptr, keep, lease);
    pthread_sigmask(SIG_SETMASK, &before, nullptr);
    return result == 0;
}

static void revoke(zetcd *client, int64_t id, zetcd_error *error)
{
    zetcd_error unseen = {};
    error = error != nullptr ? error : &unseen;
    if (zetcd_call_lease_revoke(client, &(zetcd_lease_revoke_request){id}, nullptr, error) ==
        ZETCD_ERROR_LEASE_NOT_FOUND)
        *error = (zetcd_error){};
}

zetcd_lease *zetcd_lease_keep(zetcd *client, int64_t ttl_seconds, zetcd_error *error)
{
    zetcd_lease_grant_response *granted = nullptr;
    zetcd_lease_grant_request request = {.ttl = ttl_seconds};
    int64_t begun = clock_ms();
    if (zetcd_call_lease_grant(client, &request, &granted, error) != 0)
        return nullptr;
    zetcd_lease *lease = calloc(1, sizeof(*lease));
    if (lease == nullptr) {
        fail_memory(error);
    } else {
        lease->id = granted->id;
        lease->users = 1;
        lease->ttl_ms = to_ms(granted->ttl);
        lease->expires_at = add(begun, lease->ttl_ms);
        /* Reuse the token, because another login can take longer than the lease lasts. */
        zetcd_options options = client->options;
        options.token = client->token;
        lease->client = zetcd_open(client->urls, &options, error);
    }
    int64_t id = granted->id;
    zetcd_free(granted);
    if (lease != nullptr && lease->client != nullptr) {
        /* Cap the timeout so that waiting for a response never takes longer than the renewal interval. */
        zetcd_set_timeout(lease->client, earliest(client->options.timeout_ms, lease->ttl_ms / RENEW_SHARE));
        zetcd_set_log(lease->client, client->log, client->log_context);
        /* The endpoints that the application gave may all be gone by now. */
        route_copy(&lease->client->route, &client->route);
        if (start(lease))
            return lease;
        fail_busy(error, "no thread can be made");
        zetcd_close(lease->client);
    }
    free(lease);
    revoke(client, id, nullptr);
    return nullptr;
}

int64_t zetcd_lease_id(const zetcd_lease *lease)
{
    return lease->id;
}

bool zetcd_lease_is_lost(const zetcd_lease *lease)
{
    zetcd_lease *entered = lease_enter(lease);
    bool is_lost = lease_is_over(lease);
    lease_leave(entered);
    return is_lost;
}

int zetcd_lease_end(zetcd *client, zetcd_lease *lease, zetcd_error *error)
{
    zetcd_error ended = {};
    if (lease == nullptr)
        return 0;
    bool is_lost = lease_is_over(lease_enter(lease));
    lease->is_ending = true;
    pthread_cond_signal(&lease->news);
    lease_leave(lease);
    pthread_join(lease->thread, nullptr);
    zetcd *own = lease_enter(lease)->client;
    lease->client = nullptr;
    lease_leave(lease);
    zetcd_close(own);
    if (!is_lost)
        revoke(client, lease->id, &ended);
    lease_enter(lease)->is_gone |= !is_lost && ended.number == 0;
    lease_leave(lease);
    lease_release(lease);
    if (error != nullptr)
        *error = ended;
    return ended.number;
}
