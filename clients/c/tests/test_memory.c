/*
 * Makes each of the library's allocations fail in turn, and checks that the library does not crash, leak or hang and
 * that it reports errors accurately.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "gateway.h"

void *__real_malloc(size_t size);
void *__real_calloc(size_t count, size_t size);
void *__real_realloc(void *memory, size_t size);
char *__real_strdup(const char *text);
void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_realloc(void *memory, size_t size);
char *__wrap_strdup(const char *text);

/** Counts down this thread's allocations to the one that will fail. 0 disables failure injection. */
static thread_local int countdown;

static bool fails(void)
{
    return countdown > 0 && --countdown == 0;
}

void *__wrap_malloc(size_t size)
{
    return fails() ? nullptr : __real_malloc(size);
}

void *__wrap_calloc(size_t count, size_t size)
{
    return fails() ? nullptr : __real_calloc(count, size);
}

void *__wrap_realloc(void *memory, size_t size)
{
    return fails() ? nullptr : __real_realloc(memory, size);
}

char *__wrap_strdup(const char *text)
{
    return fails() ? nullptr : __real_strdup(text);
}

/** Exercise a client and return whether every failure was reported correctly. */
static bool use(const char *url)
{
    const zetcd_bytes key = {"a", 1};
    const zetcd_options options = {.timeout_ms = 300, .connect_timeout_ms = 100, .user = "ann", .password = "secret"};
    zetcd_error error = {};
    zetcd_range_response *found = nullptr;
    zetcd_watch_response *news = nullptr;
    zetcd *client = zetcd_open(url, &options, &error);
    if (client == nullptr)
        return error.number == ZETCD_ERROR_NO_MEMORY;
    bool is_right = zetcd_put(client, key, key, &error) == error.number;
    is_right &= (zetcd_get_prefix(client, key, &found, &error) == 0) == (found != nullptr);
    zetcd_free(found);
    zetcd_watch *watch = zetcd_watch_open(client, &(zetcd_watch_create_request){.key = key}, &error);
    is_right &= (watch == nullptr) == (error.number != 0);
    if (watch != nullptr)
        is_right &= zetcd_watch_next(watch, 300, &news, &error) == error.number;
    zetcd_free(news);
    zetcd_watch_close(watch);
    zetcd_close(client);
    return is_right;
}

int main(void)
{
    gateway server = {};
    gateway_start(&server);
    int failed = 0, number = 0, misses = 0;
    do {
        countdown = ++number;
        if (!use(server.url)) {
            fprintf(stderr, "wrong after allocation %d has failed\n", number);
            failed++;
        }
        /* On a slow machine, a round may finish before it reaches the allocation that is set to fail. */
        misses = countdown == 0 ? 0 : misses + 1;
    } while (misses < 5 && number < 1000);
    countdown = 0;
    gateway_stop(&server);
    printf("%d allocations\n", number - misses);
    return failed > 0 || number - misses < 9;
}
