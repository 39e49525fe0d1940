/*
 * Encodes and decodes ZMTP 3.0 (RFC 23) with the NULL mechanism, for ZeroMQ PUSH/PULL sockets. This module performs no
 * I/O.
 */

#ifndef ZETCD_ZMTP_H
#define ZETCD_ZMTP_H

#include <stddef.h>
#include <stdint.h>

enum { ZMTP_GREETING_BYTES = 64, ZMTP_OPENING_BYTES = 92, ZMTP_HEADER_BYTES_MAX = 9 };

typedef enum { ZMTP_PUSH, ZMTP_PULL } zmtp_role_t;
typedef enum { ZMTP_OK, ZMTP_INVALID, ZMTP_NO_MEMORY } zmtp_result_t;

typedef struct frame {
    struct frame *next;
    size_t size;
    unsigned char bytes[];
} frame_t;

/* A queue that owns its frames. A zero-initialized struct is an empty queue. */
typedef struct {
    frame_t *first, *last;
    size_t count;
} frames_t;

frame_t *frame_new(size_t size);
void frames_append(frames_t *frames, frame_t *frame);
/* Removes and returns the first frame, or returns NULL if the queue is empty. The caller must free the frame. */
frame_t *frames_take(frames_t *frames);
void frames_clear(frames_t *frames);

/* The parser state for one connection. To initialize it, set `role` and `frame_bytes_max` and zero the other fields. */
typedef struct {
    /* The role of the local end. A PUSH end does not accept messages. */
    zmtp_role_t role;
    uint64_t frame_bytes_max;
    bool is_greeted;
    /* True once the peer has sent a valid READY, after which messages can be transferred. */
    bool is_ready;
    /* The part of the greeting or frame header that has been received so far. */
    unsigned char header[ZMTP_GREETING_BYTES];
    size_t header_size;
    /* The frame being received, and the number of its bytes received so far. */
    frame_t *frame;
    size_t filled;
    /* The first frame of a message whose last frame has not arrived yet. */
    frame_t *first_part;
} zmtp_reader_t;

/* Writes the greeting and READY command that each end sends at the start of a connection. */
void zmtp_opening(zmtp_role_t role, unsigned char opening[ZMTP_OPENING_BYTES]);
/* Writes the header for a single-frame message and returns the header's length. */
size_t zmtp_header(size_t size, unsigned char header[ZMTP_HEADER_BYTES_MAX]);
/*
 * Parses the input and appends the first frame of each completed message to the queue. After a failure, the reader must
 * be reset before further use.
 */
zmtp_result_t zmtp_read(zmtp_reader_t *reader, const unsigned char *bytes, size_t size, frames_t *messages);
/* Discards any incomplete message and prepares the reader for a new connection. */
void zmtp_reset(zmtp_reader_t *reader);

#endif
