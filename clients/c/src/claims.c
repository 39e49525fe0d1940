/*
 * Ensures that only one lock attempt at a time uses a lock key, and deletes the key afterward. See
 * docs/reference/protocol.md, "Locks and elections".
 *
 * A request that got no response may still be executed later. Deletions are therefore always conditional on the
 * key's create revision, and the next lock attempt starts only after the deletion has been acknowledged.
 *
 * Keys are deleted by a cleaner, which runs whenever zetcd_step is called on the application's client. If those
 * calls stop, the lease thread attaches a cleaner to its own client. If two responses arrive for the same version of
 * a claim, the second is ignored.
 */
#include <stdlib.h>

#include "lease.h"

enum {
    RETRY_PAUSE = 500,
    /* Interval between checks for a key that a delayed request may still create. */
    CHECK_INTERVAL = 2000,
    /* The lease thread takes over cleanup if zetcd_step has not run on the application's client for this long. */
    TAKE_OVER_TIME = 2000
};
constexpr uint64_t SEVERAL_CLIENTS = UINT64_MAX;

struct claim {
    claim *next;
    /** In the CHECKED state, the key is available to new lock attempts, but cleanup is repeated periodically. */
    enum { ATTEMPT, HELD, CLEANING, CHECKED } state;
    /** The key's create revision, or 0 if unknown. */
    int64_t revision;
    /** Updated whenever state or revision changes. Versions are unique within the lease. */
    uint64_t version;
    /** The claim's version at the start of the most recent cleanup. */
    uint64_t clean_up;
    int64_t due_at;
    /** The id of the client whose delayed request may still create the key, or 0 if there is no such request. */
    uint64_t late_client;
    size_t size;
    char key[];
};

struct cleaner {
    cleaner *next;
    zetcd *client;
    zetcd_lease *lease;
    /** Version of the claim that the pending call belongs to, or 0 if no call is pending. */
    uint64_t version;
};

/* --- claims; static functions require the mutex to be held ------------------------------------------------ */

static claim *find(const zetcd_lease *lease, zetcd_bytes key)
{
    claim *each = lease->claims;
    while (each != nullptr && (each->size != key.size || memcmp(each->key, key.data, key.size) != 0))
        each = each->next;
    return each;
}

static void change(zetcd_lease *lease, claim *self, int state, int64_t revision)
{
    self->state = state;
    self->revision = revision;
    self->version = ++lease->last_version;
    self->due_at = state == CHECKED ? clock_ms() + CHECK_INTERVAL : 0;
}

/** Make the key available to the next lock attempt. */
static void vacate(zetcd_lease *lease, claim *self)
{
    if (self->late_client != 0) {
        change(lease, self, CHECKED, 0);
        pthread_cond_signal(&lease->news);
        return;
    }
    claim **place = &lease->claims;
    while (*place != self)
        place = &(*place)->next;
    *place = self->next;
    free(self);
}

static void note_late_request(const zetcd *client, claim *self, key_state state)
{
    bool is_only_one = self->late_client == 0 || self->late_client == client->number;
    if (state.may_come_late)
        self->late_client = is_only_one ? client->number : SEVERAL_CLIENTS;
}

static uint64_t begin_clean_up(zetcd_lease *lease, claim *self, int64_t revision)
{
    change(lease, self, CLEANING, revision);
    self->clean_up = self->version;
    return self->clean_up;
}

claim_result claim_take(zetcd *client, zetcd_lease *lease, zetcd_bytes key)
{
    lease_enter(lease);
    claim *self = find(lease, key);
    if (self == nullptr && (self = calloc(1, sizeof(*self) + key.size)) != nullptr) {
        *self = (claim){.next = lease->claims, .state = CHECKED, .size = key.size};
        memcpy(self->key, key.data, key.size);
        lease->claims = self;
    }
    claim_result result = self == nullptr           ? CLAIM_NO_MEMORY
                          : self->state == CHECKED  ? CLAIM_TAKEN
                          : self->state == CLEANING ? CLAIM_IS_CLEANED
                                                    : CLAIM_IS_USED;
    if (result == CLAIM_TAKEN)
        change(lease, self, ATTEMPT, 0);
    lease_leave(lease);
    if (result == CLAIM_IS_CLEANED)
        cleaner_attach(client, lease);
    return result;
}

void claim_hold(const zetcd *client, zetcd_lease *lease, zetcd_bytes key, key_state state)
{
    claim *self = find(lease_enter(lease), key);
    note_late_request(client, self, state);
    change(lease, self, HELD, state.revision);
    lease_leave(lease);
}

bool claim_is_held(const zetcd_lease *lease, zetcd_bytes key, int64_t revision)
{
    zetcd_lease *entered = lease_enter(lease);
    const claim *self = find(lease, key);
    bool is_held = self != nullptr && self->state == HELD && self->revision == revision && !lease_is_over(lease);
    lease_leave(entered);
    return is_held;
}

uint64_t claim_give_up(zetcd *client, zetcd_lease *lease, zetcd_bytes key, key_state state)
{
    uint64_t clean_up = 0;
    claim *self = find(lease_enter(lease), key);
    note_late_request(client, self, state);
    if (state.revision != 0 || state.may_come_late)
        clean_up = begin_clean_up(lease, self, state.revision);
    else
        vacate(lease, self);
    lease_leave(lease);
    cleaner_attach(client, lease);
    return clean_up;
}

uint64_t claim_release(zetcd *client, zetcd_lease *lease, zetcd_bytes key, int64_t revision)
{
    uint64_t clean_up = 0;
    claim *self = find(lease_enter(lease), key);
    bool is_meant = self != nullptr && (revision < 0 || self->revision == revision);
    if (is_meant && self->state == HELD)
        clean_up = begin_clean_up(lease, self, self->revision);
    else if (is_meant && self->state == CLEANING)
        clean_up = self->clean_up;
    lease_leave(lease);
    cleaner_attach(client, lease);
    return clean_up;
}

bool claim_is_cleaned(const zetcd_lease *lease, zetcd_bytes key, uint64_t clean_up)
{
    zetcd_lease *entered = lease_enter(lease);
    const claim *self = find(lease, key);
    bool is_cleaned = lease->is_gone || self == nullptr || self->state != CLEANING || self->clean_up != clean_up;
    lease_leave(entered);
    return is_cleaned;
}

/** Return the claim whose cleanup request is due first, or NULL if no claim needs cleanup. */
static claim *first_due(const zetcd_lease *lease)
{
    claim *first = nullptr;
    for (claim *each = lease_is_over(lease) ? nullptr : lease->claims; each != nullptr; each = each->next)
        if ((each->state == CLEANING || each->state == CHECKED) && (first == nullptr || each->due_at < first->due_at))
            first = each;
    return first;
}

int64_t claims_take_over_at(const zetcd_lease *lease)
{
    const claim *first = first_due(lease);
    int64_t idle_at = lease->tended_at + TAKE_OVER_TIME;
    return first == nullptr ? FAR : first->due_at > idle_at ? first->due_at : idle_at;
}

void claims_free(zetcd_lease *lease)
{
    while (lease->claims != nullptr) {
        claim *each = lease->claims;
        lease->claims = each->next;
        free(each);
    }
}

/* --- cleaners --------------------------------------------------------------------------------------------- */

void cleaner_attach(zetcd *client, zetcd_lease *lease)
{
    lease_enter(lease);
    if (client != lease->client) {
        lease->tended_at = clock_ms();
        pthread_cond_signal(&lease->news);
    }
    lease_leave(lease);
    cleaner *self = client->cleaners;
    while (self != nullptr && self->lease != lease)
        self = self->next;
    /* If allocation fails, the lease thread performs the cleanup instead. */
    if (self == nullptr && (self = calloc(1, sizeof(*self))) != nullptr) {
        *self = (cleaner){.next = client->cleaners, .client = client, .lease = lease_retain(lease)};
        client->cleaners = self;
    }
    client_hurry(client);
}

/** Handle the response to a get or delete request. The caller must hold the mutex. */
static void advance(const cleaner *self, claim *own, const void *response)
{
    const zetcd_range_response *found = own->revision == 0 ? response : nullptr;
    if (response == nullptr) {
        own->due_at = clock_ms() + RETRY_PAUSE;
    } else if (found != nullptr && found->kvs_count > 0) {
        change(self->lease, own, CLEANING, found->kvs[0].create_revision);
    } else {
        /* This request was held until the client's pending fence completed, so has_unfenced_write is up to date. */
        if (own->late_client == self->client->number && !self->client->fence.has_unfenced_write)
            own->late_client = 0;
        vacate(self->lease, own);
    }
}

static void answered(void *context, const zetcd_error *error, void *response)
{
    cleaner *self = context;
    claim *own = lease_enter(self->lease)->claims;
    while (own != nullptr && own->version != self->version)
        own = own->next;
    if (own != nullptr)
        advance(self, own, response);
    lease_leave(self->lease);
    self->version = 0;
    zetcd_free(response);
    if (error->number != 0)
        log_event(self->client, ZETCD_LOG_WARNING, "lock clean-up failed: lease=%llx error=%s",
            (unsigned long long)self->lease->id, error->text);
}

/**
 * Send a request to look up the key's create revision or, if the revision is known, to delete the key. The caller must
 * hold the mutex.
 */
static void ask(cleaner *self, claim *own)
{
    if (own->state == CHECKED)
        begin_clean_up(self->lease, own, 0);
    zetcd_bytes key = {own->key, own->size};
    zetcd_range_request get = {.key = key};
    zetcd_compare is_own = zetcd_lock_is_owner(key, own->revision);
    zetcd_delete_range_request deletion = {.key = key};
    zetcd_any operation = {ZETCD_DELETE_RANGE_REQUEST, &deletion};
    zetcd_txn_request txn = {&is_own, 1, &operation, 1, nullptr, 0};
    zetcd_any request =
        own->revision == 0 ? (zetcd_any){ZETCD_RANGE_REQUEST, &get} : (zetcd_any){ZETCD_TXN_REQUEST, &txn};
    if (call_begin(self->client, request.tag, request.message, 0, answered, self, nullptr) != 0)
        self->version = own->version;
    else
        own->due_at = clock_ms() + RETRY_PAUSE;
}

/** Start a cleanup request if one is due. Return the time of the next run, or FAR if the cleaner is finished. */
static int64_t tend(cleaner *self)
{
    zetcd_lease *lease = lease_enter(self->lease);
    int64_t now = self->client->now;
    bool is_users = self->client != lease->client;
    if (is_users)
        lease->tended_at = now;
    claim *own = first_due(lease);
    int64_t due_at = own == nullptr ? FAR : is_users ? own->due_at : claims_take_over_at(lease);
    if (self->version == 0 && own != nullptr && due_at <= now)
        ask(self, own);
    lease_leave(lease);
    /*
     * Schedule the next run soon, so that the lease thread can tell that the application is still calling zetcd_step.
     */
    if (self->version != 0 || due_at <= now)
        return now + RETRY_PAUSE;
    return own == nullptr ? FAR : earliest(due_at, now + RETRY_PAUSE);
}

static void detach(cleaner **place)
{
    cleaner *self = *place;
    *place = self->next;
    lease_release(self->lease);
    free(self);
}

int64_t cleaners_tend(zetcd *client)
{
    int64_t first_at = FAR;
    for (cleaner **place = &client->cleaners; *place != nullptr;) {
        int64_t at = tend(*place);
        first_at = earliest(first_at, at);
        if (at == FAR)
            detach(place);
        else
            place = &(*place)->next;
    }
    return first_at;
}

void cleaners_free(zetcd *client)
{
    while (client->cleaners != nullptr)
        detach(&client->cleaners);
}
