/*
 * Lets several threads share one client, so that a conformance dialogue can issue commands while a lock call is
 * blocked. Only one thread runs at a time. It yields inside poll(), where the library is between steps.
 */
#ifndef TURNS_H
#define TURNS_H

/** Register the calling thread for cooperative scheduling, and wait until it may run. */
void turns_begin(void);

/** Run a function in a new thread that takes turns with the other threads. */
void turns_spawn(void (*function)(void *), void *argument);

/** Permanently suspend all threads that have been spawned so far. */
void turns_abandon(void);

#endif
