/*
 * ZeroMQ's automatic reconnection is not used, because each connection is a new session and only session.c starts
 * sessions. The descriptor exposed to event loops never changes, because it is an epoll set that wraps ZeroMQ's
 * descriptors and a timer.
 */
#include "transport.h"

#include <errno.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#include "client.h"

enum {
    EVENTS = ZMQ_EVENT_DISCONNECTED | ZMQ_EVENT_CLOSED | ZMQ_EVENT_HANDSHAKE_FAILED_NO_DETAIL |
             ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL | ZMQ_EVENT_HANDSHAKE_FAILED_AUTH | ZMQ_EVENT_HANDSHAKE_SUCCEEDED,
    /* Probe the endpoint if the handshake takes longer than this. */
    HANDSHAKE_TIME = 250,
    /* Extra receive queue capacity beyond the expected responses, for pings, partial ranges and late responses. */
    SPARE_FRAMES = 4096,
    /* Number of frames to read between updates of the receive queue limit. */
    LIMIT_STEP = 4096,
    /* The queue limit is a 31-bit value that counts all frames on a connection. These caps keep it from overflowing. */
    CONNECTION_FRAMES_MAX = 2000000000,
    OWED_FRAMES_MAX = 100000000
};

int64_t clock_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static bool watch_fd(const transport *link, int fd)
{
    struct epoll_event event = {.events = EPOLLIN};
    return epoll_ctl(link->poll_fd, EPOLL_CTL_ADD, fd, &event) == 0;
}

bool transport_init(transport *link, zetcd_error *error)
{
    link->armed_at = link->probe_at = FAR;
    link->context = zmq_ctx_new();
    link->poll_fd = epoll_create1(EPOLL_CLOEXEC);
    link->timer_fd = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
    if (link->context != nullptr && link->poll_fd >= 0 && link->timer_fd >= 0 && watch_fd(link, link->timer_fd))
        return true;
    set_not_connected(error, "no socket can be made", strerror(errno));
    return false;
}

void transport_free(transport *link)
{
    transport_shut(link, 50);
    if (link->context != nullptr)
        zmq_ctx_term(link->context);
    if (link->timer_fd >= 0)
        close(link->timer_fd);
    if (link->poll_fd >= 0)
        close(link->poll_fd);
}

static int fd_of(void *socket)
{
    int fd = -1;
    size_t size = sizeof(fd);
    return zmq_getsockopt(socket, ZMQ_FD, &fd, &size) == 0 ? fd : -1;
}

static bool set_int(void *socket, int option, int value)
{
    return zmq_setsockopt(socket, option, &value, sizeof(value)) == 0;
}

static bool fail(transport *link, const char *what, const char *detail)
{
    if (snprintf(link->failure, sizeof(link->failure), "%s: %s", what, detail) < 0)
        link->failure[0] = 0;
    return false;
}

/**
 * Set the receive queue limit for the next LIMIT_STEP frames. libzmq can abort when it resumes a connection whose
 * queue was full. It resumes once the number of frames read reaches half of the limit, so that point must not fall
 * within the next LIMIT_STEP frames. See "The receive queue of libzmq" in docs/reference/protocol.md.
 */
static bool move_limit(transport *link)
{
    if (link->frames_read >= CONNECTION_FRAMES_MAX)
        return fail(link, "the connection has reached its limit", "2000000000 frames");
    int64_t end = link->frames_read + LIMIT_STEP;
    int64_t limit = end + SPARE_FRAMES + link->owed_peak;
    if (limit > 2 * link->frames_read && limit <= 2 * end)
        limit = 2 * end + 1;
    return set_int(link->socket, ZMQ_RCVHWM, (int)limit);
}

void transport_expect(transport *link, size_t requests, size_t watches)
{
    int64_t owed = (int64_t)requests + (int64_t)watches * CREDIT_MESSAGES;
    if (link->socket == nullptr || owed <= link->owed_peak)
        return;
    link->owed_peak = owed < OWED_FRAMES_MAX ? owed : OWED_FRAMES_MAX;
    move_limit(link);
}

/*
 * A reconnect interval long enough to effectively disable reconnection. Using -1 instead would make ZeroMQ drop unread
 * frames, such as GOAWAY, on disconnect.
 */
enum { NEVER_MS = INT32_MAX / 4 };

static bool set_options(transport *link, const char *url, const zetcd_options *options)
{
    void *socket = link->socket;
    /* The send queue needs no limit, because the server's cap on in-flight requests already bounds it. */
    bool is_set = set_int(socket, ZMQ_SNDHWM, 0) && move_limit(link) && set_int(socket, ZMQ_LINGER, 0) &&
                  set_int(socket, ZMQ_RECONNECT_IVL, NEVER_MS) && set_int(socket, ZMQ_TCP_KEEPALIVE, 1) &&
                  set_int(socket, ZMQ_IPV6, strchr(url, '[') != nullptr) &&
                  zmq_setsockopt(socket, ZMQ_MAXMSGSIZE, &options->frame_bytes_max, sizeof(int64_t)) == 0;
    return is_set || fail(link, "a socket cannot be set up", zmq_strerror(zmq_errno()));
}

static bool open_monitor(transport *link)
{
    char address[64];
    snprintf(address, sizeof(address), "inproc://monitor-%p-%u", (void *)link, ++link->number);
    return zmq_socket_monitor(link->socket, address, EVENTS) == 0 &&
           (link->monitor = zmq_socket(link->context, ZMQ_PAIR)) != nullptr && set_int(link->monitor, ZMQ_LINGER, 0) &&
           zmq_connect(link->monitor, address) == 0 && watch_fd(link, fd_of(link->monitor)) &&
           watch_fd(link, fd_of(link->socket));
}

void transport_open(transport *link, const char *url, key_trial *trial, const zetcd_options *options)
{
    transport_shut(link, 0);
    link->url = url;
    link->trial = trial;
    link->is_handshaken = link->is_rejected = false;
    link->probe_at = clock_ms() + HANDSHAKE_TIME;
    link->frames_read = link->owed_peak = 0;
    link->socket = zmq_socket(link->context, ZMQ_DEALER);
    if (link->socket == nullptr || !open_monitor(link)) {
        fail(link, "no socket can be made", zmq_strerror(zmq_errno()));
        return;
    }
    if (!set_options(link, url, options))
        return;
    if (link->keys.servers_count > 0 && !keys_set(&link->keys, trial, link->socket))
        fail(link, "this libzmq cannot encrypt", zmq_strerror(zmq_errno()));
    else if (zmq_connect(link->socket, url) != 0)
        fail(link, "cannot connect", zmq_strerror(zmq_errno()));
}

static void close_socket(const transport *link, void *socket, int linger_ms)
{
    /* Remove the descriptor from the epoll set now, because ZeroMQ closes it later in a background thread. */
    epoll_ctl(link->poll_fd, EPOLL_CTL_DEL, fd_of(socket), nullptr);
    set_int(socket, ZMQ_LINGER, linger_ms);
    zmq_close(socket);
}

bool transport_begin_probe(transport *link)
{
    void *socket = zmq_socket(link->context, ZMQ_STREAM);
    link->probe = (probe){.socket = socket};
    return socket != nullptr && set_int(socket, ZMQ_RECONNECT_IVL, NEVER_MS) &&
           set_int(socket, ZMQ_IPV6, strchr(link->url, '[') != nullptr) && watch_fd(link, fd_of(socket)) &&
           zmq_connect(socket, link->url) == 0;
}

void transport_end_probe(transport *link)
{
    if (link->probe.socket != nullptr)
        close_socket(link, link->probe.socket, 0);
    link->probe.socket = nullptr;
    link->probe_at = FAR;
}

void transport_shut(transport *link, int linger_ms)
{
    transport_end_probe(link);
    link->failure[0] = 0;
    if (link->socket != nullptr)
        zmq_socket_monitor(link->socket, nullptr, 0);
    if (link->monitor != nullptr)
        close_socket(link, link->monitor, 0);
    if (link->socket != nullptr)
        close_socket(link, link->socket, linger_ms);
    link->socket = link->monitor = nullptr;
}

static void write_number(uint8_t *place, uint64_t value, int bytes)
{
    for (int i = 0; i < bytes; i++)
        place[i] = (uint8_t)(value >> (8 * (bytes - 1 - i)));
}

bool transport_send(transport *link, int type, uint64_t id, uint32_t deadline_ms, const void *body, size_t size)
{
    if (link->socket == nullptr || link->failure[0] != 0)
        return false;
    zmq_msg_t frame;
    if (zmq_msg_init_size(&frame, HEADER_BYTES + size) != 0)
        return fail(link, "a frame cannot be sent", zmq_strerror(zmq_errno()));
    uint8_t *bytes = zmq_msg_data(&frame);
    bytes[0] = FRAME_MAGIC;
    bytes[1] = FRAME_MAJOR;
    bytes[2] = (uint8_t)type;
    bytes[3] = 0;
    write_number(bytes + 4, id, 8);
    write_number(bytes + 12, deadline_ms, 4);
    if (size > 0)
        memcpy(bytes + HEADER_BYTES, body, size);
    if (zmq_msg_send(&frame, link->socket, ZMQ_DONTWAIT) >= 0)
        return true;
    zmq_msg_close(&frame);
    /*
     * The send queue is unbounded, so EAGAIN means that the connection is gone. The monitor will report this shortly.
     */
    return zmq_errno() == EAGAIN ? false : fail(link, "a frame cannot be sent", zmq_strerror(zmq_errno()));
}

int transport_receive(transport *link, zmq_msg_t *frame)
{
    if (link->socket == nullptr || zmq_msg_recv(frame, link->socket, ZMQ_DONTWAIT) < 0)
        return 0;
    if (++link->frames_read % LIMIT_STEP == 0)
        move_limit(link);
    if (!zmq_msg_more(frame))
        return 1;
    while (zmq_msg_more(frame) && zmq_msg_recv(frame, link->socket, ZMQ_DONTWAIT) >= 0)
        continue;
    return -1;
}

bool transport_has_input(transport *link)
{
    int events = 0;
    size_t size = sizeof(events);
    return link->socket != nullptr && zmq_getsockopt(link->socket, ZMQ_EVENTS, &events, &size) == 0 &&
           (events & ZMQ_POLLIN) != 0;
}

void transport_arm(transport *link, int64_t at, int64_t now)
{
    /*
     * If the timer is already set to fire sooner, leave it. An early wakeup costs only an extra step, whereas rearming
     * costs a system call.
     */
    if (at >= link->armed_at && link->armed_at > now)
        return;
    struct itimerspec due = {{0, 0}, {0, 0}};
    if (at != FAR) {
        int64_t moment = at > 0 ? at : 1;
        due.it_value.tv_sec = moment / 1000;
        due.it_value.tv_nsec = moment % 1000 * 1000000;
    }
    if (timerfd_settime(link->timer_fd, TFD_TIMER_ABSTIME, &due, nullptr) == 0)
        link->armed_at = at;
}
