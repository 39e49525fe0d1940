/*
 * Locks and elections, implemented as in etcd's clients. Each contender creates the key NAME/LEASE (with the lease
 * id in hex) and attaches it to its lease. The contender with the oldest key holds the lock. Each waiter watches
 * only the key immediately ahead of its own, so a release wakes just one waiter.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "lease.h"

enum {
    /*
     * Maximum number of attempts for a transaction whose outcome is unknown. Retries are safe because every change is
     * guarded by a comparison.
     */
    ATTEMPTS = 3,
    /* How often a waiting contender checks that its lease is still alive. */
    LOOK_INTERVAL = 1000,
    /* How often a waiting contender checks that its member can still reach a quorum. */
    PROBE_INTERVAL = 10000,
    /* How often a contender checks whether another thread has finished using the same key. */
    CLAIM_INTERVAL = 20
};

typedef struct contender {
    zetcd *client;
    /** NULL for read-only operations. */
    zetcd_lease *lease;
    /** The lock key, NAME/LEASE. prefix points into the same memory. */
    zetcd_bytes key;
    zetcd_bytes prefix;
    zetcd_bytes prefix_end;
    /** The buffer that backs key, prefix and prefix_end. */
    char *room;
} contender;

zetcd_bytes zetcd_lock_key(const zetcd_lease *lease, zetcd_bytes name, char *room)
{
    if (name.size > 0)
        memcpy(room, name.data, name.size);
    uint64_t id = lease != nullptr ? (uint64_t)zetcd_lease_id(lease) : 0;
    int size = snprintf(room + name.size, ZETCD_LOCK_KEY_EXTRA, "/%" PRIx64, id);
    return (zetcd_bytes){room, name.size + (size_t)size};
}

zetcd_compare zetcd_lock_is_owner(zetcd_bytes key, int64_t fencing_token)
{
    /* Avoid comparing with 0, which would match a key that does not exist. */
    int64_t revision = fencing_token > 0 ? fencing_token : -1;
    return (zetcd_compare){.target = ZETCD_COMPARE_TARGET_CREATE, .key = key, .operand = {.number = revision}};
}

/** Initialize a contender for one API call. The caller must release it with retire(). */
static bool contend(contender *self, zetcd *client, const zetcd_lease *lease, zetcd_bytes name, zetcd_error *error)
{
    *error = (zetcd_error){};
    if (!client_can_wait(client, error))
        return false;
    *self = (contender){.client = client, .room = malloc(2 * (name.size + ZETCD_LOCK_KEY_EXTRA))};
    if (self->room == nullptr) {
        fail_memory(error);
        return false;
    }
    zetcd_bytes unused;
    self->lease = lease != nullptr ? lease_retain(lease) : nullptr;
    self->key = zetcd_lock_key(lease, name, self->room);
    self->prefix = (zetcd_bytes){self->room, name.size + 1};
    zetcd_prefix(self->prefix, self->room + self->key.size + 1, &unused, &self->prefix_end);
    return true;
}

static int retire(const contender *self, const zetcd_error *error)
{
    if (self->lease != nullptr)
        lease_release(self->lease);
    free(self->room);
    return error->number;
}

/** Run a transaction, retrying if its outcome is unknown. Return true if any attempt had an unknown outcome. */
static bool transact(
    const contender *self, const zetcd_txn_request *request, zetcd_txn_response **response, zetcd_error *error)
{
    for (int i = 0; i < ATTEMPTS; i++) {
        if (zetcd_call_txn(self->client, request, response, error) == 0)
            return i > 0;
        if (!error->may_have_happened) {
            /* This attempt had no effect, but an earlier attempt may have been applied. */
            error->may_have_happened = i > 0;
            error->is_retryable = error->is_retryable && i == 0;
            return i > 0;
        }
    }
    return true;
}

static zetcd_range_request oldest(const contender *self)
{
    return (zetcd_range_request){.key = self->prefix,
        .range_end = self->prefix_end,
        .limit = 1,
        .sort_order = ZETCD_SORT_ORDER_ASCEND,
        .sort_target = ZETCD_SORT_TARGET_CREATE};
}

/** Run an operation only if the contender's key has this create revision. Return whether the operation ran. */
static bool if_created_at(const contender *self, int64_t revision, zetcd_any operation, zetcd_error *error)
{
    zetcd_compare is_own = zetcd_lock_is_owner(self->key, revision);
    zetcd_txn_request request = {&is_own, 1, &operation, 1, nullptr, 0};
    zetcd_txn_response *response = nullptr;
    transact(self, &request, &response, error);
    bool is_done = response != nullptr && response->succeeded;
    zetcd_free(response);
    return is_done;
}

/**
 * Wait until a cleanup finishes, the client's timeout expires or the lease is lost. Return whether the cleanup
 * finished.
 */
static bool wait_cleaned(const contender *self, uint64_t clean_up)
{
    int64_t until = add(clock_ms(), self->client->timeout_ms);
    while (!claim_is_cleaned(self->lease, self->key, clean_up)) {
        if (clock_ms() >= until || zetcd_lease_is_lost(self->lease))
            return false;
        client_wait(self->client, earliest(until, clock_ms() + LOOK_INTERVAL));
    }
    return true;
}

/** Update the value of the contender's key if it still has this create revision. Return whether it was updated. */
static bool write_value(const contender *self, int64_t revision, zetcd_bytes value, zetcd_error *error)
{
    zetcd_put_request request = {.key = self->key, .value = value, .lease = zetcd_lease_id(self->lease)};
    return if_created_at(self, revision, (zetcd_any){ZETCD_PUT_REQUEST, &request}, error);
}

static bool is_same(zetcd_bytes one, zetcd_bytes other)
{
    return one.size == other.size && (one.size == 0 || memcmp(one.data, other.data, one.size) == 0);
}

/** Warn once for each name if the key ahead is no contender's. It still counts, because etcd's recipes count it too. */
static void warn_if_foreign(const contender *self, const zetcd_key_value *ahead)
{
    char id[ZETCD_LOCK_KEY_EXTRA];
    size_t skipped = self->prefix.size;
    snprintf(id, sizeof(id), "%" PRIx64, (uint64_t)ahead->lease);
    if (ahead->key.size < skipped ||
        is_same((zetcd_bytes){ahead->key.data + skipped, ahead->key.size - skipped}, zetcd_text(id)))
        return;
    uint64_t hash = 1;
    for (size_t i = 0; i < skipped; i++)
        hash = hash * 257 + (uint8_t)self->prefix.data[i];
    uint64_t *reported = &self->client->blocked_names[hash % BLOCKED_NAMES_MAX];
    if (*reported != hash)
        log_event(self->client, ZETCD_LOG_WARNING,
            "lock or election blocked by a key that belongs to no contender: name=%.*s key=%s; "
            "choose a name that has no other keys below it, or delete that key",
            (int)skipped - 1, self->prefix.data, ahead->key.data);
    *reported = hash;
}

static int fail_taken(zetcd_error *error, bool is_lost)
{
    if (is_lost)
        set_error(error, ZETCD_ERROR_MUTEX_SESSION_EXPIRED, CODE_UNKNOWN, "mutex: session is expired", "");
    else
        set_timed_out(error, "somebody else has it");
    return error->number;
}

/** Create the contender's key if it does not exist. Store its state in key, and set is_first if it is the oldest. */
static int enqueue(const contender *self, zetcd_bytes value, key_state *key, bool *is_first, zetcd_error *error)
{
    zetcd_compare is_new = {.target = ZETCD_COMPARE_TARGET_CREATE, .key = self->key};
    zetcd_put_request put = {.key = self->key, .value = value, .lease = zetcd_lease_id(self->lease)};
    zetcd_range_request own = {.key = self->key}, first = oldest(self);
    zetcd_any create[] = {{ZETCD_PUT_REQUEST, &put}, {ZETCD_RANGE_REQUEST, &first}};
    zetcd_any look[] = {{ZETCD_RANGE_REQUEST, &own}, {ZETCD_RANGE_REQUEST, &first}};
    zetcd_txn_request request = {&is_new, 1, create, 2, look, 2};
    zetcd_txn_response *response = nullptr;
    key->may_come_late = transact(self, &request, &response, error);
    if (error->number != 0)
        return error->number;
    const zetcd_range_response *found[2] = {nullptr, nullptr};
    for (size_t i = 0; i < 2 && i < response->responses_count; i++)
        if (response->responses[i].tag == ZETCD_RANGE_RESPONSE)
            found[i] = response->responses[i].message;
    bool is_sound = found[1] != nullptr && found[1]->kvs_count > 0 &&
                    (response->succeeded || (found[0] != nullptr && found[0]->kvs_count > 0));
    if (!is_sound) {
        key->may_come_late = true;
        set_unknown(error, "the member answers a transaction with something else");
    } else {
        key->revision = response->succeeded ? response->header.revision : found[0]->kvs[0].create_revision;
        *is_first = found[1]->kvs[0].create_revision == key->revision;
        warn_if_foreign(self, &found[1]->kvs[0]);
        bool is_said = response->succeeded || is_same(found[0]->kvs[0].value, value);
        if (!is_said && !write_value(self, key->revision, value, error) && error->number == 0)
            fail_taken(error, true);
    }
    zetcd_free(response);
    return error->number;
}

/** Send a read whose failure makes the client switch members. A watch alone would stay at a member that is cut off. */
static void probe_member(const contender *self, zetcd_bytes key)
{
    zetcd_range_response *found = nullptr;
    zetcd_error ignored = {};
    zetcd_get(self->client, key, &found, &ignored);
    zetcd_free(found);
}

/** Wait for an event after the given revision. Return false on timeout or error. */
static bool wait_event(
    const contender *self, zetcd_watch_create_request request, int64_t revision, int64_t until, zetcd_error *error)
{
    request.start_revision = revision > 0 ? add(revision, 1) : 1;
    zetcd_watch *watch = zetcd_watch_begin(self->client, &request, nullptr, nullptr, error);
    bool has_event = false, is_over = watch == nullptr;
    int64_t probe_at = add(clock_ms(), PROBE_INTERVAL);
    while (!has_event && !is_over) {
        if (clock_ms() >= probe_at && add(clock_ms(), self->client->timeout_ms) < until) {
            probe_member(self, request.key);
            probe_at = add(clock_ms(), PROBE_INTERVAL);
        }
        zetcd_watch_response *response = nullptr;
        int64_t left = until == FAR ? LOOK_INTERVAL : earliest(until - clock_ms(), LOOK_INTERVAL);
        zetcd_watch_next(watch, left > 0 ? left : 0, &response, error);
        /* Treat a compaction as an event, because the compacted history may have contained one. */
        has_event = error->number == ZETCD_ERROR_COMPACTED || (response != nullptr && response->events_count > 0);
        bool is_lost = self->lease != nullptr && zetcd_lease_is_lost(self->lease);
        is_over = error->number != 0 || clock_ms() >= until || is_lost;
        zetcd_free(response);
    }
    zetcd_watch_close(watch);
    return has_event;
}

/** Wait until all older keys have been deleted, always watching the key immediately ahead in the queue. */
static int wait_turn(const contender *self, int64_t revision, int64_t until, zetcd_error *error)
{
    static const int64_t no_puts[] = {ZETCD_WATCH_FILTER_NOPUT};
    zetcd_watch_create_request deletion = {.filters = no_puts, .filters_count = 1};
    zetcd_range_request older = oldest(self);
    older.sort_order = ZETCD_SORT_ORDER_DESCEND;
    older.max_create_revision = revision > 0 ? revision - 1 : 0;
    for (;;) {
        zetcd_range_response *found = nullptr;
        if (zetcd_call_range(self->client, &older, &found, error) != 0)
            return error->number;
        bool is_first = found->kvs_count == 0;
        if (!is_first)
            warn_if_foreign(self, &found->kvs[0]);
        deletion.key = is_first ? self->key : found->kvs[0].key;
        bool is_deleted = !is_first && wait_event(self, deletion, found->header.revision, until, error);
        zetcd_free(found);
        if (!is_deleted)
            return is_first || error->number != 0 ? error->number : fail_taken(error, zetcd_lease_is_lost(self->lease));
    }
}

/** Verify that the contender's key still exists, since its lease may have expired during the wait. */
static int check_own(const contender *self, int64_t revision, zetcd_error *error)
{
    zetcd_range_response *found = nullptr;
    if (zetcd_get(self->client, self->key, &found, error) != 0)
        return error->number;
    bool is_own = found->kvs_count > 0 && found->kvs[0].create_revision == revision;
    zetcd_free(found);
    return is_own ? 0 : fail_taken(error, true);
}

/** Wait until no other attempt with the same lease is using the key. A try-lock waits only for a pending cleanup. */
static int take_claim(const contender *self, bool waits, int64_t until, zetcd_error *error)
{
    until = waits ? until : add(clock_ms(), self->client->timeout_ms);
    while (!zetcd_lease_is_lost(self->lease)) {
        claim_result result = claim_take(self->client, self->lease, self->key);
        if (result == CLAIM_TAKEN || result == CLAIM_NO_MEMORY)
            return result == CLAIM_TAKEN ? 0 : fail_memory(error);
        if (clock_ms() >= until || (result == CLAIM_IS_USED && !waits))
            return fail_taken(error, false);
        client_wait(self->client, earliest(until, clock_ms() + CLAIM_INTERVAL));
    }
    return fail_taken(error, true);
}

/** Acquire the lock, or leave the queue on failure. Return the fencing token, or 0 on error. */
static int64_t attempt(const contender *self, zetcd_bytes value, bool waits, int64_t until, zetcd_error *error)
{
    key_state key = {};
    bool is_first = false;
    if (enqueue(self, value, &key, &is_first, error) == 0 && !is_first) {
        if (!waits)
            fail_taken(error, false);
        else if (wait_turn(self, key.revision, until, error) == 0)
            check_own(self, key.revision, error);
    }
    if (error->number == 0 && zetcd_lease_is_lost(self->lease))
        fail_taken(error, true);
    if (error->number == 0) {
        claim_hold(self->client, self->lease, self->key, key);
        return key.revision;
    }
    uint64_t clean_up = claim_give_up(self->client, self->lease, self->key, key);
    if (clean_up != 0)
        wait_cleaned(self, clean_up);
    return 0;
}

int zetcd_campaign(zetcd *client, const zetcd_lease *lease, zetcd_bytes name, zetcd_bytes value, int64_t timeout_ms,
    int64_t *fencing_token, zetcd_error *error)
{
    zetcd_error unseen = {};
    error = error != nullptr ? error : &unseen;
    int64_t until = timeout_ms < 0 ? FAR : add(clock_ms(), timeout_ms);
    contender self;
    if (!contend(&self, client, lease, name, error))
        return error->number;
    if (take_claim(&self, timeout_ms != 0, until, error) == 0) {
        int64_t token = attempt(&self, value, timeout_ms != 0, until, error);
        if (error->number == 0 && fencing_token != nullptr)
            *fencing_token = token;
    }
    return retire(&self, error);
}

bool zetcd_lock_is_held(const zetcd_lease *lease, zetcd_bytes name, int64_t fencing_token)
{
    char *room = malloc(name.size + ZETCD_LOCK_KEY_EXTRA);
    bool is_held = room != nullptr && claim_is_held(lease, zetcd_lock_key(lease, name, room), fencing_token);
    free(room);
    return is_held;
}

/** Release the lock that was acquired with this fencing token. */
static void release(const contender *self, int64_t fencing_token, zetcd_error *error)
{
    uint64_t clean_up = claim_release(self->client, self->lease, self->key, fencing_token);
    if (clean_up != 0 ? wait_cleaned(self, clean_up) : lease_is_gone(self->lease))
        return;
    if (clean_up != 0 && !zetcd_lease_is_lost(self->lease)) {
        set_unknown(error, "no answer before the deadline; the key is deleted in the background");
        return;
    }
    /* Delete the key directly, because there is no background cleanup for a lost lease or an unknown token. */
    zetcd_delete_range_request request = {.key = self->key};
    if_created_at(self, fencing_token, (zetcd_any){ZETCD_DELETE_RANGE_REQUEST, &request}, error);
    if (clean_up != 0 && error->number != 0) {
        /* The background cleanup may have deleted the key before the lease was lost. */
        error->may_have_happened = true;
        error->is_retryable = false;
    }
}

int zetcd_lock(zetcd *client, const zetcd_lease *lease, zetcd_bytes name, int64_t timeout_ms, int64_t *fencing_token,
    zetcd_error *error)
{
    return zetcd_campaign(client, lease, name, (zetcd_bytes){"", 0}, timeout_ms, fencing_token, error);
}

int zetcd_resign(zetcd *client, const zetcd_lease *lease, zetcd_bytes name, int64_t fencing_token, zetcd_error *error)
{
    zetcd_error unseen = {};
    error = error != nullptr ? error : &unseen;
    contender self;
    if (!contend(&self, client, lease, name, error))
        return error->number;
    release(&self, fencing_token, error);
    return retire(&self, error);
}

int zetcd_unlock(zetcd *client, const zetcd_lease *lease, zetcd_bytes name, int64_t fencing_token, zetcd_error *error)
{
    return zetcd_resign(client, lease, name, fencing_token, error);
}

int zetcd_proclaim(zetcd *client, const zetcd_lease *lease, zetcd_bytes name, int64_t fencing_token, zetcd_bytes value,
    zetcd_error *error)
{
    zetcd_error unseen = {};
    error = error != nullptr ? error : &unseen;
    contender self;
    if (!contend(&self, client, lease, name, error))
        return error->number;
    if (!write_value(&self, fencing_token, value, error) && error->number == 0)
        set_error(error, ZETCD_ERROR_ELECTION_NOT_LEADER, CODE_UNKNOWN, "election: not leader", "");
    return retire(&self, error);
}

int zetcd_leader(zetcd *client, zetcd_bytes name, zetcd_range_response **leader, zetcd_error *error)
{
    zetcd_error unseen = {};
    error = error != nullptr ? error : &unseen;
    *leader = nullptr;
    contender self;
    if (!contend(&self, client, nullptr, name, error))
        return error->number;
    zetcd_range_request request = oldest(&self);
    if (zetcd_call_range(client, &request, leader, error) == 0 && (*leader)->kvs_count == 0) {
        zetcd_free(*leader);
        *leader = nullptr;
        set_error(error, ZETCD_ERROR_ELECTION_NO_LEADER, CODE_UNKNOWN, "election: no leader", "");
        error->is_retryable = true;
    }
    return retire(&self, error);
}

/**
 * Store the current leader in the output parameter if it differs from the known leader. Otherwise, wait for a change
 * and return whether one occurred.
 */
static bool observe_once(
    const contender *self, int64_t known, int64_t until, zetcd_range_response **leader, zetcd_error *error)
{
    zetcd_range_request request = oldest(self);
    zetcd_range_response *found = nullptr;
    if (zetcd_call_range(self->client, &request, &found, error) != 0)
        return false;
    if (found->kvs_count > 0 && found->kvs[0].mod_revision != known) {
        *leader = found;
        return false;
    }
    zetcd_watch_create_request change = {.key = self->prefix, .range_end = self->prefix_end};
    if (found->kvs_count > 0)
        change = (zetcd_watch_create_request){.key = found->kvs[0].key};
    bool has_changed = clock_ms() < until && wait_event(self, change, found->header.revision, until, error);
    zetcd_free(found);
    return has_changed;
}

int zetcd_observe(zetcd *client, zetcd_bytes name, int64_t known, int64_t timeout_ms, zetcd_range_response **leader,
    zetcd_error *error)
{
    zetcd_error unseen = {};
    error = error != nullptr ? error : &unseen;
    int64_t until = timeout_ms < 0 ? FAR : add(clock_ms(), timeout_ms);
    *leader = nullptr;
    contender self;
    if (!contend(&self, client, nullptr, name, error))
        return error->number;
    while (observe_once(&self, known, until, leader, error))
        continue;
    return retire(&self, error);
}
