/* slow_sync FILE COMMAND...: becomes COMMAND, with every sync of it and of its children delayed.
 *
 * A seccomp filter hands fdatasync, fsync and a synchronous pwritev2 to a notifier process, which lets them continue
 * after the delay. It cannot see O_DSYNC on an open file; tests/integration/test_bench.py shows that no put escapes.
 * FILE holds two 64-bit numbers: the delay in microseconds, which may change at any time, and
 * the count of calls so far. It needs Linux 5.5, and no privilege.
 */

#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

/* Of Linux 5.19, so older headers lack it. Without it, a signal makes a call start its delay again. */
enum { WAIT_KILLABLE_RECV = 1 << 5 };
enum { HELD_MAX = 64, MICROSECONDS = 1000000 };

typedef struct {
    uint64_t delay, calls;
} control_t;

typedef struct {
    uint64_t id;
    int64_t due;
} held_t;

static int64_t now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (int64_t)time.tv_sec * MICROSECONDS + time.tv_nsec / 1000;
}

#define IF_CALL(call, action) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, call, 0, 1), BPF_STMT(BPF_RET | BPF_K, action)
/* The flags are in the low half of an argument, which comes first on x86-64 and aarch64. */
#define IF_FLAG(call, argument, flags, action)                                         \
    BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, call, 0, 4),                                   \
    BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[argument])), \
    BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, flags, 0, 1),                                 \
    BPF_STMT(BPF_RET | BPF_K, action),                                                 \
    BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)

static int install_filter(void) {
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        IF_CALL(SYS_fdatasync, SECCOMP_RET_USER_NOTIF),
        IF_CALL(SYS_fsync, SECCOMP_RET_USER_NOTIF),
        IF_FLAG(SYS_pwritev2, 5, RWF_DSYNC | RWF_SYNC, SECCOMP_RET_USER_NOTIF),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
    /* Some kernels would turn on a mitigation for filtered processes, which slows all their code. */
    unsigned flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) < 0) err(1, "no_new_privs");
    long listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags | WAIT_KILLABLE_RECV, &program);
    if (listener < 0 && errno == EINVAL) listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &program);
    if (listener < 0) err(1, "seccomp");
    return (int)listener;
}

/* Lets the calls that are due continue. Returns the microseconds until the next one is due, or -1. */
static int64_t release(int listener, held_t *held, size_t *count) {
    int64_t time = now(), next = -1;
    for (size_t at = 0; at < *count;) {
        if (held[at].due > time) {
            if (next < 0 || held[at].due - time < next) next = held[at].due - time;
            at++;
            continue;
        }
        struct seccomp_notif_resp response = {.id = held[at].id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
        /* ENOENT: the caller was killed meanwhile. */
        if (ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response) < 0 && errno != ENOENT) err(1, "continue");
        held[at] = held[--*count];
    }
    return next;
}

/* Calls of several threads are delayed side by side, as a disk with a queue would. Ends with the command. */
static void notify(int listener, int command, volatile control_t *control) {
    held_t held[HELD_MAX];
    size_t count = 0;
    prctl(PR_SET_TIMERSLACK, 1, 0, 0, 0);
    for (;;) {
        int64_t next = release(listener, held, &count);
        struct timespec wait = {next / MICROSECONDS, next % MICROSECONDS * 1000};
        struct pollfd polled[] = {{command, POLLIN, 0}, {count < HELD_MAX ? listener : -1, POLLIN, 0}};
        if (ppoll(polled, 2, next < 0 ? nullptr : &wait, nullptr) <= 0) continue;
        if (polled[0].revents) _exit(0);
        struct seccomp_notif call;
        memset(&call, 0, sizeof call);
        if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) < 0) continue;
        held[count++] = (held_t){call.id, now() + (int64_t)control->delay};
        control->calls++;
    }
}

int main(int count, char **arguments) {
    if (count < 3) errx(2, "usage: slow_sync FILE COMMAND...");
    int file = open(arguments[1], O_RDWR | O_CLOEXEC);
    if (file < 0) err(1, "%s", arguments[1]);
    control_t *control = mmap(nullptr, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    int command = (int)syscall(SYS_pidfd_open, getpid(), 0);
    if (control == MAP_FAILED || command < 0) err(1, "mmap or pidfd_open");
    int listener = install_filter(), status;
    /* Two forks, so that the notifier is no child of the command, and its CPU does not count as the command's. */
    pid_t child = fork();
    if (child == 0) {
        pid_t notifier = fork();
        if (notifier == 0) notify(listener, command, control);
        _exit(notifier < 0);
    }
    if (child < 0 || waitpid(child, &status, 0) < 0 || status != 0) errx(1, "the notifier did not start");
    execvp(arguments[2], arguments + 2);
    err(1, "%s", arguments[2]);
}
