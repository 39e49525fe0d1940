#include "route.h"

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

/** Divide the listed and own endpoints into preferred ones and spares. */
static void arrange(route *self, const size_t *listed, size_t listed_count)
{
    size_t count = 0;
    for (size_t i = 0; self->prefers_listed && i < listed_count; i++)
        self->order[count++] = listed[i];
    for (size_t i = 0; !self->prefers_listed && i < self->own_count; i++)
        if (!self->slots[i].was_listed || self->slots[i].is_listed || i == self->current)
            self->order[count++] = i;
    if (count == 0)
        for (; count < self->own_count; count++)
            self->order[count] = count;
    self->preferred_count = count;
    for (size_t i = 0; i < listed_count; i++)
        if (!contains(self->order, count, listed[i]))
            self->order[count++] = listed[i];
    for (size_t i = 0; i < self->own_count; i++)
        if (!contains(self->order, count, i))
            self->order[count++] = i;
    self->spares_count = count - self->preferred_count;
    self->position = self->preferred_count - 1;
    move_to(self, self->current);
    self->tried = self->spares_tried = 0;
}

/* --- creation ------------------------------------------------------------------------------------------- */

static int take_own(route *self, char *urls, zetcd_error *error)
{
    char *rest = nullptr;
    for (const char *url = strtok_r(urls, ", ", &rest); url != nullptr; url = strtok_r(nullptr, ", ", &rest)) {
        if (strncmp(url, "tcp://", 6) != 0 || strrchr(url + 6, ':') == nullptr)
            return fail_argument(error, "an endpoint must be tcp://host:port");
        if ((self->slots[self->own_count++].url = strdup(url)) == nullptr)
            return fail_memory(error);
    }
    return self->own_count > 0 ? 0 : fail_argument(error, "endpoints must not be empty");
}

int route_init(route *self, const char *urls, const zetcd_options *options, zetcd_error *error)
{
    *self = (route){.is_encrypted = options->server_keys_file != nullptr};
    size_t count = slots_count(self) + 1;
    for (const char *each = urls; *each != 0; each++)
        count += *each == ',' || *each == ' ';
    self->slots = calloc(count, sizeof(*self->slots));
    self->order = calloc(count, sizeof(*self->order));
    char *text = strdup(urls);
    bool has_room = self->slots != nullptr && self->order != nullptr && text != nullptr;
    int number = has_room ? take_own(self, text, error) : fail_memory(error);
    free(text);
    if (number != 0)
        return number;
    self->follows = options->follow == ZETCD_FOLLOW_DEFAULT ? self->own_count > 1 : options->follow == ZETCD_FOLLOW_ON;
    arrange(self, nullptr, 0);
    self->tried = 1;
    return 0;
}

bool route_copy(route *self, const route *other)
{
    endpoint *slots = self->slots;
    size_t *order = self->order;
    *self = *other;
    self->slots = slots;
    self->order = memcpy(order, other->order, slots_count(self) * sizeof(*order));
    for (size_t i = 0; i < slots_count(self); i++) {
        free(slots[i].url);
        slots[i] = other->slots[i];
        if (slots[i].url != nullptr && (slots[i].url = strdup(slots[i].url)) == nullptr)
            return false;
    }
    return true;
}

void route_free(route *self)
{
    for (size_t i = 0; self->slots != nullptr && i < slots_count(self); i++)
        free(self->slots[i].url);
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

bool route_is_at_own(const route *self)
{
    return self->current < self->own_count;
}

bool route_is_at_spare(const route *self)
{
    return self->order[self->position] != self->current;
}

static size_t round_length(const route *self)
{
    return self->preferred_count + (self->spares_count > 0);
}

/** A round has only one spare, because behind a tunnel the advertised URLs are black holes. */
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
    self->failures++;
    if (moves)
        advance(self);
    return self->failures / (int)round_length(self);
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

bool route_trusts(const route *self, size_t slot, uint64_t cluster_id)
{
    return slot < self->own_count || cluster_id == self->cluster_id;
}

int64_t route_welcomed(route *self, uint64_t cluster_id, int64_t now)
{
    route_forget_refusals(self);
    if (cluster_id != self->cluster_id) {
        self->cluster_id = cluster_id;
        self->source_due = 0;
        self->prefers_listed = false;
        for (size_t i = 0; i < slots_count(self); i++)
            self->slots[i].is_listed = self->slots[i].was_listed = false;
        arrange(self, nullptr, 0);
    }
    if (self->first_list_at == 0)
        self->first_list_at = now + FIRST_LIST_DELAY;
    if (!self->follows)
        return FAR;
    return self->source_due != 0 && self->source == self->current ? self->source_due : self->first_list_at;
}

/** Return the slot of a URL, and give it a free one if it has none. Return SIZE_MAX if allocation fails. */
static size_t place(route *self, const char *url)
{
    size_t vacant = SIZE_MAX;
    for (size_t i = 0; i < slots_count(self); i++) {
        if (self->slots[i].url == nullptr)
            vacant = i;
        else if (strcmp(self->slots[i].url, url) == 0)
            return i;
    }
    return vacant != SIZE_MAX && (self->slots[vacant].url = strdup(url)) != nullptr ? vacant : SIZE_MAX;
}

void route_learn(route *self, const zetcd_member_list_response *list, int64_t now)
{
    url_list found = advertised_urls(list, route_current(self)->url, self->is_encrypted);
    for (size_t i = 0; i < slots_count(self); i++) {
        endpoint *each = &self->slots[i];
        each->is_listed = each->url != nullptr && url_list_has(&found, each->url);
        each->was_listed |= each->is_listed;
        if (!each->is_listed && i >= self->own_count && i != self->current) {
            free(each->url);
            *each = (endpoint){};
        }
    }
    size_t listed[LISTED_MAX] = {}, count = 0;
    for (size_t i = 0; i < found.count; i++) {
        size_t slot = place(self, found.urls[i]);
        if (slot != SIZE_MAX)
            listed[count++] = slot;
    }
    self->source = self->current;
    self->source_due = now + LIST_INTERVAL;
    self->prefers_listed = !route_is_at_own(self) || (self->prefers_listed && route_current(self)->is_listed);
    arrange(self, listed, count);
}
