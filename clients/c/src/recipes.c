/*
 * Lock and election, as etcd's clients make them: every contender owns the key NAME/LEASE (in hex) with its lease,
 * and whoever has the oldest key owns the name. A contender waits for the key before its own only, so that a
 * release wakes one of them.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client.h"

enum {
    /* Times that a transaction of unknown outcome is executed: each tests first what it changes. */
    ATTEMPTS = 3,
    /* How often a waiting contender looks whether its lease lives. */
    LOOK_INTERVAL = 1000
};

typedef struct contender {
    zetcd *client;
    const zetcd_lease *lease;
    /** NAME/LEASE; prefix is a part of it. */
    zetcd_bytes key;
    zetcd_bytes prefix;
    zetcd_bytes prefix_end;
    /** What was allocated for them. */
    char *room;
} contender;

static bool contend(contender *self, zetcd *client, const zetcd_lease *lease, zetcd_bytes name, zetcd_error *error)
{
    *self = (contender){.client = client, .lease = lease, .room = malloc(2 * name.size + 32)};
    if (self->room == NULL) {
        fail_memory(error);
        return false;
    }
    if (name.size > 0)
        memcpy(self->room, name.data, name.size);
    int size = snprintf(self->room + name.size, 18, "/%" PRIx64, lease != NULL ? (uint64_t)zetcd_lease_id(lease) : 0);
    zetcd_bytes unused;
    self->prefix = (zetcd_bytes){self->room, name.size + 1};
    self->key = (zetcd_bytes){self->room, name.size + (size_t)size};
    zetcd_prefix(self->prefix, self->room + self->key.size + 1, &unused, &self->prefix_end);
    return true;
}

static int transact(
    const contender *self, const zetcd_txn_request *request, zetcd_txn_response **response, zetcd_error *error)
{
    int number = 0;
    for (int i = 0; i < ATTEMPTS; i++) {
        number = zetcd_call_txn(self->client, request, response, error);
        if (number == 0)
            break;
        if (!error->may_have_happened) {
            /* This attempt has changed nothing, but an earlier one may have. */
            error->may_have_happened = i > 0;
            error->is_retryable = error->is_retryable && i == 0;
            break;
        }
    }
    return number;
}

static zetcd_range_request oldest(const contender *self)
{
    return (zetcd_range_request){.key = self->prefix,
        .range_end = self->prefix_end,
        .limit = 1,
        .sort_order = ZETCD_SORT_ORDER_ASCEND,
        .sort_target = ZETCD_SORT_TARGET_CREATE};
}

/** Do something if the contender's key was created at this revision; returns whether it was. */
static bool if_created_at(const contender *self, int64_t revision, zetcd_any operation, zetcd_error *error)
{
    zetcd_compare is_own = {.target = ZETCD_COMPARE_TARGET_CREATE, .key = self->key, .operand = {.number = revision}};
    zetcd_txn_request request = {&is_own, revision >= 0, &operation, 1, NULL, 0};
    zetcd_txn_response *response = NULL;
    transact(self, &request, &response, error);
    bool is_done = response != NULL && response->succeeded;
    zetcd_free(response);
    return is_done;
}

/** Delete the contender's key if it is of this revision; -1 = of whichever. */
static int leave(const contender *self, int64_t revision, zetcd_error *error)
{
    zetcd_delete_range_request request = {.key = self->key};
    if_created_at(self, revision, (zetcd_any){ZETCD_DELETE_RANGE_REQUEST, &request}, error);
    return error->number;
}

/** Change the value of the contender's key; returns whether it still was of this revision. */
static bool write_value(const contender *self, int64_t revision, zetcd_bytes value, zetcd_error *error)
{
    zetcd_put_request request = {.key = self->key, .value = value, .lease = zetcd_lease_id(self->lease)};
    return if_created_at(self, revision, (zetcd_any){ZETCD_PUT_REQUEST, &request}, error);
}

static bool is_same(zetcd_bytes one, zetcd_bytes other)
{
    return one.size == other.size && (one.size == 0 || memcmp(one.data, other.data, one.size) == 0);
}

/** Create the contender's key unless it exists; takes its revision, and whether it is the oldest. */
static int enqueue(const contender *self, zetcd_bytes value, int64_t *revision, bool *is_first, zetcd_error *error)
{
    zetcd_compare is_new = {.target = ZETCD_COMPARE_TARGET_CREATE, .key = self->key};
    zetcd_put_request put = {.key = self->key, .value = value, .lease = zetcd_lease_id(self->lease)};
    zetcd_range_request own = {.key = self->key}, first = oldest(self);
    zetcd_any create[] = {{ZETCD_PUT_REQUEST, &put}, {ZETCD_RANGE_REQUEST, &first}};
    zetcd_any look[] = {{ZETCD_RANGE_REQUEST, &own}, {ZETCD_RANGE_REQUEST, &first}};
    zetcd_txn_request request = {&is_new, 1, create, 2, look, 2};
    zetcd_txn_response *response = NULL;
    if (transact(self, &request, &response, error) != 0)
        return error->number;
    const zetcd_range_response *found[2] = {NULL, NULL};
    for (size_t i = 0; i < 2 && i < response->responses_count; i++)
        if (response->responses[i].tag == ZETCD_RANGE_RESPONSE)
            found[i] = response->responses[i].message;
    bool is_sound = found[1] != NULL && found[1]->kvs_count > 0 &&
                    (response->succeeded || (found[0] != NULL && found[0]->kvs_count > 0));
    if (!is_sound) {
        set_unknown(error, "the member answers a transaction with something else");
    } else {
        *revision = response->succeeded ? response->header.revision : found[0]->kvs[0].create_revision;
        *is_first = found[1]->kvs[0].create_revision == *revision;
        bool is_said = response->succeeded || is_same(found[0]->kvs[0].value, value);
        if (!is_said)
            write_value(self, *revision, value, error);
    }
    zetcd_free(response);
    return error->number;
}

static int fail_taken(zetcd_error *error, bool is_lost)
{
    if (is_lost)
        set_error(error, ZETCD_ERROR_MUTEX_SESSION_EXPIRED, CODE_UNKNOWN, "mutex: session is expired", "");
    else
        set_error(error, ZETCD_ERROR_DEADLINE_EXCEEDED, CODE_DEADLINE_EXCEEDED, "etcdserver: context deadline exceeded",
            "somebody else has it");
    error->is_retryable = !is_lost;
    return error->number;
}

/** Wait until a key is deleted after this revision. */
static int wait_deleted(const contender *self, zetcd_bytes key, int64_t revision, int64_t until, zetcd_error *error)
{
    static const int64_t no_puts[] = {ZETCD_WATCH_FILTER_NOPUT};
    zetcd_watch_create_request request = {
        .key = key, .start_revision = revision > 0 ? add(revision, 1) : 1, .filters = no_puts, .filters_count = 1};
    zetcd_watch *watch = zetcd_watch_begin(self->client, &request, NULL, NULL, error);
    if (watch == NULL)
        return error->number;
    bool is_deleted = false;
    int number = 0;
    while (number == 0 && !is_deleted) {
        zetcd_watch_response *response = NULL;
        int64_t left = until == FAR ? LOOK_INTERVAL : earliest(until - clock_ms(), LOOK_INTERVAL);
        number = zetcd_watch_next(watch, left > 0 ? left : 0, &response, error);
        is_deleted = response != NULL && response->events_count > 0;
        if (response == NULL && number == 0 && (clock_ms() >= until || zetcd_lease_is_lost(self->lease)))
            number = fail_taken(error, zetcd_lease_is_lost(self->lease));
        zetcd_free(response);
    }
    zetcd_watch_close(watch);
    return number;
}

/** Wait until every older key is gone: always for the youngest of them. */
static int wait_turn(const contender *self, int64_t revision, int64_t until, zetcd_error *error)
{
    zetcd_range_request older = oldest(self);
    older.sort_order = ZETCD_SORT_ORDER_DESCEND;
    older.max_create_revision = revision > 0 ? revision - 1 : 0;
    for (;;) {
        zetcd_range_response *found = NULL;
        if (zetcd_call_range(self->client, &older, &found, error) != 0)
            return error->number;
        bool is_first = found->kvs_count == 0;
        if (!is_first)
            wait_deleted(self, found->kvs[0].key, found->header.revision, until, error);
        zetcd_free(found);
        if (is_first || (error->number != 0 && error->number != ZETCD_ERROR_COMPACTED))
            return error->number;
    }
}

/** Make sure that the lease did not end, and take the key with it, while the contender waited. */
static int check_own(const contender *self, int64_t revision, zetcd_error *error)
{
    zetcd_range_response *found = NULL;
    if (zetcd_get(self->client, self->key, &found, error) != 0)
        return error->number;
    bool is_own = found->kvs_count > 0 && found->kvs[0].create_revision == revision;
    zetcd_free(found);
    return is_own ? 0 : fail_taken(error, true);
}

int zetcd_campaign(zetcd *client, const zetcd_lease *lease, zetcd_bytes name, zetcd_bytes value, int64_t timeout_ms,
    int64_t *fencing_token, zetcd_error *error)
{
    zetcd_error unseen = {0};
    error = error != NULL ? error : &unseen;
    int64_t until = timeout_ms < 0 ? FAR : add(clock_ms(), timeout_ms);
    int64_t revision = 0;
    bool is_first = false;
    contender self;
    if (zetcd_lease_is_lost(lease))
        return fail_taken(error, true);
    if (!contend(&self, client, lease, name, error))
        return error->number;
    if (enqueue(&self, value, &revision, &is_first, error) == 0 && !is_first) {
        if (timeout_ms == 0)
            fail_taken(error, false);
        else if (wait_turn(&self, revision, until, error) == 0)
            check_own(&self, revision, error);
    }
    /* Nobody must wait for a contender that does not want it any more. */
    zetcd_error ignored;
    if (error->number != 0)
        leave(&self, -1, &ignored);
    else if (fencing_token != NULL)
        *fencing_token = revision;
    free(self.room);
    return error->number;
}

int zetcd_lock(zetcd *client, const zetcd_lease *lease, zetcd_bytes name, int64_t timeout_ms, int64_t *fencing_token,
    zetcd_error *error)
{
    return zetcd_campaign(client, lease, name, (zetcd_bytes){"", 0}, timeout_ms, fencing_token, error);
}

int zetcd_resign(zetcd *client, const zetcd_lease *lease, zetcd_bytes name, int64_t fencing_token, zetcd_error *error)
{
    zetcd_error unseen = {0};
    error = error != NULL ? error : &unseen;
    contender self;
    if (!contend(&self, client, lease, name, error))
        return error->number;
    leave(&self, fencing_token, error);
    free(self.room);
    return error->number;
}

int zetcd_unlock(zetcd *client, const zetcd_lease *lease, zetcd_bytes name, int64_t fencing_token, zetcd_error *error)
{
    return zetcd_resign(client, lease, name, fencing_token, error);
}

int zetcd_proclaim(zetcd *client, const zetcd_lease *lease, zetcd_bytes name, int64_t fencing_token, zetcd_bytes value,
    zetcd_error *error)
{
    zetcd_error unseen = {0};
    error = error != NULL ? error : &unseen;
    contender self;
    if (!contend(&self, client, lease, name, error))
        return error->number;
    if (!write_value(&self, fencing_token, value, error) && error->number == 0)
        set_error(error, ZETCD_ERROR_ELECTION_NOT_LEADER, CODE_UNKNOWN, "election: not leader", "");
    free(self.room);
    return error->number;
}

int zetcd_leader(zetcd *client, zetcd_bytes name, zetcd_range_response **leader, zetcd_error *error)
{
    zetcd_error unseen = {0};
    error = error != NULL ? error : &unseen;
    *leader = NULL;
    contender self;
    if (!contend(&self, client, NULL, name, error))
        return error->number;
    zetcd_range_request request = oldest(&self);
    if (zetcd_call_range(client, &request, leader, error) == 0 && (*leader)->kvs_count == 0) {
        zetcd_free(*leader);
        *leader = NULL;
        set_error(error, ZETCD_ERROR_ELECTION_NO_LEADER, CODE_UNKNOWN, "election: no leader", "");
        error->is_retryable = true;
    }
    free(self.room);
    return error->number;
}
