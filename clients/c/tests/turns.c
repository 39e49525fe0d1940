/* The linker option --wrap=poll redirects calls to poll() to this file. */
#include "turns.h"

#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

/* Wake up at least this often, because another thread may have received the response that this one is waiting for. */
enum { POLL_MS_MAX = 10 };

typedef struct job {
    void (*function)(void *);
    void *argument;
    int generation;
} job;

int __real_poll(struct pollfd *fds, nfds_t count, int timeout_ms);
int __wrap_poll(struct pollfd *fds, nfds_t count, int timeout_ms);

static pthread_mutex_t turn = PTHREAD_MUTEX_INITIALIZER;
static int generation;
static int jobs_count;
/** False in lease threads, which use their own clients. */
static thread_local bool takes_turns;
static thread_local const job *own_job;

static void take_turn(void)
{
    pthread_mutex_lock(&turn);
    if (own_job == nullptr || own_job->generation == generation)
        return;
    pthread_mutex_unlock(&turn);
    for (;;)
        pause();
}

int __wrap_poll(struct pollfd *fds, nfds_t count, int timeout_ms)
{
    if (!takes_turns)
        return __real_poll(fds, count, timeout_ms);
    bool is_too_long = jobs_count > 0 && (timeout_ms < 0 || timeout_ms > POLL_MS_MAX);
    pthread_mutex_unlock(&turn);
    int result = __real_poll(fds, count, is_too_long ? POLL_MS_MAX : timeout_ms);
    take_turn();
    return result;
}

void turns_begin(void)
{
    takes_turns = true;
    take_turn();
}

static void *run(void *context)
{
    own_job = context;
    turns_begin();
    own_job->function(own_job->argument);
    jobs_count--;
    pthread_mutex_unlock(&turn);
    free(context);
    return nullptr;
}

void turns_spawn(void (*function)(void *), void *argument)
{
    pthread_t thread;
    job *made = malloc(sizeof(*made));
    if (made == nullptr)
        abort();
    *made = (job){function, argument, generation};
    jobs_count++;
    if (pthread_create(&thread, nullptr, run, made) != 0 || pthread_detach(thread) != 0)
        abort();
}

void turns_abandon(void)
{
    generation++;
    jobs_count = 0;
}
