#include "route.h"

#include <stdio.h>
#include <stdlib.h>

#include "client.h"

static size_t slots_count(const route *self)
{
    return self->own_count + LISTED_MAX + 1;
}

/** Make the current endpoint the given one, and continue the turn from there if it is preferred. */
static void move_to(route *self, size_t slot)
{
    self->current = slot;
    for (size_t i = 0; i < self->preferred_count; i++)
        if (self->order[i] == slot)
            self->position = i;
}

static bool contains(const size_t *slots, size_t count, size_t slot)
{
    for (size_t i = 0; i < count; i++)
        if (slots[i] == slot)
            return true;
    return false;
}

/** Divide the learned and own endpoints into preferred ones and spares. */
static void arrange(route *self, const size_t *learned, size_t learned_count)
{
    self->prefers_learned =
        self->current >= self->own_count || (self->prefers_learned && contains(learned, learned_count, self->current));
    size_t count = 0;
    for (size_t i = 0; self->prefers_learned && i < learned_count; i++)
        self->order[count++] = learned[i];
    for (size_t i = 0; !self->prefers_learned && i < self->own_count; i++)
        if (route_trusts(self, i))
            self->order[count++] = i;
    if (count == 0)
        self->order[count++] = self->current;
    self->preferred_count = count;
    for (size_t i = 0; i < learned_count + self->own_count; i++) {
        size_t slot = i < learned_count ? learned[i] : i - learned_count;
        if (!contains(self->order, count, slot))
            self->order[count++] = slot;
    }
    self->spares_count = count - self->preferred_count;
    self->position = self->preferred_count - 1;
    move_to(self, self->current);
    self->tried = self->spares_tried = 0;
}

/* --- creation ------------------------------------------------------------------------------------------- */

static int take_own(route *self, const char *urls, zetcd_error *error)
{
    for (urls += strspn(urls, ", "); *urls != 0; urls += strspn(urls, ", ")) {
        char *url = self->slots[self->own_count++].url;
        int size = snprintf(url, URL_BYTES, "%.*s", (int)strcspn(urls, ", "), urls);
        if (size >= URL_BYTES || strncmp(url, "tcp://", 6) != 0 || strrchr(url + 6, ':') == nullptr)
            return fail_argument(error, "an endpoint must be tcp://host:port, and shorter than 320 bytes");
        urls += size;
    }
    if (self->own_count == 0)
        return fail_argument(error, "endpoints must not be empty");
    arrange(self, (size_t[1]){}, 0);
    self->tried = 1;
    return 0;
}

int route_init(route *self, const char *urls, const zetcd_options *options, zetcd_error *error)
{
    *self = (route){.follow = options->follow, .is_encrypted = options->server_keys_file != nullptr};
    size_t count = slots_count(self) + 1;
    for (const char *each = urls; *each != 0; each++)
        count += *each == ',' || *each == ' ';
    self->slots = calloc(count, sizeof(*self->slots));
    self->order = calloc(count, sizeof(*self->order));
    return self->slots != nullptr && self->order != nullptr ? take_own(self, urls, error) : fail_memory(error);
}

void route_copy(route *self, const route *other)
{
    endpoint *slots = self->slots;
    size_t *order = self->order;
    *self = *other;
    self->slots = memcpy(slots, other->slots, slots_count(self) * sizeof(*slots));
    self->order = memcpy(order, other->order, slots_count(self) * sizeof(*order));
}

void route_free(route *self)
{
    free(self->slots);
    free(self->order);
}

/* --- choosing ------------------------------------------------------------------------------------------- */

endpoint *route_current(const route *self)
{
    return &self->slots[self->current];
}

bool route_has_others(const route *self)
{
    return self->preferred_count + self->spares_count > 1;
}

bool route_is_at_spare(const route *self)
{
    return self->order[self->position] != self->current;
}

static size_t round_length(const route *self)
{
    return self->preferred_count + (self->spares_count > 0);
}

/** A round has only one spare, because waiting for many dead addresses could outlast a lease. */
static void advance(route *self)
{
    if (self->tried >= self->preferred_count && self->spares_count > 0) {
        self->current = self->order[self->preferred_count + self->spares_tried++ % self->spares_count];
        self->tried = 0;
    } else {
        self->position = (self->position + 1) % self->preferred_count;
        self->current = self->order[self->position];
        self->tried++;
    }
}

int64_t route_pick(route *self, int64_t now)
{
    size_t best = self->current;
    for (size_t left = round_length(self); left > 0; left--) {
        if (route_current(self)->not_before <= now)
            return 0;
        if (route_current(self)->not_before < self->slots[best].not_before)
            best = self->current;
        advance(self);
    }
    move_to(self, best);
    return self->slots[best].not_before - now;
}

void route_choose(route *self, size_t slot)
{
    move_to(self, slot);
    self->slots[slot].not_before = 0;
    route_works(self);
}

void route_works(route *self)
{
    self->failures = 0;
    self->tried = 0;
}

int route_failed(route *self, bool moves)
{
    if (moves)
        advance(self);
    return ++self->failures / (int)round_length(self);
}

bool route_is_refused(const route *self)
{
    for (size_t i = 0; i < self->preferred_count; i++)
        if (!self->slots[self->order[i]].is_refused)
            return false;
    return self->spares_count == 0 || route_is_at_spare(self);
}

void route_forget_refusals(route *self)
{
    for (size_t i = 0; i < slots_count(self); i++)
        self->slots[i].is_refused = false;
}

bool route_next_other(const route *self, size_t *step, size_t *slot)
{
    while (*step < self->preferred_count + self->spares_count) {
        size_t i = (*step)++;
        *slot = self->order[i < self->preferred_count ? (self->position + 1 + i) % self->preferred_count : i];
        if (*slot != self->current)
            return true;
    }
    return false;
}

/* --- checking and learning ------------------------------------------------------------------------------ */

bool route_trusts(const route *self, size_t slot)
{
    return slot < self->own_count && !self->slots[slot].is_retired;
}

const char *route_objection(const route *self, size_t slot, const zetcd_welcome *welcome)
{
    if (self->is_encrypted || route_trusts(self, slot))
        return nullptr;
    if (welcome->cluster_id != self->cluster_id)
        return "it belongs to another cluster";
    for (size_t i = 0; i < VOTERS_MAX && self->voter_ids[i] != 0; i++)
        if (self->voter_ids[i] == welcome->member_id && !self->is_voter[i])
            return "this member was removed from the cluster";
    return nullptr;
}

int64_t route_welcomed(route *self, uint64_t cluster_id, int64_t now)
{
    route_forget_refusals(self);
    for (size_t i = 0; i < self->own_count && cluster_id != self->cluster_id; i++)
        self->slots[i].is_listed = false; /* A stranger must not retire them. */
    self->source_due = cluster_id == self->cluster_id ? self->source_due : 0;
    self->cluster_id = cluster_id;
    self->first_list_at = self->first_list_at != 0 ? self->first_list_at : now + FIRST_LIST_DELAY;
    if (self->follow == ZETCD_FOLLOW_OFF || (self->follow == ZETCD_FOLLOW_DEFAULT && self->own_count == 1))
        return FAR;
    return self->source_due != 0 && self->source == self->current ? self->source_due : self->first_list_at;
}

/** Return the slot of a listed URL, and give it a free one if it has none. There is room for a whole list. */
static size_t place(route *self, const char *url)
{
    size_t vacant = 0;
    for (size_t i = 0; i < slots_count(self); i++) {
        if (strcmp(self->slots[i].url, url) == 0)
            return i;
        vacant = self->slots[i].url[0] == 0 ? i : vacant;
    }
    snprintf(self->slots[vacant].url, URL_BYTES, "%s", url);
    return vacant;
}

static void record_voter(route *self, uint64_t id)
{
    size_t at = 0;
    while (at < VOTERS_MAX - 1 && self->voter_ids[at] != 0 && self->voter_ids[at] != id)
        at++;
    self->voter_ids[at] = id;
    self->is_voter[at] = true;
}

void route_learn(route *self, const zetcd_member_list_response *list, int64_t now)
{
    url_list found = advertised_urls(list);
    for (size_t i = 0; i < slots_count(self); i++) {
        endpoint *each = &self->slots[i];
        bool is_listed = url_list_has(&found, each->url);
        each->is_retired = (each->is_retired || each->is_listed) && !is_listed && i != self->current;
        each->is_listed = is_listed;
        self->shares_view |= is_listed && i < self->own_count && reach_of(each->url) == OTHER_MACHINE;
        if (!is_listed && i >= self->own_count && i != self->current)
            *each = (endpoint){};
    }
    size_t learned[LISTED_MAX] = {}, count = 0;
    for (size_t i = 0; i < found.count; i++)
        if (self->follow == ZETCD_FOLLOW_ON || (self->shares_view && reach_of(found.urls[i]) == OTHER_MACHINE))
            learned[count++] = place(self, found.urls[i]);
    memset(self->is_voter, 0, sizeof(self->is_voter));
    for (size_t i = 0; i < list->members_count; i++)
        if (!list->members[i].is_learner)
            record_voter(self, list->members[i].id);
    self->source = self->current;
    self->source_due = now + LIST_INTERVAL;
    arrange(self, learned, count);
}
