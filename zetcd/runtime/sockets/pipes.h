/* Transports an actor's messages over Unix sockets, using one listening PULL end and one PUSH end per neighbour.
 *
 * The actor's own thread reads and writes the sockets, so each message wakes only one thread. A background thread
 * handles the work that would block the actor, and otherwise sleeps:
 *
 *   - It accepts, connects again, and completes handshakes.
 *   - It writes what a full socket did not take, even while the actor computes or waits for a disk.
 *   - It reads ahead once the actor has found its sockets well filled. So wal gets everything that arrives during a
 *     slow fdatasync as one batch, and a large message does not take one turn for each socket buffer.
 *
 * Invariants
 *   - Only `pipes_close` waits for another process. The lock is never held across a wait.
 *   - A message is delivered whole or not at all, and in the order of its connection.
 *
 * Only one thread at a time may call these functions. A forked child may only call `pipes_close`.
 */

#ifndef ZETCD_PIPES_H
#define ZETCD_PIPES_H

#include <sys/uio.h>

#include "zmtp.h"

typedef struct pipes pipes_t;

/* On failure, functions that return an int or a pointer set errno and return -1 or NULL, respectively. */

/* Listens on `path`, replacing any existing file. `messages_max` is the high-water mark for each end of a pipe. */
pipes_t *pipes_open(const char *path, size_t messages_max);
/*
 * Returns a descriptor that is readable whenever `pipes_receive` would return a message. Spurious wakeups are possible.
 */
int pipes_descriptor(const pipes_t *pipes);
/* Creates a pipe to the listener at `path` and returns the pipe's number. The listener does not have to exist yet. */
int pipes_connect(pipes_t *pipes, const char *path);
/* Closes a pipe's connection, discards its queued messages and reconnects. */
int pipes_reconnect(pipes_t *pipes, int number);
/* Sends head and body as a single frame. Returns 1 on success, or 0 if the pipe is full. */
int pipes_send(pipes_t *pipes, int number, struct iovec head, struct iovec body);
/*
 * Appends received messages, taking them from the senders in round-robin order, until `limit` is reached or none
 * remain.
 */
int pipes_receive(pipes_t *pipes, size_t limit, frames_t *messages);
/* Waits up to linger_ms for queued messages to be sent, then frees all resources. */
void pipes_close(pipes_t *pipes, int linger_ms);

#endif
