/*
 * The conformance test driver described in protocol/conformance/README.md. It runs an event loop that polls stdin
 * and the client's file descriptor. Blocking commands are implemented in driver_locks.c.
 */
#include "driver.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "turns.h"

void answer_error(long id, const zetcd_error *error)
{
    char *text = json_quoted(error->text, strlen(error->text));
    printf("{\"id\": %ld, \"error\": {\"outcome\": \"%s\", \"text\": %s}}\n", id,
        error->may_have_happened ? "unknown" : "none", text);
    free(text);
}

static void put_done(void *context, const zetcd_error *error, void *response)
{
    const zetcd_put_response *answer = response;
    if (answer != nullptr)
        printf("{\"id\": %ld, \"ok\": {\"revision\": \"%" PRId64 "\"}}\n", (long)(intptr_t)context,
            answer->header.revision);
    else
        answer_error((long)(intptr_t)context, error);
    zetcd_free(response);
}

static void get_done(void *context, const zetcd_error *error, void *response)
{
    const zetcd_range_response *found = response;
    if (found == nullptr) {
        answer_error((long)(intptr_t)context, error);
        return;
    }
    printf("{\"id\": %ld, \"ok\": {\"revision\": \"%" PRId64 "\", \"kvs\": [", (long)(intptr_t)context,
        found->header.revision);
    for (size_t i = 0; i < found->kvs_count; i++) {
        char *key = json_quoted(found->kvs[i].key.data, found->kvs[i].key.size);
        char *value = json_quoted(found->kvs[i].value.data, found->kvs[i].value.size);
        printf("%s{\"key\": %s, \"value\": %s}", i > 0 ? ", " : "", key, value);
        free(key);
        free(value);
    }
    printf("]}}\n");
    zetcd_free(response);
}

static void add_event(driver *self, const zetcd_event *event)
{
    char *key = json_quoted(event->kv.key.data, event->kv.key.size);
    size_t size = self->events != nullptr ? strlen(self->events) : 0;
    size_t room = strlen(key) + 100;
    self->events = realloc(self->events, size + room);
    if (self->events == nullptr)
        abort();
    snprintf(self->events + size, room, "%s{\"type\": \"%s\", \"key\": %s, \"revision\": \"%" PRId64 "\"}",
        self->events_count > 0 ? ", " : "", event->type == ZETCD_EVENT_TYPE_DELETE ? "DELETE" : "PUT", key,
        event->kv.mod_revision);
    self->events_count++;
    free(key);
}

/** Respond to any pending watch commands that can now be completed. */
static void look_at_watch(driver *self)
{
    if (self->watch == nullptr)
        return;
    zetcd_watch_response *response = nullptr;
    zetcd_error error = {};
    while (self->reading >= 0 && self->events_count < self->wanted) {
        if (self->response != nullptr && self->position < self->response->events_count) {
            add_event(self, &self->response->events[self->position++]);
            continue;
        }
        zetcd_free(self->response);
        self->position = 0;
        if (zetcd_watch_next(self->watch, 0, &self->response, &error) != 0 || self->response == nullptr)
            break;
    }
    if (self->opening >= 0 && zetcd_watch_revision(self->watch) > 0) {
        printf("{\"id\": %ld, \"ok\": {}}\n", self->opening);
        self->opening = -1;
    } else if (self->opening >= 0 && zetcd_watch_next(self->watch, 0, &response, &error) != 0) {
        answer_error(self->opening, &error);
        self->opening = -1;
    }
    if (self->reading >= 0 && (self->events_count >= self->wanted || error.number != 0)) {
        if (error.number != 0)
            answer_error(self->reading, &error);
        else
            printf("{\"id\": %ld, \"ok\": {\"events\": [%s]}}\n", self->reading, self->events);
        free(self->events);
        self->events = nullptr;
        self->events_count = 0;
        self->reading = -1;
    }
}

static void shut(driver *self)
{
    locks_shut(self);
    zetcd_free(self->response);
    zetcd_close(self->client);
    free(self->events);
    *self = (driver){.opening = -1, .reading = -1};
}

static void open_client(driver *self, long id, const json *command)
{
    char urls[4096] = "";
    for (const json *each = json_get(command, "endpoints")->first; each != nullptr; each = each->next) {
        size_t size = strlen(urls);
        snprintf(urls + size, sizeof(urls) - size, "%s%s", size > 0 ? "," : "", each->text);
    }
    shut(self);
    zetcd_error error;
    zetcd_options options = {.timeout_ms = atol(json_text(command, "timeout_ms"))};
    if (json_get(command, "user") != nullptr) {
        options.user = json_text(command, "user");
        options.password = json_text(command, "password");
    }
    if (json_get(command, "server_keys_file") != nullptr)
        options.server_keys_file = json_text(command, "server_keys_file");
    if (json_get(command, "key_file") != nullptr)
        options.key_file = json_text(command, "key_file");
    if (json_get(command, "follow") != nullptr)
        options.follow = strcmp(json_text(command, "follow"), "true") == 0 ? ZETCD_FOLLOW_ON : ZETCD_FOLLOW_OFF;
    self->client = zetcd_open(urls, &options, &error);
    if (self->client != nullptr)
        printf("{\"id\": %ld, \"ok\": {}}\n", id);
    else
        answer_error(id, &error);
}

static void command_of(driver *self, const json *command)
{
    const char *does = json_text(command, "do");
    long id = atol(json_text(command, "id"));
    void *context = (void *)(intptr_t)id;
    zetcd_bytes key = zetcd_text(json_text(command, "key"));
    zetcd_error error = {};
    if (strcmp(does, "open") == 0) {
        open_client(self, id, command);
    } else if (strcmp(does, "close") == 0) {
        shut(self);
        printf("{\"id\": %ld, \"ok\": {}}\n", id);
    } else if (strcmp(does, "put") == 0) {
        zetcd_put_request put = {.key = key, .value = zetcd_text(json_text(command, "value"))};
        zetcd_submit(self->client, ZETCD_PUT_REQUEST, &put, 0, put_done, context, &error);
    } else if (strcmp(does, "authenticate") == 0) {
        zetcd_authenticate_request login = {
            zetcd_text(json_text(command, "user")), zetcd_text(json_text(command, "password"))};
        if (zetcd_call_authenticate(self->client, &login, nullptr, &error) == 0)
            printf("{\"id\": %ld, \"ok\": {}}\n", id);
    } else if (strcmp(does, "get") == 0) {
        zetcd_submit(
            self->client, ZETCD_RANGE_REQUEST, &(zetcd_range_request){.key = key}, 0, get_done, context, &error);
    } else if (strcmp(does, "watch") == 0) {
        int64_t start = atoll(json_text(command, "start_revision"));
        self->opening = id;
        zetcd_watch_create_request request = {
            .key = key, .start_revision = start, .need_leader = strcmp(json_text(command, "need_leader"), "true") == 0};
        self->watch = zetcd_watch_begin(self->client, &request, nullptr, nullptr, &error);
    } else if (strcmp(does, "has_fence") == 0) {
        printf("{\"id\": %ld, \"ok\": {\"fence\": %s}}\n", id, zetcd_has_fence(self->client) ? "true" : "false");
    } else if (strcmp(does, "events") == 0) {
        self->reading = id;
        self->wanted = (size_t)atol(json_text(command, "count"));
    } else {
        locks_command(self, command);
    }
    if (error.number != 0)
        answer_error(id, &error);
}

/** Execute the command on each complete input line. Return the number of bytes left in the buffer. */
static size_t read_lines(driver *self, char *input, size_t size)
{
    char *begin = input, *end;
    while ((end = memchr(begin, '\n', size - (size_t)(begin - input))) != nullptr) {
        *end = 0;
        json *command = json_read(begin);
        if (command != nullptr && (self->client != nullptr || strcmp(json_text(command, "do"), "open") == 0 ||
                                      strcmp(json_text(command, "do"), "close") == 0))
            command_of(self, command);
        json_free(command);
        begin = end + 1;
    }
    size -= (size_t)(begin - input);
    memmove(input, begin, size);
    return size;
}

int main(void)
{
    setvbuf(stdout, nullptr, _IOLBF, 0);
    static char input[1 << 20];
    size_t size = 0;
    driver self = {.opening = -1, .reading = -1};
    turns_begin();
    for (;;) {
        struct pollfd waiting[] = {{.fd = STDIN_FILENO, .events = POLLIN},
            {.fd = self.client != nullptr ? zetcd_fd(self.client) : -1, .events = POLLIN}};
        poll(waiting, 2, -1);
        if (waiting[0].revents != 0) {
            ssize_t got = read(STDIN_FILENO, input + size, sizeof(input) - size);
            if (got <= 0)
                break;
            size = read_lines(&self, input, size + (size_t)got);
        }
        if (self.client != nullptr) {
            zetcd_step(self.client);
            look_at_watch(&self);
        }
    }
    shut(&self);
    return 0;
}
