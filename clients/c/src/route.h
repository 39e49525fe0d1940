/*
 * Decides which member to connect to next, and follows the cluster to new addresses. See "Following the membership" in
 * docs/reference/protocol.md. Nothing here uses a socket or a clock.
 */
#ifndef ROUTE_H
#define ROUTE_H

#include "advertised.h"
#include "keys.h"
#include "messages.h"

enum {
    VOTERS_MAX = 128,
    LIST_INTERVAL = 60000,
    /* A program that ends this soon after its first WELCOME never asks for the members. */
    FIRST_LIST_DELAY = 1000
};

typedef struct endpoint {
    /** Empty if this slot is free. */
    char url[URL_BYTES];
    bool is_listed;
    /** True if this endpoint has left the list, and has not given one since. */
    bool is_retired;
    /** True if this endpoint has rejected the client with a non-retryable error. */
    bool is_refused;
    /** The earliest time to reconnect to this endpoint, as requested by the member. */
    int64_t not_before;
    key_trial trial;
} endpoint;

/** Endpoints are identified by their slots, which do not move, because a transport borrows their URLs and trials. */
typedef struct route {
    /** The own endpoints, followed by room for a list and for a current endpoint that is no longer listed. */
    endpoint *slots;
    size_t own_count;
    /** The slots of the preferred endpoints, of which there is at least one, followed by those of the spares. */
    size_t *order;
    size_t preferred_count;
    size_t spares_count;
    enum zetcd_follow follow;
    /** True once a list has shown that the client shares the members' view of the network. */
    bool shares_view;
    bool is_encrypted;
    bool prefers_learned;
    /** The id of the last session's cluster. */
    uint64_t cluster_id;
    /** The first members that have been voters, followed by zeros, and whether each is one in the last list. */
    uint64_t voter_ids[VOTERS_MAX];
    bool is_voter[VOTERS_MAX];
    /** 0 before the first WELCOME. */
    int64_t first_list_at;
    /** The slot that gave the last list, and when to ask it again. The time is 0 if there is no list. */
    size_t source;
    int64_t source_due;
    /** The slot that the client is connected to, or tries next. */
    size_t current;
    /** The index in `order` of the preferred endpoint that was tried last. */
    size_t position;
    /** The number of preferred endpoints that this round has tried. */
    size_t tried;
    size_t spares_tried;
    /** The number of connections that have failed or closed since the last successful response. */
    int failures;
} route;

/** Take the own endpoints from a comma-separated list. The route must be freed even if this fails. */
int route_init(route *self, const char *urls, const zetcd_options *options, zetcd_error *error);
/** Replace a route with a copy of one that has the same own endpoints. */
void route_copy(route *self, const route *other);
void route_free(route *self);

endpoint *route_current(const route *self);
bool route_has_others(const route *self);
bool route_is_at_spare(const route *self);

/** Select the next member to connect to. Return 0 if it can be contacted now, or otherwise the time to wait. */
int64_t route_pick(route *self, int64_t now);
/** Make the next connection go to the given slot, and start the backoff over. */
void route_choose(route *self, size_t slot);
/** Record that the current member has served the client, so that a new round begins if it fails. */
void route_works(route *self);
/** Record the end of a connection, and return the number of whole rounds that have failed. */
int route_failed(route *self, bool moves);
/** Return whether all calls must fail, given that the current attempt has failed. */
bool route_is_refused(const route *self);
void route_forget_refusals(route *self);
/**
 * Find the next endpoint that a search asks, and return false if there is none. `step` counts the endpoints that have
 * been passed, and starts at 0.
 */
bool route_next_other(const route *self, size_t *step, size_t *slot);

/** Return whether an endpoint needs no check, because it is the client's own and is not retired. */
bool route_trusts(const route *self, size_t slot);
/** Return why an endpoint that has sent this WELCOME must get no token, password or request, or NULL if it may. */
const char *route_objection(const route *self, size_t slot, const zetcd_welcome *welcome);
/** Record that a session has opened, and return when it should first ask for the members. */
int64_t route_welcomed(route *self, uint64_t cluster_id, int64_t now);
/** Take the member list that the current member has given. No search may be running. */
void route_learn(route *self, const zetcd_member_list_response *list, int64_t now);

#endif
