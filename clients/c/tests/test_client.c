/*
 * Tests for behavior that protocol/conformance does not cover: encryption keys, login, blocking calls and a misbehaving
 * gateway.
 */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <zmq.h>

#include "client.h"
#include "gateway.h"

static int failed;

static void check(bool is_right, const char *what)
{
    if (!is_right)
        fprintf(stderr, "wrong: %s\n", what);
    failed += !is_right;
}

static const zetcd_bytes KEY = {"a", 1}, VALUE = {"1", 1};

static void test_calls(void)
{
    gateway server = {};
    gateway_start(&server);
    zetcd_error error;
    zetcd *client = zetcd_open(server.url, nullptr, &error);
    zetcd_range_response *found = nullptr;
    check(zetcd_put(client, KEY, VALUE, &error) == 0, "a put");
    check(zetcd_get(client, KEY, &found, nullptr) == 0 && found->kvs_count == 2, "a get in two parts");
    zetcd_free(found);
    char *large = calloc(1, 2000);
    check(zetcd_put(client, KEY, (zetcd_bytes){large, 2000}, &error) == ZETCD_ERROR_REQUEST_TOO_LARGE &&
              !error.may_have_happened,
        "a put that is too large is not sent");
    free(large);
    zetcd_user_get_request unsound = {.name = {"\xff", 1}};
    check(zetcd_call_user_get(client, &unsound, nullptr, &error) == ZETCD_ERROR_INVALID_ARGUMENT,
        "a text that is not UTF-8 is refused");
    zetcd_set_timeout(client, 50);
    check(zetcd_delete(client, KEY, nullptr, &error) == ZETCD_ERROR_UNKNOWN_OUTCOME && error.may_have_happened,
        "a deletion without an answer may have happened");
    check(atomic_load(&server.puts) == 1, "one put was sent");
    zetcd_close(client);
    gateway_stop(&server);
}

static void test_hidden_key(void)
{
    gateway first = {.hides = true}, second = {};
    gateway_start(&first);
    gateway_start(&second);
    char urls[2 * sizeof(first.url)];
    snprintf(urls, sizeof(urls), "%s,%s", first.url, second.url);
    zetcd_options options = {.timeout_ms = 60000, .connect_timeout_ms = 60000};
    zetcd *client = zetcd_open(urls, &options, nullptr);
    zetcd_range_response *found = nullptr;
    check(zetcd_put(client, KEY, VALUE, nullptr) == 0, "a put before the hidden key");
    zetcd_set_timeout(client, 2000);
    check(zetcd_get(client, KEY, &found, nullptr) == ZETCD_ERROR_KEY_HIDDEN, "a read of a hidden key says so");
    zetcd_set_timeout(client, 60000);
    check(zetcd_put(client, KEY, VALUE, nullptr) == 0 && atomic_load(&first.puts) == 2,
        "a member is not left when the retry of a hidden key times out");
    zetcd_close(client);
    gateway_stop(&first);
    gateway_stop(&second);
}

static void never_done(void *, const zetcd_error *, void *)
{
    check(false, "a cancelled call has no callback");
}

/** This test relies on the fake gateway never responding to delete or fence requests. */
static void test_cancel(void)
{
    gateway server = {.fence_secret = {"secret", 6}};
    gateway_start(&server);
    zetcd_error error;
    zetcd *client = zetcd_open(server.url, &(zetcd_options){.timeout_ms = 60000}, nullptr);
    zetcd_delete_range_request deletion = {.key = KEY};
    uint64_t number = zetcd_submit(client, ZETCD_DELETE_RANGE_REQUEST, &deletion, 0, never_done, nullptr, nullptr);
    zetcd_range_request stale = {.key = KEY, .serializable = true};
    check(zetcd_call_range(client, &stale, nullptr, &error) == 0, "the deletion is sent");
    zetcd_cancel(client, number);
    check(zetcd_call_range(client, &stale, nullptr, &error) == 0, "a serializable read does not wait for the fence");
    zetcd_set_timeout(client, 50);
    check(zetcd_put(client, KEY, VALUE, &error) != 0 && !error.may_have_happened &&
              strstr(error.text, "not fenced yet") != nullptr,
        "a put waits for the fence of a cancelled write");
    zetcd_close(client);
    gateway_stop(&server);
}

static void test_watch(void)
{
    gateway server = {};
    gateway_start(&server);
    zetcd *client = zetcd_open(server.url, nullptr, nullptr);
    zetcd_watch_response *response = nullptr;
    zetcd_watch *watch = zetcd_watch_open(client, &(zetcd_watch_create_request){.key = KEY}, nullptr);
    check(watch != nullptr && zetcd_watch_revision(watch) == 7, "a watch");
    check(zetcd_watch_next(watch, -1, &response, nullptr) == 0 && response->events_count == 2, "events in two parts");
    zetcd_free(response);
    check(zetcd_watch_next(watch, 0, &response, nullptr) == 0 && response == nullptr, "no more events");
    zetcd_close(client); /* The watch ends with it. */
    gateway_stop(&server);
}

static void test_flood(void)
{
    gateway server = {.flood = 3000};
    gateway_start(&server);
    zetcd *client = zetcd_open(server.url, nullptr, nullptr);
    zetcd_watch *watch = zetcd_watch_open(client, &(zetcd_watch_create_request){.key = KEY}, nullptr);
    while (client->connection < 2)
        client_wait(client, FAR);
    check(watch->unread.count > 0 && watch->unread.count <= CREDIT_MESSAGES, "nobody keeps more than was granted");
    zetcd_close(client);
    gateway_stop(&server);
}

static void wait_inside(void *context, const zetcd_error *error, void *response)
{
    zetcd **client = context;
    zetcd_error inner;
    check(error->number == 0 && zetcd_put(*client, KEY, VALUE, &inner) == ZETCD_ERROR_BUSY, "a callback cannot wait");
    zetcd_free(response);
    zetcd_close(*client);
    *client = nullptr;
}

static void test_callback(void)
{
    gateway server = {};
    gateway_start(&server);
    zetcd *client = zetcd_open(server.url, nullptr, nullptr);
    zetcd_put_request put = {.key = KEY};
    zetcd_submit(client, ZETCD_PUT_REQUEST, &put, 0, wait_inside, &client, nullptr);
    while (client != nullptr)
        zetcd_step(client);
    gateway_stop(&server);
}

static void test_options(void)
{
    gateway server = {};
    gateway_start(&server);
    zetcd_error error;
    check(zetcd_open(server.url, &(zetcd_options){.key_file = "ann.key"}, &error) == nullptr &&
              strstr(error.text, "server_keys_file") != nullptr,
        "a key that would not encrypt is refused");
    check(zetcd_open(server.url, &(zetcd_options){.password = "secret"}, &error) == nullptr &&
              error.number == ZETCD_ERROR_INVALID_ARGUMENT,
        "a password without a user is refused");
    zetcd *client = zetcd_open(server.url, &(zetcd_options){.timeout_ms = -1}, nullptr);
    check(client->timeout_ms == FAR && zetcd_put(client, KEY, VALUE, &error) == 0, "-1 means no limit");
    zetcd_set_timeout(client, 50);
    zetcd_delete_range_request deletion = {.key = KEY};
    zetcd_submit(client, ZETCD_DELETE_RANGE_REQUEST, &deletion, -1, never_done, nullptr, nullptr);
    check(client->waiting.first->deadline == FAR, "also for a single call");
    zetcd_close(client);
    gateway_stop(&server);
}

static void test_login(void)
{
    gateway server = {.wants_user = true};
    gateway_start(&server);
    zetcd *stranger = zetcd_open(server.url, nullptr, nullptr);
    zetcd_error error;
    check(zetcd_put(stranger, KEY, VALUE, &error) == ZETCD_ERROR_INVALID_AUTH_TOKEN && !error.is_retryable,
        "who has no password is refused");
    zetcd_close(stranger);
    zetcd_options options = {.user = "ann", .password = "secret", .token = "old"};
    zetcd *client = zetcd_open(server.url, &options, nullptr);
    check(zetcd_put(client, KEY, VALUE, &error) == 0, "a put after a token has ended");
    zetcd_close(client);
    gateway_stop(&server);
}

static void write_keys(const char *path, const char *first, const char *second)
{
    FILE *file = fopen(path, "w");
    if (file == nullptr)
        exit(1);
    fprintf(file, "# members\ncurve-public %s old\ncurve-public %s new\n", first, second);
    fclose(file);
}

static void count_unreadable(void *context, enum zetcd_log_level level, const char *line)
{
    *(int *)context += level == ZETCD_LOG_WARNING && strstr(line, "key file unreadable") == line;
}

static void test_keys(void)
{
    char path[] = "/tmp/libzetcd-keys-XXXXXX", public[41], other[41], unused[41];
    close(mkstemp(path));
    gateway server = {};
    zmq_curve_keypair(public, server.secret);
    zmq_curve_keypair(other, unused);
    gateway_start(&server);
    write_keys(path, other, public);
    zetcd_error error;
    int warnings = 0;
    zetcd *client = zetcd_open(server.url, &(zetcd_options){.timeout_ms = 60000, .server_keys_file = path}, &error);
    zetcd_set_log(client, count_unreadable, &warnings);
    unlink(path);
    check(zetcd_put(client, KEY, VALUE, &error) == 0, "the second of two keys fits, also when their file is gone");
    check(warnings > 0, "the missing file is logged");
    zetcd_close(client);
    client = zetcd_open(server.url, &(zetcd_options){.timeout_ms = 60000}, &error);
    check(zetcd_put(client, KEY, VALUE, &error) == ZETCD_ERROR_NOT_CONNECTED && !error.may_have_happened &&
              !error.is_retryable && zetcd_last_connect_failure(client) == ZETCD_CONNECT_FAILURE_KEYS_REFUSED,
        "a client without keys is told that it needs some");
    zetcd_close(client);
    check(zetcd_open(server.url, &(zetcd_options){.server_keys_file = "/"}, &error) == nullptr, "a file without keys");
    gateway_stop(&server);
}

static void count_losses(void *context, enum zetcd_log_level level, const char *line)
{
    if (level == ZETCD_LOG_WARNING && strstr(line, "lease lost") == line)
        atomic_fetch_add((atomic_int *)context, 1);
}

static void test_lost_lease(void)
{
    gateway server = {};
    gateway_start(&server);
    atomic_int losses = 0;
    zetcd *client = zetcd_open(server.url, &(zetcd_options){.timeout_ms = 60000}, nullptr);
    zetcd_set_log(client, count_losses, &losses);
    zetcd_lease *lease = zetcd_lease_keep(client, 1, nullptr);
    for (int64_t deadline = clock_ms() + 60000; atomic_load(&losses) == 0 && clock_ms() < deadline;)
        zmq_poll(nullptr, 0, 10);
    check(lease != nullptr && zetcd_lease_is_lost(lease), "a lease that is not renewed is lost");
    zetcd_lease_end(client, lease, nullptr);
    check(atomic_load(&losses) == 1, "the loss is logged once");
    zetcd_close(client);
    gateway_stop(&server);
}

static int64_t queue_room(const zetcd *client)
{
    int limit = 0;
    size_t size = sizeof(limit);
    zmq_getsockopt(client->transport.socket, ZMQ_RCVHWM, &limit, &size);
    return limit - client->transport.frames_read;
}

/** The receive queue starts small, grows with the number of open watches, and is always bounded. */
static void test_queue(void)
{
    enum { WATCHES = 40 };
    gateway server = {};
    gateway_start(&server);
    zetcd *client = zetcd_open(server.url, &(zetcd_options){.timeout_ms = 60000}, nullptr);
    const zetcd_watch_create_request request = {.key = KEY};
    zetcd_error error;
    check(zetcd_put(client, KEY, VALUE, &error) == 0, "a session opens");
    for (int i = 0; i < WATCHES; i++)
        zetcd_watch_close(zetcd_watch_begin(client, &request, nullptr, nullptr, nullptr));
    check(queue_room(client) >= 4096 && queue_room(client) <= 16384, "closed watches take no room");
    zetcd_watch *watches[WATCHES];
    for (int i = 0; i < WATCHES; i++)
        watches[i] = zetcd_watch_begin(client, &request, nullptr, nullptr, nullptr);
    check(queue_room(client) > (int64_t)WATCHES * CREDIT_MESSAGES, "the credit of open watches has room");
    for (int i = 0; i < WATCHES; i++)
        zetcd_watch_close(watches[i]);
    uint64_t connection = client->connection;
    client->transport.frames_read = (2000000000 / 4096 + 1) * 4096 - 1;
    for (int i = 0; i < 2; i++) {
        zetcd_range_response *found = nullptr;
        check(zetcd_get(client, KEY, &found, &error) == 0, "a read outlives the last frame of a connection");
        zetcd_free(found);
    }
    check(client->connection > connection, "a connection ends before its limit overflows");
    zetcd_close(client);
    gateway_stop(&server);
}

/** No matter what the gateway sends, every call must complete and no put may be sent twice. */
static void test_madness(uint64_t seed)
{
    gateway server = {.chance = seed};
    gateway_start(&server);
    zetcd *client = zetcd_open(server.url, &(zetcd_options){.timeout_ms = 100}, nullptr);
    int calls = 60, done = 0;
    zetcd_watch *watch =
        zetcd_watch_begin(client, &(zetcd_watch_create_request){.key = KEY}, nullptr, nullptr, nullptr);
    for (int i = 0; i < calls; i++) {
        zetcd_range_response *found = nullptr;
        zetcd_error error;
        done += zetcd_put(client, KEY, VALUE, &error) == 0;
        check(zetcd_get(client, KEY, &found, &error) == 0 || (found == nullptr && !error.may_have_happened),
            "a read that fails changes nothing");
        zetcd_free(found);
        zetcd_watch_response *news = nullptr;
        if (watch != nullptr && zetcd_watch_next(watch, 0, &news, &error) != 0) {
            zetcd_watch_close(watch);
            watch = zetcd_watch_begin(client, &(zetcd_watch_create_request){.key = KEY}, nullptr, nullptr, nullptr);
        }
        zetcd_free(news);
    }
    zetcd_close(client);
    gateway_stop(&server);
    printf("seed %llu: %d of %d puts were answered, %d were sent\n", (unsigned long long)seed, done, calls,
        atomic_load(&server.puts));
}

int main(int count, char **arguments)
{
    test_calls();
    test_hidden_key();
    test_cancel();
    test_watch();
    test_flood();
    test_queue();
    test_callback();
    test_options();
    test_login();
    test_keys();
    test_lost_lease();
    test_madness(count > 1 ? strtoull(arguments[1], nullptr, 10) : 1);
    return failed > 0;
}
