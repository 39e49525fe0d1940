/* device IMAGE_FD FILE UNDO...: serves an image as the FUSE file FILE, on which device.py puts a loop device.
 *
 * Each line of standard input is "MODE LATENCY REQUESTS_PER_SECOND BYTES_PER_SECOND FLUSH_LATENCY LIFETIME"; 0 means no limit.
 * The answer is the number of requests, written bytes and flushes so far. When the input ends, or LIFETIME seconds pass without
 * another line, the device becomes healthy, serves the command UNDO, and exits. So no fault outlives its owner.
 *
 * The device has a volatile write cache: a power loss reverts every write since the last flush.
 *
 * dm-delay and dm-flakey need the device mapper, which many small virtual machines lack. A cgroup's io.max can limit
 * rates, but cannot add latency or inject errors.
 */

#define _GNU_SOURCE
#define FUSE_USE_VERSION 31
#include <err.h>
#include <errno.h>
#include <fuse_lowlevel.h>
#include <math.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum mode { WORKING, STALLED, FAILING, POWERLESS };
enum kind { READ, WRITE, FLUSH };
enum { QUEUE_DEPTH = 64 };

struct request {
    struct request *next;
    fuse_req_t handle;
    enum kind kind;
    double arrival;
    off_t offset;
    size_t size;
    char bytes[];
};

static int image, mode;
static double latency, request_rate, byte_rate, flush_latency, expiry = INFINITY;
static unsigned long requests, written, flushes;
/* The time at which the limits let the last completed request pass. */
static double passed;
static struct request *queue, **queue_end = &queue;
/* The bytes that unflushed writes have replaced, newest first. */
static struct request *replaced;

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static struct request *new_request(fuse_req_t handle, enum kind kind, off_t offset, size_t size) {
    struct request *request = malloc(sizeof *request + size);
    if (!request) err(1, "cannot hold a request");
    *request = (struct request){nullptr, handle, kind, now(), offset, size};
    return request;
}

static void load(struct request *request) {
    if (pread(image, request->bytes, request->size, request->offset) < 0) err(1, "cannot read the image");
}

static void store(const struct request *request) {
    if (pwrite(image, request->bytes, request->size, request->offset) != (ssize_t)request->size) err(1, "cannot write the image");
}

static void empty_cache(int is_lost) {
    while (replaced) {
        struct request *old = replaced;
        replaced = old->next;
        if (is_lost) store(old);
        free(old);
    }
}

static void complete(struct request *request) {
    if (mode != WORKING) {
        fuse_reply_err(request->handle, EIO);
    } else if (request->kind == FLUSH) {
        flushes++;
        empty_cache(0);
        fuse_reply_err(request->handle, 0);
    } else if (request->kind == READ) {
        requests++;
        load(request);
        fuse_reply_buf(request->handle, request->bytes, request->size);
    } else {
        struct request *old = new_request(nullptr, WRITE, request->offset, request->size);
        load(old);
        old->next = replaced;
        replaced = old;
        store(request);
        requests++;
        written += request->size;
        fuse_reply_write(request->handle, request->size);
    }
    free(request);
}

/* Completes the requests that are due, and returns when the next one is. Latencies overlap; the limits are shared. */
static double complete_due(void) {
    while (queue && mode != STALLED) {
        struct request *first = queue;
        if (mode == WORKING && first->kind != FLUSH) {
            double cost = fmax(request_rate ? 1 / request_rate : 0, byte_rate ? first->size / byte_rate : 0);
            double passes = fmax(passed + cost, first->arrival);
            if (passes + latency > now()) return passes + latency;
            passed = passes;
        } else if (mode == WORKING && first->arrival + flush_latency > now()) {
            return first->arrival + flush_latency;
        }
        queue = first->next;
        if (!queue) queue_end = &queue;
        complete(first);
    }
    return INFINITY;
}

static struct request *enqueue(struct request *request) {
    *queue_end = request;
    queue_end = &request->next;
    return request;
}

static void on_init(void *unused, struct fuse_conn_info *connection) {
    connection->max_background = connection->congestion_threshold = QUEUE_DEPTH;
}

static void on_getattr(fuse_req_t handle, fuse_ino_t inode, struct fuse_file_info *file) {
    struct stat status = {.st_ino = inode, .st_mode = S_IFREG | 0600, .st_nlink = 1, .st_size = lseek(image, 0, SEEK_END)};
    fuse_reply_attr(handle, &status, 86400);
}

static void on_read(fuse_req_t handle, fuse_ino_t inode, size_t size, off_t offset, struct fuse_file_info *file) {
    enqueue(new_request(handle, READ, offset, size));
}

static void on_write(fuse_req_t handle, fuse_ino_t inode, const char *bytes, size_t size, off_t offset, struct fuse_file_info *file) {
    memcpy(enqueue(new_request(handle, WRITE, offset, size))->bytes, bytes, size);
}

/* A flush that has a latency also waits for earlier requests. Otherwise, it completes at once. */
static void on_fsync(fuse_req_t handle, fuse_ino_t inode, int only_data, struct fuse_file_info *file) {
    struct request *flush = new_request(handle, FLUSH, 0, 0);
    if (mode == STALLED || flush_latency) enqueue(flush);
    else complete(flush);
}

static void set_mode(int wanted) {
    if (mode != POWERLESS) mode = wanted;
    if (mode == POWERLESS) empty_cache(1);
    complete_due();
}

/* Obeys one line of the input; returns 0 at its end. */
static int obey(void) {
    int wanted;
    double lifetime;
    if (scanf("%d %lf %lf %lf %lf %lf", &wanted, &latency, &request_rate, &byte_rate, &flush_latency, &lifetime) != 6) return 0;
    expiry = lifetime ? now() + lifetime : INFINITY;
    set_mode(wanted);
    dprintf(STDOUT_FILENO, "%lu %lu %lu\n", requests, written, flushes);
    return 1;
}

static pid_t start_undoing(char **command) {
    pid_t child;
    latency = request_rate = byte_rate = flush_latency = 0;
    set_mode(WORKING);
    if (posix_spawnp(&child, command[0], nullptr, nullptr, command, environ)) errx(1, "cannot run %s", command[0]);
    return child;
}

int main(int count, char **words) {
    static const struct fuse_lowlevel_ops operations = {
        .init = on_init, .getattr = on_getattr, .read = on_read, .write = on_write, .fsync = on_fsync};
    if (count < 4) errx(2, "usage: device IMAGE_FD FILE UNDO...");
    signal(SIGPIPE, SIG_IGN);
    signal(SIGTERM, SIG_IGN);
    image = atoi(words[1]);
    struct fuse_args arguments = FUSE_ARGS_INIT(1, words);
    struct fuse_session *session = fuse_session_new(&arguments, &operations, sizeof operations, nullptr);
    if (!session || fuse_session_mount(session, words[2])) return 1;

    struct pollfd inputs[] = {{fuse_session_fd(session), POLLIN}, {STDIN_FILENO, POLLIN}};
    struct fuse_buf buffer = {};
    pid_t undoing = 0;
    while (!undoing || !waitpid(undoing, nullptr, WNOHANG)) {
        double due = complete_due(), wait = fmax(0, fmin(due - now(), undoing ? 0.01 : 0.5));
        if (ppoll(inputs, 2, &(struct timespec){0, wait * 1e9}, nullptr) < 0) continue;
        if (inputs[0].revents) {
            if (fuse_session_receive_buf(session, &buffer) > 0) fuse_session_process_buf(session, &buffer);
            if (fuse_session_exited(session)) inputs[0].fd = -1;
        }
        if (!undoing && (now() > expiry || (inputs[1].revents && !obey()))) {
            inputs[1].fd = -1;
            undoing = start_undoing(words + 3);
        }
    }
    return 0;
}
