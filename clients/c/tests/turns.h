/*
 * Lets several threads use one client, so that a dialogue can give commands while a lock waits.
 * Only the thread that has the turn runs. It passes the turn on inside poll(), where the library is between two steps.
 */
#ifndef TURNS_H
#define TURNS_H

/** Give the calling thread the turn. */
void turns_begin(void);

/** Run a function in a thread of its own, which takes turns with the others. */
void turns_spawn(void (*function)(void *), void *argument);

/** Never give a turn again to the threads that were spawned so far. */
void turns_abandon(void);

#endif
