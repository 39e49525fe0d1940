/* Transports an actor's messages over Unix sockets. See pipes.h for the design and the function documentation. */

#ifndef _GNU_SOURCE
#define _GNU_SOURCE
#endif

#include "pipes.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

enum {
    /*
     * Request the largest size that Linux allows by default, so that all machines behave the same. The kernel doubles
     * this value.
     */
    SOCKET_BUFFER_BYTES = 208 * 1024,
    /* Socket buffer space that a small message uses in addition to its payload. */
    MESSAGE_OVERHEAD_BYTES = 768,
    /*
     * Read-ahead starts when at least WELL_FILLED_BYTES arrive between two receive calls. It stops after
     * READ_AHEAD_RECEIVES consecutive calls that find less data.
     */
    WELL_FILLED_BYTES = 128 * 1024,
    READ_AHEAD_RECEIVES = 256,
    READ_BYTES = 64 * 1024,
    /*
     * Maximum number of consecutive reads from one connection. This is enough to drain the socket buffer, and limits
     * how long the lock is held.
     */
    READS_MAX = 16,
    WRITE_FRAMES_MAX = 256,
    EVENTS_MAX = 64,
    RETRY_MS_MIN = 10,
    RETRY_MS_MAX = 100,
    NONE = -1,
};
/* The largest length that MessagePack can represent. */
static const uint64_t FRAME_BYTES_MAX = UINT32_MAX;
static const int64_t NEVER = INT64_MAX;

/* One end of a pipe. An incoming end is freed once its connection has closed and its queue is empty. */
typedef struct {
    int socket;
    zmtp_reader_t reader;
    /*
     * For an incoming end, the received messages. For an outgoing end, the frames to send, including their headers;
     * `written` is the number of bytes already sent from the first frame.
     */
    frames_t queue;
    size_t written;
    /* Index in the background thread's current poll array, or 0 if this end is not being polled. */
    size_t polled_at;
    /* The remaining fields are used only by outgoing ends. */
    struct sockaddr_un address;
    int64_t retry_at;
    int retry_ms;
} end_t;

typedef struct {
    end_t **items;
    size_t count;
} ends_t;

struct pipes {
    /*
     * These fields do not change after `pipes_open`. The actor waits on `epoll`, which monitors the incoming sockets
     * and `queued`.
     */
    int listener, epoll, queued, wake;
    size_t messages_max;
    pid_t owner;
    pthread_t background;
    /* Protects the fields below. */
    pthread_mutex_t lock;
    ends_t incoming, outgoing;
    size_t next_sender, bytes_since_receive;
    int read_ahead_receives;
    bool is_queued_set;
    /* The errno from a failure that caused a message to be lost. All subsequent receive calls report this error. */
    int failure;
    int64_t accept_at, close_at;
    unsigned char buffer[READ_BYTES];
};

static int64_t now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static int fail(int number) {
    errno = number;
    return -1;
}

static bool is_temporary(int number) {
    return number == EAGAIN || number == EINTR || number == ENOBUFS || number == ENOMEM;
}

static int set_address(struct sockaddr_un *address, const char *path) {
    *address = (struct sockaddr_un){.sun_family = AF_UNIX};
    if (strlen(path) >= sizeof address->sun_path) return fail(ENAMETOOLONG);
    memcpy(address->sun_path, path, strlen(path));
    return 0;
}

static int new_socket(void) { return socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0); }

static void wake_background(const pipes_t *pipes) { eventfd_write(pipes->wake, 1); }

/* --- pipe ends and connections ------------------------------------------------------------------------------ */

static end_t *add_end(ends_t *ends, zmtp_role_t role) {
    end_t **items = realloc(ends->items, (ends->count + 1) * sizeof *items);
    if (items == nullptr) return nullptr;
    ends->items = items;
    end_t *end = malloc(sizeof *end);
    if (end == nullptr) return nullptr;
    *end = (end_t){.socket = NONE, .reader = {.role = role, .frame_bytes_max = FRAME_BYTES_MAX}};
    ends->items[ends->count++] = end;
    return end;
}

static void free_ends(ends_t *ends) {
    for (size_t at = 0; at < ends->count; at++) {
        end_t *end = ends->items[at];
        if (end->socket != NONE) close(end->socket);
        zmtp_reset(&end->reader);
        frames_clear(&end->queue);
        free(end);
    }
    free(ends->items);
}

static void retry_later(end_t *end) {
    end->retry_ms = end->retry_ms ? 2 * end->retry_ms : RETRY_MS_MIN;
    if (end->retry_ms > RETRY_MS_MAX) end->retry_ms = RETRY_MS_MAX;
    end->retry_at = now_ms() + end->retry_ms;
}

/* Closes a connection. Complete messages remain queued, but a partially transferred message is dropped. */
static void disconnect(pipes_t *pipes, end_t *end) {
    if (end->socket == NONE) return;
    /*
     * Remove the socket from epoll explicitly, because close() does not do so while a poll call or a forked child still
     * references the socket.
     */
    if (end->reader.role == ZMTP_PULL) epoll_ctl(pipes->epoll, EPOLL_CTL_DEL, end->socket, nullptr);
    close(end->socket);
    end->socket = NONE;
    if (end->written > 0) free(frames_take(&end->queue));
    end->written = 0;
    zmtp_reset(&end->reader);
    retry_later(end);
    wake_background(pipes);
}

/*
 * The greeting and READY always fit in a new socket's buffer. A failure here loses no data, because no messages are
 * sent until the handshake completes.
 */
static bool send_opening(const end_t *end) {
    unsigned char opening[ZMTP_OPENING_BYTES];
    zmtp_opening(end->reader.role, opening);
    return send(end->socket, opening, sizeof opening, MSG_NOSIGNAL) == (ssize_t)sizeof opening;
}

static void try_connect(end_t *end) {
    int buffer_bytes = SOCKET_BUFFER_BYTES;
    end->socket = new_socket();
    if (end->socket != NONE) {
        setsockopt(end->socket, SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof buffer_bytes);
        if (connect(end->socket, (struct sockaddr *)&end->address, sizeof end->address) == 0 && send_opening(end))
            return;
        close(end->socket);
        end->socket = NONE;
    }
    retry_later(end);
}

static void try_accept(pipes_t *pipes) {
    int accepted = accept4(pipes->listener, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (accepted == NONE) {
        /* Back off, because the listener remains readable if the process has run out of file descriptors. */
        if (errno != EAGAIN) pipes->accept_at = now_ms() + RETRY_MS_MAX;
        return;
    }
    end_t *end = add_end(&pipes->incoming, ZMTP_PULL);
    if (end == nullptr) {
        close(accepted);
        return;
    }
    end->socket = accepted;
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = end};
    if (epoll_ctl(pipes->epoll, EPOLL_CTL_ADD, accepted, &event) < 0 || !send_opening(end)) disconnect(pipes, end);
}

/* --- reading and writing (called from either thread with the lock held) ------------------------------------- */

static bool has_room(const pipes_t *pipes, const end_t *end) {
    return end->reader.role == ZMTP_PUSH || end->queue.count < pipes->messages_max;
}

static void read_socket(pipes_t *pipes, end_t *end) {
    for (int reads = 0; reads < READS_MAX && end->socket != NONE && has_room(pipes, end); reads++) {
        ssize_t size = recv(end->socket, pipes->buffer, READ_BYTES, 0);
        if (size < 0 && is_temporary(errno)) return;
        size_t before = end->queue.count;
        zmtp_result_t result = ZMTP_INVALID;
        if (size > 0) {
            result = zmtp_read(&end->reader, pipes->buffer, (size_t)size, &end->queue);
            pipes->bytes_since_receive += (size_t)size + (end->queue.count - before) * MESSAGE_OVERHEAD_BYTES;
        }
        if (result == ZMTP_NO_MEMORY) pipes->failure = ENOMEM;
        if (result != ZMTP_OK) disconnect(pipes, end);
        if (size < READ_BYTES) return;
    }
}

/*
 * Returns the number of bytes written. Errors are ignored here, because the background thread detects a broken
 * connection when it reads EOF.
 */
static size_t write_parts(const end_t *end, struct iovec *parts, size_t count) {
    struct msghdr message = {.msg_iov = parts, .msg_iovlen = count};
    ssize_t size = sendmsg(end->socket, &message, MSG_NOSIGNAL);
    return size < 0 ? 0 : (size_t)size;
}

static void write_queue(end_t *end) {
    struct iovec parts[WRITE_FRAMES_MAX];
    size_t count = 0, skipped = end->written;
    for (frame_t *frame = end->queue.first; frame && count < WRITE_FRAMES_MAX; frame = frame->next, skipped = 0)
        parts[count++] = (struct iovec){frame->bytes + skipped, frame->size - skipped};
    end->written += write_parts(end, parts, count);
    while (end->queue.first != nullptr && end->written >= end->queue.first->size) {
        end->written -= end->queue.first->size;
        free(frames_take(&end->queue));
    }
}

/*
 * Frees incoming ends that are closed and drained, and makes `queued` readable if and only if there is a message or an
 * error to receive.
 */
static void settle_incoming(pipes_t *pipes) {
    bool has_result = pipes->failure != 0;
    size_t kept = 0;
    for (size_t at = 0; at < pipes->incoming.count; at++) {
        end_t *end = pipes->incoming.items[at];
        has_result |= end->queue.count > 0;
        if (end->socket == NONE && end->queue.count == 0)
            free(end);
        else
            pipes->incoming.items[kept++] = end;
    }
    pipes->incoming.count = kept;
    eventfd_t ignored;
    if (has_result && !pipes->is_queued_set) eventfd_write(pipes->queued, 1);
    if (!has_result && pipes->is_queued_set) eventfd_read(pipes->queued, &ignored);
    pipes->is_queued_set = has_result;
}

/* --- the background thread ---------------------------------------------------------------------------------- */

enum { WAKE_AT, LISTENER_AT, ENDS_AT };

typedef struct {
    struct pollfd *descriptors;
    size_t count;
    int64_t until;
} plan_t;

static bool has_output(const end_t *end) { return end->reader.is_ready && end->queue.count > 0; }

static void plan_end(plan_t *plan, end_t *end, short events) {
    end->polled_at = end->socket != NONE && events ? plan->count++ : 0;
    if (end->polled_at) plan->descriptors[end->polled_at] = (struct pollfd){.fd = end->socket, .events = events};
}

/* Builds the descriptor list and deadline for the next poll. Returns false if allocation fails. */
static bool make_plan(pipes_t *pipes, plan_t *plan, int64_t now) {
    size_t count_max = ENDS_AT + pipes->incoming.count + pipes->outgoing.count;
    struct pollfd *descriptors = realloc(plan->descriptors, count_max * sizeof *descriptors);
    if (descriptors == nullptr) return false;
    *plan = (plan_t){descriptors, ENDS_AT, pipes->close_at};
    bool accepts = now >= pipes->accept_at;
    if (!accepts && pipes->accept_at < plan->until) plan->until = pipes->accept_at;
    descriptors[WAKE_AT] = (struct pollfd){.fd = pipes->wake, .events = POLLIN};
    descriptors[LISTENER_AT] = (struct pollfd){.fd = accepts ? pipes->listener : NONE, .events = POLLIN};
    for (size_t at = 0; at < pipes->incoming.count; at++) {
        end_t *end = pipes->incoming.items[at];
        plan_end(plan, end, pipes->read_ahead_receives > 0 && has_room(pipes, end) ? POLLIN : 0);
    }
    for (size_t at = 0; at < pipes->outgoing.count; at++) {
        end_t *end = pipes->outgoing.items[at];
        if (end->socket == NONE && end->retry_at < plan->until) plan->until = end->retry_at;
        plan_end(plan, end, has_output(end) ? POLLIN | POLLOUT : POLLIN);
    }
    return true;
}

/*
 * Handles the poll results without blocking. Events are treated only as hints, because the actor may have modified a
 * pipe end during the poll.
 */
static void follow_plan(pipes_t *pipes, const plan_t *plan, int64_t now) {
    eventfd_t ignored;
    if (plan->descriptors[WAKE_AT].revents) eventfd_read(pipes->wake, &ignored);
    if (plan->descriptors[LISTENER_AT].revents) try_accept(pipes);
    for (size_t at = 0; at < pipes->incoming.count; at++) {
        end_t *end = pipes->incoming.items[at];
        if (end->polled_at && plan->descriptors[end->polled_at].revents) read_socket(pipes, end);
    }
    for (size_t at = 0; at < pipes->outgoing.count; at++) {
        end_t *end = pipes->outgoing.items[at];
        if (end->polled_at && (plan->descriptors[end->polled_at].revents & ~POLLOUT)) read_socket(pipes, end);
        if (end->socket == NONE && now >= end->retry_at) try_connect(end);
        if (has_output(end)) write_queue(end);
    }
    settle_incoming(pipes);
}

/* Returns whether the pipes are closing and no more queued messages can be sent before the deadline. */
static bool is_done(const pipes_t *pipes, int64_t now) {
    if (pipes->close_at == NEVER) return false;
    for (size_t at = 0; at < pipes->outgoing.count && now < pipes->close_at; at++)
        if (pipes->outgoing.items[at]->socket != NONE && pipes->outgoing.items[at]->queue.count > 0) return false;
    return true;
}

static void *run_background(void *argument) {
    pipes_t *pipes = argument;
    plan_t plan = {};
    pthread_mutex_lock(&pipes->lock);
    for (int64_t now = now_ms(); !is_done(pipes, now);) {
        bool has_plan = make_plan(pipes, &plan, now);
        pthread_mutex_unlock(&pipes->lock);
        int wait_ms = plan.until == NEVER ? -1 : plan.until > now ? (int)(plan.until - now) : 0;
        bool has_polled = has_plan && poll(plan.descriptors, plan.count, wait_ms) >= 0;
        if (!has_polled) poll(nullptr, 0, RETRY_MS_MIN);
        now = now_ms();
        pthread_mutex_lock(&pipes->lock);
        if (has_polled) follow_plan(pipes, &plan, now);
    }
    pthread_mutex_unlock(&pipes->lock);
    free(plan.descriptors);
    return nullptr;
}

/* Starts the background thread with all signals blocked, so that they are delivered to the interpreter's threads. */
static int start_background(pipes_t *pipes) {
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int number = pthread_create(&pipes->background, nullptr, run_background, pipes);
    pthread_sigmask(SIG_SETMASK, &before, nullptr);
    return number ? fail(number) : 0;
}

/* --- the actor's thread ------------------------------------------------------------------------------------- */

static void free_pipes(pipes_t *pipes) {
    const int descriptors[] = {pipes->listener, pipes->epoll, pipes->queued, pipes->wake};
    for (size_t at = 0; at < sizeof descriptors / sizeof *descriptors; at++)
        if (descriptors[at] != NONE) close(descriptors[at]);
    free_ends(&pipes->incoming);
    free_ends(&pipes->outgoing);
    pthread_mutex_destroy(&pipes->lock);
    free(pipes);
}

static int open_descriptors(pipes_t *pipes, const char *path) {
    struct sockaddr_un address;
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = nullptr};
    if (set_address(&address, path) < 0 || (pipes->listener = new_socket()) < 0 ||
        (pipes->epoll = epoll_create1(EPOLL_CLOEXEC)) < 0 ||
        (pipes->queued = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)) < 0 ||
        (pipes->wake = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)) < 0 ||
        epoll_ctl(pipes->epoll, EPOLL_CTL_ADD, pipes->queued, &event) < 0)
        return -1;
    unlink(path);
    if (bind(pipes->listener, (struct sockaddr *)&address, sizeof address) < 0) return -1;
    return listen(pipes->listener, SOMAXCONN);
}

pipes_t *pipes_open(const char *path, size_t messages_max) {
    pipes_t *pipes = calloc(1, sizeof *pipes);
    if (pipes == nullptr) return nullptr;
    pipes->listener = pipes->epoll = pipes->queued = pipes->wake = NONE;
    pipes->messages_max = messages_max;
    pipes->owner = getpid();
    pipes->close_at = NEVER;
    pthread_mutex_init(&pipes->lock, nullptr);
    if (open_descriptors(pipes, path) == 0 && start_background(pipes) == 0) return pipes;
    int number = errno;
    free_pipes(pipes);
    errno = number;
    return nullptr;
}

int pipes_descriptor(const pipes_t *pipes) { return pipes->epoll; }

int pipes_connect(pipes_t *pipes, const char *path) {
    struct sockaddr_un address;
    if (set_address(&address, path) < 0) return -1;
    pthread_mutex_lock(&pipes->lock);
    int number = (int)pipes->outgoing.count;
    end_t *end = add_end(&pipes->outgoing, ZMTP_PUSH);
    if (end != nullptr) end->address = address;
    pthread_mutex_unlock(&pipes->lock);
    if (end == nullptr) return fail(ENOMEM);
    pipes_reconnect(pipes, number);
    return number;
}

/* The actor's thread can read the list of outgoing ends without the lock, because no other thread modifies it. */
static end_t *outgoing_end(const pipes_t *pipes, int number) {
    return number >= 0 && (size_t)number < pipes->outgoing.count ? pipes->outgoing.items[number] : nullptr;
}

int pipes_reconnect(pipes_t *pipes, int number) {
    end_t *end = outgoing_end(pipes, number);
    if (end == nullptr) return fail(EINVAL);
    pthread_mutex_lock(&pipes->lock);
    disconnect(pipes, end);
    frames_clear(&end->queue);
    end->retry_ms = 0;
    try_connect(end);
    pthread_mutex_unlock(&pipes->lock);
    wake_background(pipes);
    return 0;
}

enum { FRAME_PARTS = 3 };

/* Queues a frame whose first `written` bytes have already been sent. */
static int queue_frame(pipes_t *pipes, end_t *end, const struct iovec *parts, size_t size, size_t written) {
    frame_t *frame = frame_new(size);
    if (frame == nullptr) {
        /* Disconnect so that the receiver does not mistake the next frame for the remainder of this one. */
        if (written > 0) disconnect(pipes, end);
        return fail(ENOMEM);
    }
    for (size_t at = 0, filled = 0; at < FRAME_PARTS; filled += parts[at++].iov_len)
        memcpy(frame->bytes + filled, parts[at].iov_base, parts[at].iov_len);
    frames_append(&end->queue, frame);
    if (end->queue.count == 1) {
        end->written = written;
        wake_background(pipes);
    }
    return 1;
}

int pipes_send(pipes_t *pipes, int number, struct iovec head, struct iovec body) {
    end_t *end = outgoing_end(pipes, number);
    size_t size = head.iov_len + body.iov_len;
    if (end == nullptr) return fail(EINVAL);
    if (size > FRAME_BYTES_MAX) return fail(EMSGSIZE);
    unsigned char header[ZMTP_HEADER_BYTES_MAX];
    struct iovec parts[FRAME_PARTS] = {{header, zmtp_header(size, header)}, head, body};
    size += parts[0].iov_len;
    int result = 0;
    pthread_mutex_lock(&pipes->lock);
    /* The receiving end usually queues nothing, so the sending end may use the capacity of both ends. */
    if (end->queue.count < 2 * pipes->messages_max) {
        size_t written = end->reader.is_ready && end->queue.count == 0 ? write_parts(end, parts, FRAME_PARTS) : 0;
        result = written == size ? 1 : queue_frame(pipes, end, parts, size, written);
    }
    pthread_mutex_unlock(&pipes->lock);
    return result;
}

static void take_in_turn(pipes_t *pipes, size_t limit, frames_t *messages) {
    for (size_t empty = 0; empty < pipes->incoming.count && messages->count < limit;) {
        end_t *end = pipes->incoming.items[pipes->next_sender++ % pipes->incoming.count];
        /* The background thread stops reading when a queue is full, so wake it now that there will be room. */
        if (pipes->read_ahead_receives > 0 && end->queue.count == pipes->messages_max) wake_background(pipes);
        frame_t *frame = frames_take(&end->queue);
        if (frame != nullptr) frames_append(messages, frame);
        empty = frame ? 0 : empty + 1;
    }
}

static void decide_read_ahead(pipes_t *pipes) {
    bool was_on = pipes->read_ahead_receives > 0;
    if (pipes->bytes_since_receive >= WELL_FILLED_BYTES)
        pipes->read_ahead_receives = READ_AHEAD_RECEIVES;
    else if (was_on)
        pipes->read_ahead_receives--;
    pipes->bytes_since_receive = 0;
    if (was_on != (pipes->read_ahead_receives > 0)) wake_background(pipes);
}

int pipes_receive(pipes_t *pipes, size_t limit, frames_t *messages) {
    struct epoll_event events[EVENTS_MAX];
    pthread_mutex_lock(&pipes->lock);
    int count = epoll_wait(pipes->epoll, events, EVENTS_MAX, 0);
    for (int at = 0; at < count; at++)
        if (events[at].data.ptr != nullptr) read_socket(pipes, events[at].data.ptr);
    int failure = pipes->failure;
    decide_read_ahead(pipes);
    if (!failure) take_in_turn(pipes, limit, messages);
    settle_incoming(pipes);
    pthread_mutex_unlock(&pipes->lock);
    return failure ? fail(failure) : 0;
}

void pipes_close(pipes_t *pipes, int linger_ms) {
    /*
     * Do nothing in a forked child. It has no background thread, and the fork may have happened while that thread was
     * modifying the state.
     */
    if (pipes->owner != getpid()) return;
    pthread_mutex_lock(&pipes->lock);
    pipes->close_at = now_ms() + linger_ms;
    pthread_mutex_unlock(&pipes->lock);
    wake_background(pipes);
    pthread_join(pipes->background, nullptr);
    free_pipes(pipes);
}
