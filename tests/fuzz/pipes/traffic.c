/* Sends messages of many sizes through real pipes, while both ends restart and other connections send nonsense.
 *
 * Every message must arrive intact and in the order of its connection. Once the restarts are over, none may be lost.
 * The receiver sleeps on its descriptor alone, so a lost wake-up ends the run.
 */

#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "check.h"
#include "pipes.h"

enum { SENDERS = 3, RESTARTS = 4, MESSAGES = 150, BODY_BYTES_MAX = 600000, PATIENCE_MS = 100000 };

/* `connection` counts a sender's restarts; the last one, RESTARTS, is undisturbed. */
typedef struct {
    uint32_t sender, connection, number, size;
} head_t;

static const char INBOX[] = "inbox";
static unsigned char pattern[BODY_BYTES_MAX + MESSAGES];
static atomic_bool is_receiver_stable;

static pipes_t *opened(const char *path, uint64_t *rng) {
    pipes_t *pipes = pipes_open(path, 1 + below(rng, 40));
    CHECK(pipes != nullptr);
    return pipes;
}

static int send_one(pipes_t *pipes, head_t head, uint64_t *rng) {
    head.size = (uint32_t)below(rng, below(rng, 20) ? 600 : BODY_BYTES_MAX);
    struct iovec body = {pattern + head.number, head.size};
    int result = pipes_send(pipes, 0, (struct iovec){&head, sizeof head}, body);
    CHECK(result >= 0);
    return result;
}

/* Connects to the inbox, sends a part of an opening or nonsense behind a whole one, and leaves. */
static void send_nonsense(uint64_t *rng) {
    unsigned char bytes[ZMTP_OPENING_BYTES + 16];
    zmtp_opening(ZMTP_PUSH, bytes);
    memset(bytes + ZMTP_OPENING_BYTES, below(rng, 2) ? 0xff : 2, 16);
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    memcpy(address.sun_path, INBOX, sizeof INBOX);
    int stranger = socket(AF_UNIX, SOCK_STREAM, 0);
    if (connect(stranger, (struct sockaddr *)&address, sizeof address) == 0)
        send(stranger, bytes, below(rng, sizeof bytes + 1), MSG_NOSIGNAL);
    close(stranger);
}

static void *run_sender(void *argument) {
    head_t head = {.sender = *(const uint32_t *)argument};
    uint64_t rng = seed * (SENDERS + 1) + head.sender + 1;
    const char path[] = {(char)('a' + head.sender), 0};
    pipes_t *pipes = opened(path, &rng);
    CHECK(pipes_connect(pipes, INBOX) == 0);
    for (; head.connection < RESTARTS; head.connection++) {
        size_t count = below(&rng, MESSAGES);
        for (head.number = 0; head.number < count; head.number++)
            if (!send_one(pipes, head, &rng)) poll(nullptr, 0, (int)below(&rng, 2));
        if (below(&rng, 2)) {
            pipes_close(pipes, (int)below(&rng, 3));
            CHECK(pipes_connect(pipes = opened(path, &rng), INBOX) == 0);
        } else {
            CHECK(pipes_reconnect(pipes, 0) == 0);
        }
    }
    while (!is_receiver_stable) poll(nullptr, 0, 1);
    CHECK(pipes_reconnect(pipes, 0) == 0);
    for (head.number = 0; head.number < MESSAGES; head.number++) {
        while (!send_one(pipes, head, &rng)) poll(nullptr, 0, 1);
        if (below(&rng, 30) == 0) send_nonsense(&rng);
    }
    pipes_close(pipes, PATIENCE_MS);
    return nullptr;
}

/* Receives once, and returns how many messages were of undisturbed connections. */
static size_t check_received(pipes_t *pipes, size_t limit, uint32_t next[SENDERS][RESTARTS + 1]) {
    frames_t messages = {};
    size_t count = 0;
    CHECK(pipes_receive(pipes, limit, &messages) == 0 && messages.count <= limit);
    for (const frame_t *frame = messages.first; frame != nullptr; frame = frame->next) {
        head_t head;
        CHECK(frame->size >= sizeof head);
        memcpy(&head, frame->bytes, sizeof head);
        CHECK(head.sender < SENDERS && head.connection <= RESTARTS && head.number < MESSAGES);
        CHECK(frame->size == sizeof head + head.size);
        CHECK(memcmp(frame->bytes + sizeof head, pattern + head.number, head.size) == 0);
        uint32_t *expected = &next[head.sender][head.connection];
        CHECK(head.connection == RESTARTS ? head.number == *expected : head.number >= *expected);
        *expected = head.number + 1;
        count += head.connection == RESTARTS;
    }
    frames_clear(&messages);
    return count;
}

static void run_one(void) {
    uint64_t rng = seed * (SENDERS + 1);
    uint32_t numbers[SENDERS], next[SENDERS][RESTARTS + 1] = {{}};
    pthread_t senders[SENDERS];
    is_receiver_stable = false;
    for (uint32_t at = 0; at < SENDERS; at++) {
        numbers[at] = at;
        CHECK(pthread_create(&senders[at], nullptr, run_sender, &numbers[at]) == 0);
    }
    for (size_t restarts = below(&rng, RESTARTS); restarts > 0; restarts--) {
        pipes_t *doomed = opened(INBOX, &rng);
        for (size_t turns = below(&rng, 30); turns > 0; turns--) {
            poll(nullptr, 0, (int)below(&rng, 3));
            check_received(doomed, below(&rng, 50), next);
        }
        pipes_close(doomed, 0);
    }
    pipes_t *pipes = opened(INBOX, &rng);
    is_receiver_stable = true;
    for (size_t count = 0; count < SENDERS * MESSAGES; count += check_received(pipes, 1 + below(&rng, 50), next)) {
        if (below(&rng, 20) == 0) poll(nullptr, 0, (int)below(&rng, 5));
        CHECK(poll(&(struct pollfd){.fd = pipes_descriptor(pipes), .events = POLLIN}, 1, PATIENCE_MS) == 1);
    }
    for (size_t at = 0; at < SENDERS; at++) pthread_join(senders[at], nullptr);
    pipes_close(pipes, 0);
}

static int lowest_free_descriptor(void) {
    int descriptor = dup(STDOUT_FILENO);
    close(descriptor);
    return descriptor;
}

int main(int count, char **arguments) {
    uint64_t rng = 0;
    for (size_t at = 0; at < sizeof pattern; at++) pattern[at] = (unsigned char)below(&rng, 256);
    int before = lowest_free_descriptor(), result = count == 3 ? for_seeds(arguments, run_one) : 2;
    CHECK(lowest_free_descriptor() == before);
    return result;
}
