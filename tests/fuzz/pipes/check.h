/* What both programs need: a check that names its seed, and seeded random numbers. */

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

static uint64_t seed;

#define CHECK(condition) ((condition) ? (void)0 : failed(__FILE__, __LINE__, #condition))

static void failed(const char *file, int line, const char *condition) {
    fprintf(stderr, "%s:%d: seed %" PRIu64 ": %s\n", file, line, seed, condition);
    abort();
}

/* Returns a number below `bound`, from the upper bits of a linear congruential generator. */
static size_t below(uint64_t *state, size_t bound) {
    *state = *state * 6364136223846793005u + 1442695040888963407u;
    return (size_t)(*state >> 33) % bound;
}

/* Runs `one` for the seeds that the command line names: the first, and how many. */
static int for_seeds(char **arguments, void (*one)(void)) {
    uint64_t first = strtoull(arguments[1], nullptr, 10), count = strtoull(arguments[2], nullptr, 10);
    for (seed = first; seed < first + count; seed++) one();
    printf("%" PRIu64 " seeds passed\n", count);
    return 0;
}
