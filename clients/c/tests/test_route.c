/* Tests the rules for following the membership that the dialogues cannot reach on loopback, or in a few seconds. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "gateway.h"
#include "lease.h"

enum { MEMBERS_MAX = 10, URLS_MAX = 120, TEXT_BYTES = 4096 };

static int failed;

static void check(bool is_right, const char *what)
{
    if (!is_right)
        fprintf(stderr, "wrong: %s\n", what);
    failed += !is_right;
}

static void check_text(const char *found, const char *expected)
{
    if (strcmp(found, expected) != 0) {
        fprintf(stderr, "wrong: \"%s\" instead of \"%s\"\n", found, expected);
        failed++;
    }
}

static route made_with(const char *own, enum zetcd_follow follow)
{
    route self;
    check(route_init(&self, own, &(zetcd_options){.follow = follow}, nullptr) == 0, own);
    route_welcomed(&self, 1, 0);
    return self;
}

static route made(const char *own)
{
    return made_with(own, ZETCD_FOLLOW_ON);
}

/**
 * Give a route a list. Spaces separate the members, and commas the addresses of one member. A member's id is the first
 * letter of its address.
 */
static void learn(route *self, const char *list)
{
    char text[TEXT_BYTES], room[URLS_MAX][40], *rest = nullptr, *inner = nullptr;
    zetcd_bytes urls[URLS_MAX];
    zetcd_member members[MEMBERS_MAX];
    size_t count = 0, used = 0;
    snprintf(text, sizeof(text), "%s", list);
    for (char *each = strtok_r(text, " ", &rest); each != nullptr; each = strtok_r(nullptr, " ", &rest), count++) {
        members[count] = (zetcd_member){.id = (uint8_t)each[0], .native_urls = urls + used};
        for (char *url = strtok_r(each, ",", &inner); url != nullptr; url = strtok_r(nullptr, ",", &inner), used++) {
            snprintf(room[used], sizeof(*room), "tcp://%s", url);
            urls[used] = zetcd_text(room[used]);
            members[count].native_urls_count++;
        }
    }
    route_learn(self, &(zetcd_member_list_response){.members = members, .members_count = count}, 7);
}

static void append(char *text, const char *separator, const char *word)
{
    size_t size = strlen(text);
    snprintf(text + size, TEXT_BYTES - size, "%s%s", size > 0 ? separator : "", word);
}

static void check_others(const route *self, const char *expected)
{
    char text[TEXT_BYTES] = "";
    for (size_t step = 0, slot; route_next_other(self, &step, &slot);)
        append(text, " ", self->slots[slot].url + 6);
    check_text(text, expected);
}

/** Let the next connections fail, and check where they went. */
static void check_attempts(route *self, int count, const char *expected)
{
    char text[TEXT_BYTES] = "";
    for (int i = 0; i < count; i++) {
        route_failed(self, true);
        route_pick(self, 0);
        append(text, " ", route_current(self)->url + 6);
    }
    check_text(text, expected);
}

static bool admits(const route *self, size_t slot, uint64_t cluster_id, uint8_t member)
{
    return route_objection(self, slot, &(zetcd_welcome){.cluster_id = cluster_id, .member_id = member}) == nullptr;
}

static void test_default(void)
{
    route self = made_with("tcp://127.0.0.2:1,tcp://a:1", ZETCD_FOLLOW_DEFAULT);
    learn(&self, "127.0.0.2:1 b:1");
    check_others(&self, "a:1");
    learn(&self, "127.0.0.2:1 a:1 b:1");
    check_others(&self, "a:1 b:1");
    learn(&self, "127.0.0.2:1 c:1");
    check_others(&self, "c:1 a:1");
    route_free(&self);
}

static void test_loopback(void)
{
    for (int is_forced = 0; is_forced < 2; is_forced++) {
        route self = made_with("tcp://a:1,tcp://z:1", is_forced ? ZETCD_FOLLOW_ON : ZETCD_FOLLOW_DEFAULT);
        learn(&self, "a:1 127.0.0.2:1 LocalHost:1 [::1]:1 [::ffff:127.0.0.1]:1 b:1");
        check_others(&self, is_forced ? "z:1 127.0.0.2:1 LocalHost:1 [::1]:1 [::ffff:127.0.0.1]:1 b:1" : "z:1 b:1");
        route_free(&self);
    }
}

static void test_check(void)
{
    route self = made("tcp://a:1,tcp://b:1");
    learn(&self, "a:1 b:1");
    check(admits(&self, 1, 2, 'x'), "an own endpoint is not checked");
    learn(&self, "a:1 c:1");
    const size_t slots[] = {1, self.order[1]};
    for (size_t i = 0; i < 2; i++) {
        check(admits(&self, slots[i], 1, 'c') && admits(&self, slots[i], 1, 'x'), "a member of the cluster passes");
        check(!admits(&self, slots[i], 2, 'c'), "another cluster at a retired or learned endpoint does not");
        check(!admits(&self, slots[i], 1, 'b'), "nor does a removed member");
    }
    for (size_t i = 0; i < 2; i++) {
        route_choose(&self, slots[i]);
        learn(&self, "c:1");
    }
    check(admits(&self, 1, 2, 'b'), "an endpoint that has given a list is no longer retired");
    route_free(&self);
}

static void test_restore(void)
{
    route self = made("tcp://a:1");
    self.is_encrypted = true;
    learn(&self, "b:1 c:1");
    route_choose(&self, self.order[1]);
    learn(&self, "b:1 c:1");
    check(admits(&self, self.current, 2, 'x'), "keys vouch for a restored cluster");
    check(route_welcomed(&self, 2, 9) == FIRST_LIST_DELAY, "a restored cluster is asked at once");
    check_attempts(&self, 3, "c:1 b:1 a:1");
    route_free(&self);
}

static void test_long_endpoint(void)
{
    char url[URL_BYTES + 1];
    for (int size = URL_BYTES - 1; size <= URL_BYTES; size++) {
        route self;
        snprintf(url, sizeof(url), "tcp://a:%0*d", size - 8, 1);
        bool fits = size < URL_BYTES;
        check((route_init(&self, url, &(zetcd_options){}, nullptr) == 0) == fits, "an own endpoint is never cut");
        check((reach_of(url) != NOWHERE) == fits, "a listed endpoint is never cut");
        route_free(&self);
    }
}

static void test_order_and_bound(void)
{
    route self = made("tcp://a:1");
    learn(&self, "b:1,b:2,b:3 c:1,b:1 *:1,d:2 [::]:1 0.0.0.0:1 e e:0 e:1;f:1");
    check_others(&self, "b:1 c:1 b:2 d:2 b:3");
    for (int round = 0; round < 3; round++) {
        char text[TEXT_BYTES] = "", address[32];
        for (int port = 1; port < 100; port++) {
            snprintf(address, sizeof(address), "b%d:%d", round, port);
            append(text, ",", address);
        }
        learn(&self, text);
        size_t count = self.preferred_count + self.spares_count;
        check(count == LISTED_MAX + 1, "a full list replaces another, also if it drops the current endpoint");
        route_choose(&self, self.order[1]);
    }
    route_free(&self);
}

static void test_retirement(void)
{
    route self = made("tcp://a:1,tcp://b:1,tcp://tunnel:1");
    learn(&self, "a:1 b:1");
    learn(&self, "c:1");
    check_attempts(&self, 7, "tunnel:1 a:1 c:1 tunnel:1 a:1 b:1 tunnel:1");
    learn(&self, "a:1 b:1");
    check_attempts(&self, 3, "a:1 b:1 tunnel:1");
    route_free(&self);
}

static void test_preference(void)
{
    route self = made("tcp://a:1,tcp://tunnel:1");
    learn(&self, "a:1 b:1");
    check_attempts(&self, 3, "tunnel:1 a:1 b:1");
    learn(&self, "a:1 b:1");
    check_attempts(&self, 1, "a:1");
    learn(&self, "a:1 b:1");
    check_attempts(&self, 3, "b:1 a:1 tunnel:1");
    learn(&self, "a:1 b:1");
    check_attempts(&self, 3, "a:1 tunnel:1 b:1");
    learn(&self, "*:1");
    check_attempts(&self, 2, "b:1 a:1");
    route_free(&self);
}

static void test_minute(void)
{
    route self = made("tcp://a:1,tcp://b:1");
    check(route_welcomed(&self, 1, 5) == FIRST_LIST_DELAY, "the first list is due a second after the first WELCOME");
    learn(&self, "");
    check(route_welcomed(&self, 1, 9) == 7 + LIST_INTERVAL, "the member that gave the list is asked after a minute");
    route_failed(&self, true);
    check(route_welcomed(&self, 1, 9) == FIRST_LIST_DELAY, "another member is asked at once");
    route_free(&self);
}

static void test_refusals(void)
{
    route self = made("tcp://a:1");
    learn(&self, "b:1 c:1");
    route_failed(&self, true);
    route_current(&self)->is_refused = true;
    check(!route_is_refused(&self), "a refusal is not final before the spare has been tried");
    route_failed(&self, true);
    check(route_is_refused(&self), "it is final when the spare has failed");
    route_free(&self);
}

static atomic_int failed_attempts;

static void count_failed_attempts(void *url, enum zetcd_log_level, const char *line)
{
    failed_attempts += strstr(line, "connection failed") == line && strstr(line, url) != nullptr;
}

static void test_learned_member(void)
{
    char path[] = "/tmp/libzetcd-keys-XXXXXX", public[41], other[41], unused[41];
    gateway unencrypted = {}, server = {};
    zmq_curve_keypair(public, server.secret);
    zmq_curve_keypair(other, unused);
    gateway_start(&unencrypted);
    gateway_start(&server);
    int file = mkstemp(path);
    dprintf(file, "curve-public %s a\ncurve-public %s b\n", other, public);
    close(file);
    zetcd_options options = {
        .timeout_ms = 60000, .connect_timeout_ms = 30000, .server_keys_file = path, .follow = ZETCD_FOLLOW_ON};
    zetcd *client = zetcd_open(unencrypted.url, &options, nullptr);
    zetcd_set_log(client, count_failed_attempts, server.url);
    learn(&client->route, server.url + 6);
    zetcd_lease *lease = zetcd_lease_keep(client, 1, nullptr);
    check(lease != nullptr && failed_attempts == 0, "one attempt at a learned member tries every key");
    check(lease != nullptr && lease->client->route.spares_count == 1, "a lease starts with what its client knows");
    zetcd_set_timeout(client, 1);
    zetcd_lease_end(client, lease, nullptr);
    zetcd_close(client);
    gateway_stop(&server);
    gateway_stop(&unencrypted);
    unlink(path);
}

int main(void)
{
    test_default();
    test_loopback();
    test_check();
    test_restore();
    test_long_endpoint();
    test_order_and_bound();
    test_retirement();
    test_preference();
    test_minute();
    test_refusals();
    test_learned_member();
    return failed > 0;
}
