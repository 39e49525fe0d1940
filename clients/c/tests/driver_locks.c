/* The driver's blocking commands. Each command runs in its own thread. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "driver.h"
#include "turns.h"

enum { TEXT_BYTES = 256, TTL = 3600 };

struct acquired {
    acquired *next;
    char handle[TEXT_BYTES];
    /** NULL once the lease has been closed. */
    zetcd_lease *lease;
    int64_t token;
};

typedef struct order {
    driver *driver;
    long id;
    char key[TEXT_BYTES];
    char handle[TEXT_BYTES];
    int64_t ttl;
    int64_t timeout_ms;
} order;

static acquired *find(const order *self)
{
    acquired *each = self->driver->locks;
    while (each != nullptr && strcmp(each->handle, self->handle) != 0)
        each = each->next;
    return each;
}

static void finish(order *self, const zetcd_error *error)
{
    if (error->number != 0)
        answer_error(self->id, error);
    else
        printf("{\"id\": %ld, \"ok\": {}}\n", self->id);
    free(self);
}

static void end_lease(driver *self, zetcd_error *error)
{
    zetcd_lease *lease = self->lease;
    self->lease = nullptr;
    zetcd_lease_end(self->client, lease, error);
    for (acquired *each = self->locks; each != nullptr; each = each->next)
        each->lease = each->lease == lease ? nullptr : each->lease;
}

static void run_end_lease(void *context)
{
    order *self = context;
    zetcd_error error = {};
    end_lease(self->driver, &error);
    finish(self, &error);
}

static void remember(const order *self, zetcd_lease *lease, int64_t token)
{
    acquired *own = find(self);
    if (own == nullptr) {
        if ((own = calloc(1, sizeof(*own))) == nullptr)
            abort();
        memcpy(own->handle, self->handle, sizeof(own->handle));
        own->next = self->driver->locks;
        self->driver->locks = own;
    }
    own->lease = lease;
    own->token = token;
}

static void run_lock(void *context)
{
    order *self = context;
    driver *stage = self->driver;
    zetcd_error error = {};
    int64_t token = 0;
    char key[TEXT_BYTES + ZETCD_LOCK_KEY_EXTRA];
    if (stage->lease != nullptr && zetcd_lease_is_lost(stage->lease))
        end_lease(stage, nullptr);
    if (stage->lease == nullptr && (stage->lease = zetcd_lease_keep(stage->client, self->ttl, &error)) == nullptr) {
        finish(self, &error);
        return;
    }
    zetcd_lease *lease = stage->lease;
    zetcd_lock_key(lease, zetcd_text(self->key), key);
    if (zetcd_lock(stage->client, lease, zetcd_text(self->key), self->timeout_ms, &token, &error) == 0) {
        remember(self, lease, token);
    } else if (self->timeout_ms != 0 || error.number != ZETCD_ERROR_DEADLINE_EXCEEDED || error.may_have_happened) {
        finish(self, &error);
        return;
    }
    char *quoted = json_quoted(key, strlen(key));
    printf("{\"id\": %ld, \"ok\": {\"token\": \"%" PRId64 "\", \"key\": %s}}\n", self->id, token, quoted);
    free(quoted);
    free(self);
}

static void run_unlock(void *context)
{
    order *self = context;
    zetcd_error error = {};
    const acquired *own = find(self);
    if (own != nullptr && own->lease != nullptr)
        zetcd_unlock(self->driver->client, own->lease, zetcd_text(self->key), own->token, &error);
    finish(self, &error);
}

static void answer_is_held(order *self)
{
    const acquired *own = find(self);
    bool is_held =
        own != nullptr && own->lease != nullptr && zetcd_lock_is_held(own->lease, zetcd_text(self->key), own->token);
    printf("{\"id\": %ld, \"ok\": {\"held\": %s}}\n", self->id, is_held ? "true" : "false");
    free(self);
}

static int64_t number_or(const json *command, const char *name, int64_t otherwise)
{
    return json_get(command, name) != nullptr ? atoll(json_text(command, name)) : otherwise;
}

void locks_command(driver *self, const json *command)
{
    const char *does = json_text(command, "do");
    order *made = calloc(1, sizeof(*made));
    if (made == nullptr)
        abort();
    made->driver = self;
    made->id = atol(json_text(command, "id"));
    made->ttl = number_or(command, "ttl", TTL);
    made->timeout_ms = strcmp(does, "try_lock") == 0 ? 0 : number_or(command, "wait_ms", -1);
    snprintf(made->key, TEXT_BYTES, "%s", json_text(command, "key"));
    snprintf(made->handle, TEXT_BYTES, "%s", json_text(command, json_get(command, "handle") ? "handle" : "key"));
    if (strcmp(does, "is_held") == 0)
        answer_is_held(made);
    else if (strcmp(does, "unlock") == 0)
        turns_spawn(run_unlock, made);
    else if (strcmp(does, "end_lease") == 0)
        turns_spawn(run_end_lease, made);
    else if (strcmp(does, "lock") == 0 || strcmp(does, "try_lock") == 0)
        turns_spawn(run_lock, made);
    else
        abort();
}

void locks_shut(driver *self)
{
    turns_abandon();
    if (self->lease != nullptr) {
        /* Use a minimal timeout, because the test server stops responding once the dialogue has finished. */
        zetcd_set_timeout(self->client, 1);
        end_lease(self, nullptr);
    }
    while (self->locks != nullptr) {
        acquired *each = self->locks;
        self->locks = each->next;
        free(each);
    }
}
