/* Reads and writes the bytes of a ZeroMQ pipeline: ZMTP 3.0 (RFC 23) with the NULL mechanism. It does no I/O. */

#ifndef ZETCD_ZMTP_H
#define ZETCD_ZMTP_H

#include <stdbool.h>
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

/* A queue that owns its frames. All zero is empty. */
typedef struct {
    frame_t *first, *last;
    size_t count;
} frames_t;

frame_t *frame_new(size_t size);
void frames_append(frames_t *frames, frame_t *frame);
/* Returns the first frame, which the caller frees; NULL if there is none. */
frame_t *frames_take(frames_t *frames);
void frames_clear(frames_t *frames);

/* The state of one connection's input. Set `role` and `frame_bytes_max`; the rest starts as zero. */
typedef struct {
    /* Of this end. A PUSH end accepts no messages. */
    zmtp_role_t role;
    uint64_t frame_bytes_max;
    bool is_greeted;
    /* The peer has sent a valid READY, so messages may flow. */
    bool is_ready;
    /* The greeting or a frame's header, as far as it has arrived. */
    unsigned char header[ZMTP_GREETING_BYTES];
    size_t header_size;
    /* The frame that is arriving, and how many of its bytes are there. */
    frame_t *frame;
    size_t filled;
    /* The first frame of a message whose last frame has not arrived yet. */
    frame_t *first_part;
} zmtp_reader_t;

/* Writes what an end sends first: its greeting and READY. */
void zmtp_opening(zmtp_role_t role, unsigned char opening[ZMTP_OPENING_BYTES]);
/* Writes the header of a message of one frame, and returns its length. */
size_t zmtp_header(size_t size, unsigned char header[ZMTP_HEADER_BYTES_MAX]);
/* Appends the first frame of each message that these bytes complete. After a failure, only reset the reader. */
zmtp_result_t zmtp_read(zmtp_reader_t *reader, const unsigned char *bytes, size_t size, frames_t *messages);
/* Drops an incomplete message, and prepares for a new connection. */
void zmtp_reset(zmtp_reader_t *reader);

#endif
