/* Carries an actor's messages over Unix sockets: one PULL end that listens, and a PUSH end for each neighbour.
 *
 * The actor's own thread writes and reads the sockets, so a message wakes one thread. A background thread does what
 * the actor would have to wait for, and sleeps otherwise:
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
 * One thread at a time may call these functions. A forked child may only call `pipes_close`.
 */

#ifndef ZETCD_PIPES_H
#define ZETCD_PIPES_H

#include <sys/uio.h>

#include "zmtp.h"

typedef struct pipes pipes_t;

/* Functions that return an int or a pointer return -1 or NULL after they have set errno. */

/* Listens at `path`, replacing what is there. `messages_max` is the high-water mark of each end of a pipe. */
pipes_t *pipes_open(const char *path, size_t messages_max);
/* Returns a descriptor that is readable while `pipes_receive` has a message, and sometimes without one. */
int pipes_descriptor(const pipes_t *pipes);
/* Returns the number of a new pipe to whoever listens at `path`, now or later. */
int pipes_connect(pipes_t *pipes, const char *path);
/* Drops a pipe's connection and its queue, and connects again. */
int pipes_reconnect(pipes_t *pipes, int number);
/* Sends head and body as one frame. Returns 1, or 0 if the pipe is full. */
int pipes_send(pipes_t *pipes, int number, struct iovec head, struct iovec body);
/* Appends messages, from each sender in turn, until there are `limit` or no more. */
int pipes_receive(pipes_t *pipes, size_t limit, frames_t *messages);
/* Gives queued messages at most this long to leave, and frees everything. */
void pipes_close(pipes_t *pipes, int linger_ms);

#endif
