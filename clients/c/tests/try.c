/*
 * A smoke test against a real cluster. Usage: try tcp://127.0.0.1:2382[,…]. The test writes keys under /libzetcd/,
 * removes them afterward, and reports each failed check.
 */
#include <inttypes.h>
#include <stdio.h>

#include "zetcd.h"

static int wrong;

static void check(bool is_right, const char *what, const zetcd_error *error)
{
    printf("%-7s%s%s%s\n", is_right ? "ok" : "WRONG", what, is_right ? "" : ": ", is_right ? "" : error->text);
    wrong += !is_right;
}

static void try_keys(zetcd *client)
{
    zetcd_error error = {};
    zetcd_range_response *found = nullptr;
    int64_t deleted = 0;
    check(zetcd_put(client, zetcd_text("/libzetcd/a"), zetcd_text("1"), &error) == 0, "put", &error);
    check(zetcd_get_prefix(client, zetcd_text("/libzetcd/"), &found, &error) == 0 && found->kvs_count == 1 &&
              strcmp(found->kvs[0].value.data, "1") == 0,
        "get of a prefix", &error);
    zetcd_free(found);

    zetcd_compare is_one = {.target = ZETCD_COMPARE_TARGET_VALUE,
        .key = zetcd_text("/libzetcd/a"),
        .operand = {.is_bytes = true, .bytes = zetcd_text("1")}};
    zetcd_put_request put = {.key = zetcd_text("/libzetcd/a"), .value = zetcd_text("2"), .prev_kv = true};
    zetcd_any then[] = {{ZETCD_PUT_REQUEST, &put}};
    zetcd_txn_request txn = {.compare = &is_one, .compare_count = 1, .success = then, .success_count = 1};
    zetcd_txn_response *done = nullptr;
    check(zetcd_call_txn(client, &txn, &done, &error) == 0 && done->succeeded && done->responses_count == 1,
        "transaction", &error);
    zetcd_free(done);
    check(zetcd_delete(client, zetcd_text("/libzetcd/a"), &deleted, &error) == 0 && deleted == 1, "delete", &error);
    check(zetcd_put(client, zetcd_text(""), zetcd_text("1"), &error) == ZETCD_ERROR_EMPTY_KEY &&
              !error.may_have_happened && !error.is_retryable,
        "refusal of an empty key", &error);
}

static void try_watch(zetcd *client, zetcd *other)
{
    zetcd_error error = {};
    zetcd_watch_response *response = nullptr;
    zetcd_watch *watch =
        zetcd_watch_open(client, &(zetcd_watch_create_request){.key = zetcd_text("/libzetcd/w")}, &error);
    check(watch != nullptr && zetcd_watch_revision(watch) > 0, "watch", &error);
    if (watch == nullptr)
        return;
    zetcd_put(other, zetcd_text("/libzetcd/w"), zetcd_text("1"), &error);
    check(zetcd_watch_next(watch, 5000, &response, &error) == 0 && response != nullptr && response->events_count == 1 &&
              response->events[0].type == ZETCD_EVENT_TYPE_PUT,
        "event of a put", &error);
    zetcd_free(response);
    zetcd_delete(other, zetcd_text("/libzetcd/w"), nullptr, &error);
    check(zetcd_watch_next(watch, 5000, &response, &error) == 0 && response != nullptr && response->events_count == 1 &&
              response->events[0].type == ZETCD_EVENT_TYPE_DELETE,
        "event of a deletion", &error);
    zetcd_free(response);
    zetcd_watch_close(watch);
}

static void try_lock(zetcd *client, zetcd *other)
{
    zetcd_error error = {};
    int64_t first = 0, second = 0;
    zetcd_bytes name = zetcd_text("/libzetcd/lock");
    zetcd_range_response *leader = nullptr;
    zetcd_lease *one = zetcd_lease_keep(client, 10, &error), *two = zetcd_lease_keep(other, 10, &error);
    check(one != nullptr && two != nullptr && !zetcd_lease_is_lost(one), "leases", &error);
    if (one == nullptr || two == nullptr)
        return;
    check(zetcd_lock(client, one, name, -1, &first, &error) == 0 && first > 0, "lock", &error);
    check(zetcd_lock(other, two, name, 0, &second, &error) == ZETCD_ERROR_DEADLINE_EXCEEDED, "lock that is taken",
        &error);
    check(zetcd_lock(other, two, name, 300, &second, &error) == ZETCD_ERROR_DEADLINE_EXCEEDED,
        "lock that is taken for too long", &error);
    check(zetcd_unlock(client, one, name, first, &error) == 0, "unlock", &error);
    check(zetcd_campaign(other, two, name, zetcd_text("me"), 5000, &second, &error) == 0 && second > first,
        "election with a larger token", &error);
    check(zetcd_proclaim(other, two, name, second, zetcd_text("still me"), &error) == 0, "proclamation", &error);
    check(zetcd_leader(client, name, &leader, &error) == 0 && strcmp(leader->kvs[0].value.data, "still me") == 0,
        "leader", &error);
    zetcd_free(leader);
    check(zetcd_lease_end(other, two, &error) == 0, "end of a lease", &error);
    check(zetcd_leader(client, name, &leader, &error) == ZETCD_ERROR_ELECTION_NO_LEADER, "no leader after it", &error);
    zetcd_lease_end(client, one, &error);
}

static void count_foreign_keys(void *counts, enum zetcd_log_level, const char *line)
{
    if (strstr(line, "name=/libzetcd/foreign ") != nullptr)
        ((int *)counts)[strstr(line, "key=/libzetcd/foreign/host-1;") != nullptr]++;
}

static void try_foreign_key(zetcd *client)
{
    zetcd_error error = {};
    int64_t token = 0;
    int counts[2] = {};
    zetcd_bytes name = zetcd_text("/libzetcd/foreign"), key = zetcd_text("/libzetcd/foreign/host-1");
    zetcd_lease *one = zetcd_lease_keep(client, 600, &error), *two = zetcd_lease_keep(client, 600, &error);
    check(one != nullptr && two != nullptr, "leases", &error);
    if (one == nullptr || two == nullptr)
        return;
    zetcd_set_log(client, count_foreign_keys, counts);
    zetcd_lock(client, one, name, -1, &token, &error);
    zetcd_lock(client, two, name, 50, &token, &error);
    zetcd_put(client, key, zetcd_text("ready"), &error);
    for (int i = 0; i < 2; i++)
        zetcd_lock(client, two, name, 50, &token, &error);
    check(counts[0] == 0 && counts[1] == 1, "one warning about a key of no contender", &error);
    zetcd_lease_end(client, one, &error);
    check(zetcd_lock(client, two, name, 0, &token, &error) == ZETCD_ERROR_DEADLINE_EXCEEDED, "lock behind it", &error);
    zetcd_set_log(client, nullptr, nullptr);
    zetcd_delete(client, key, nullptr, &error);
    zetcd_lease_end(client, two, &error);
}

static bool is_owner(zetcd *client, const zetcd_lease *lease, zetcd_bytes name, int64_t token)
{
    char room[64];
    zetcd_compare condition = zetcd_lock_is_owner(zetcd_lock_key(lease, name, room), token);
    zetcd_txn_response *done = nullptr;
    zetcd_call_txn(client, &(zetcd_txn_request){.compare = &condition, .compare_count = 1}, &done, nullptr);
    bool has_succeeded = done != nullptr && done->succeeded;
    zetcd_free(done);
    return has_succeeded;
}

/** Return the mod revision of the leader's key if it differs from known, or 0 otherwise. */
static int64_t observe(zetcd *client, zetcd_bytes name, int64_t known, int64_t timeout_ms, zetcd_error *error)
{
    zetcd_range_response *leader = nullptr;
    zetcd_observe(client, name, known, timeout_ms, &leader, error);
    int64_t revision = leader != nullptr ? leader->kvs[0].mod_revision : 0;
    zetcd_free(leader);
    return revision;
}

static void try_release(zetcd *client, const char *endpoints)
{
    zetcd_error error = {};
    int64_t first = 0, second = 0;
    zetcd_bytes name = zetcd_text("/libzetcd/release");
    zetcd_lease *one = zetcd_lease_keep(client, 600, &error), *two = zetcd_lease_keep(client, 600, &error);
    check(one != nullptr && two != nullptr, "leases", &error);
    if (one == nullptr || two == nullptr)
        return;
    check(!is_owner(client, one, name, 0), "no owner before the lock", &error);
    check(zetcd_lock(client, one, name, -1, &first, &error) == 0 && zetcd_lock_is_held(one, name, first) &&
              is_owner(client, one, name, first),
        "owner of a lock", &error);
    check(zetcd_lock(client, one, name, 50, &second, &error) == ZETCD_ERROR_DEADLINE_EXCEEDED &&
              is_owner(client, one, name, first),
        "second lock with one lease", &error);
    check(observe(client, name, 0, -1, &error) == first && observe(client, name, first, 50, &error) == 0,
        "observer of an owner that stays", &error);

    /* This client's timeouts are too short to open a session, so only the lease thread can delete the key. */
    zetcd *hasty = zetcd_open(endpoints, &(zetcd_options){.timeout_ms = 1, .connect_timeout_ms = 1}, &error);
    zetcd_unlock(hasty, one, name, first, &error);
    zetcd_close(hasty);
    check(!zetcd_lock_is_held(one, name, first), "no owner after a release has begun", &error);
    check(zetcd_lock(client, two, name, 60000, &second, &error) == 0, "release in the background", &error);
    check(observe(client, name, first, -1, &error) == second, "observer of the next owner", &error);
    zetcd_lease_end(client, one, &error);
    zetcd_lease_end(client, two, &error);
}

int main(int count, char **arguments)
{
    zetcd_error error;
    const char *endpoints = count > 1 ? arguments[1] : "tcp://127.0.0.1:2382";
    zetcd *client = zetcd_open(endpoints, nullptr, &error), *other = zetcd_open(endpoints, nullptr, &error);
    check(client != nullptr && other != nullptr, "two clients", &error);
    if (client != nullptr && other != nullptr) {
        try_keys(client);
        try_watch(client, other);
        try_lock(client, other);
        try_foreign_key(client);
        try_release(client, endpoints);
    }
    zetcd_close(client);
    zetcd_close(other);
    return wrong > 0;
}
