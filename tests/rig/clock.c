/* A preloaded library that shifts the wall clock by the seconds in the file WALL_CLOCK_FILE; see clock.py. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

static int (*real_clock_gettime)(clockid_t, struct timespec *);
static const volatile int64_t *ahead_seconds;

[[gnu::constructor]] static void map_file(void) {
    int file = open(getenv("WALL_CLOCK_FILE"), O_RDONLY);
    ahead_seconds = mmap(nullptr, sizeof *ahead_seconds, PROT_READ, MAP_SHARED, file, 0);
    if (ahead_seconds == MAP_FAILED) abort();
    close(file);
    real_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
}

int clock_gettime(clockid_t id, struct timespec *now) {
    int result = real_clock_gettime(id, now);
    if (result == 0 && (id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE)) now->tv_sec += *ahead_seconds;
    return result;
}

/* OpenSSL checks certificates with this one. */
time_t time(time_t *copy) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (copy) *copy = now.tv_sec;
    return now.tv_sec;
}
