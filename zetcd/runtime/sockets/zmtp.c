/* Encodes and decodes the wire format for ZeroMQ PUSH/PULL sockets. The functions are documented in zmtp.h. */

#include "zmtp.h"

#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

enum { FLAG_MORE = 1, FLAG_LONG = 2, FLAG_COMMAND = 4, FLAGS_KNOWN = 7 };
enum { SIGNATURE_END_AT = 9, MAJOR_AT = 10, MECHANISM_AT = 12, MECHANISM_BYTES = 20 };
/* A READY command contains only the socket type and possibly a few application properties. */
enum { COMMAND_BYTES_MAX = 8192 };

static const char NULL_MECHANISM[MECHANISM_BYTES] = "NULL";
static const char READY[] = "\5READY";
static const char SOCKET_TYPE[] = "Socket-Type";
static const char ROLE_NAMES[][4] = {[ZMTP_PUSH] = {'P', 'U', 'S', 'H'}, [ZMTP_PULL] = {'P', 'U', 'L', 'L'}};

/* --- queues ------------------------------------------------------------------------------------------------- */

frame_t *frame_new(size_t size) {
    size_t bytes;
    frame_t *frame = ckd_add(&bytes, sizeof *frame, size) ? nullptr : malloc(bytes);
    if (frame != nullptr) frame->size = size;
    return frame;
}

void frames_append(frames_t *frames, frame_t *frame) {
    frame->next = nullptr;
    *(frames->first ? &frames->last->next : &frames->first) = frame;
    frames->last = frame;
    frames->count++;
}

frame_t *frames_take(frames_t *frames) {
    frame_t *frame = frames->first;
    if (frame != nullptr) {
        frames->first = frame->next;
        frames->count--;
    }
    return frame;
}

void frames_clear(frames_t *frames) {
    while (frames->first != nullptr) free(frames_take(frames));
}

/* --- writing ------------------------------------------------------------------------------------------------ */

void zmtp_opening(zmtp_role_t role, unsigned char opening[ZMTP_OPENING_BYTES]) {
    static const char ready[] = "\4\32\5READY\13Socket-Type\0\0\0\4";
    static_assert(ZMTP_GREETING_BYTES + sizeof ready - 1 + sizeof *ROLE_NAMES == ZMTP_OPENING_BYTES);
    memset(opening, 0, ZMTP_GREETING_BYTES);
    opening[0] = 0xff;
    opening[SIGNATURE_END_AT] = 0x7f;
    opening[MAJOR_AT] = 3;
    memcpy(opening + MECHANISM_AT, NULL_MECHANISM, MECHANISM_BYTES);
    memcpy(opening + ZMTP_GREETING_BYTES, ready, sizeof ready - 1);
    memcpy(opening + ZMTP_OPENING_BYTES - sizeof *ROLE_NAMES, ROLE_NAMES[role], sizeof *ROLE_NAMES);
}

size_t zmtp_header(size_t size, unsigned char header[ZMTP_HEADER_BYTES_MAX]) {
    size_t length = size > UINT8_MAX ? ZMTP_HEADER_BYTES_MAX : 2;
    header[0] = size > UINT8_MAX ? FLAG_LONG : 0;
    for (size_t at = length - 1; at > 0; at--, size >>= 8) header[at] = (unsigned char)size;
    return length;
}

/* --- reading ------------------------------------------------------------------------------------------------ */

static uint64_t big_endian(const unsigned char *bytes, size_t size) {
    uint64_t number = 0;
    for (size_t at = 0; at < size; at++) number = number << 8 | bytes[at];
    return number;
}

static bool is_greeting(const unsigned char *bytes) {
    return bytes[0] == 0xff && (bytes[SIGNATURE_END_AT] & 1) && bytes[MAJOR_AT] >= 3 &&
           memcmp(bytes + MECHANISM_AT, NULL_MECHANISM, MECHANISM_BYTES) == 0;
}

/* Returns whether a command is a well-formed READY whose socket type is `peer`. */
static bool is_ready_of(const frame_t *command, zmtp_role_t peer) {
    size_t at = sizeof READY - 1;
    if (command->size < at || memcmp(command->bytes, READY, at) != 0) return false;
    bool is_peer = false;
    while (at < command->size) {
        size_t name_size = command->bytes[at++];
        if (command->size - at < name_size + 4) return false;
        const char *name = (const char *)command->bytes + at;
        uint64_t value_size = big_endian(command->bytes + at + name_size, 4);
        at += name_size + 4;
        if (command->size - at < value_size) return false;
        if (name_size == sizeof SOCKET_TYPE - 1 && strncasecmp(name, SOCKET_TYPE, name_size) == 0)
            is_peer = value_size == sizeof *ROLE_NAMES && memcmp(command->bytes + at, ROLE_NAMES[peer], 4) == 0;
        at += value_size;
    }
    return is_peer;
}

static size_t header_size_wanted(const zmtp_reader_t *reader) {
    if (!reader->is_greeted) return ZMTP_GREETING_BYTES;
    return reader->header_size > 0 && (reader->header[0] & FLAG_LONG) ? ZMTP_HEADER_BYTES_MAX : 2;
}

/* Processes a complete greeting or frame header. The flags remain in `header[0]` until the whole frame has arrived. */
static zmtp_result_t end_header(zmtp_reader_t *reader) {
    size_t header_size = reader->header_size;
    reader->header_size = 0;
    if (!reader->is_greeted) {
        reader->is_greeted = true;
        return is_greeting(reader->header) ? ZMTP_OK : ZMTP_INVALID;
    }
    unsigned flags = reader->header[0];
    uint64_t size = big_endian(reader->header + 1, header_size - 1);
    bool is_valid = flags & FLAG_COMMAND
                        ? !(flags & FLAG_MORE) && size <= COMMAND_BYTES_MAX
                        : reader->is_ready && reader->role == ZMTP_PULL && size <= reader->frame_bytes_max;
    if (!is_valid || flags > FLAGS_KNOWN) return ZMTP_INVALID;
    reader->filled = 0;
    reader->frame = frame_new((size_t)size);
    return reader->frame ? ZMTP_OK : ZMTP_NO_MEMORY;
}

static zmtp_result_t end_frame(zmtp_reader_t *reader, frames_t *messages) {
    frame_t *frame = reader->frame;
    reader->frame = nullptr;
    if (reader->header[0] & FLAG_COMMAND) {
        /*
         * Ignore commands after READY, because in ZMTP 3.0 none of them requires a response from a PUSH or PULL socket.
         */
        if (!reader->is_ready)
            reader->is_ready = is_ready_of(frame, reader->role == ZMTP_PUSH ? ZMTP_PULL : ZMTP_PUSH);
        free(frame);
        return reader->is_ready ? ZMTP_OK : ZMTP_INVALID;
    }
    if (reader->first_part == nullptr)
        reader->first_part = frame;
    else
        free(frame);
    if (!(reader->header[0] & FLAG_MORE)) {
        frames_append(messages, reader->first_part);
        reader->first_part = nullptr;
    }
    return ZMTP_OK;
}

/* Copies input until `*filled` reaches `wanted` or the input is exhausted. Returns the number of bytes consumed. */
static size_t fill(unsigned char *target, size_t *filled, size_t wanted, const unsigned char *bytes, size_t size) {
    size_t used = wanted - *filled < size ? wanted - *filled : size;
    memcpy(target + *filled, bytes, used);
    *filled += used;
    return used;
}

zmtp_result_t zmtp_read(zmtp_reader_t *reader, const unsigned char *bytes, size_t size, frames_t *messages) {
    zmtp_result_t result = ZMTP_OK;
    for (size_t at = 0; at < size && result == ZMTP_OK;) {
        if (reader->frame != nullptr) {
            at += fill(reader->frame->bytes, &reader->filled, reader->frame->size, bytes + at, size - at);
        } else {
            at += fill(reader->header, &reader->header_size, header_size_wanted(reader), bytes + at, size - at);
            if (reader->header_size == header_size_wanted(reader)) result = end_header(reader);
        }
        if (reader->frame != nullptr && reader->filled == reader->frame->size) result = end_frame(reader, messages);
    }
    return result;
}

void zmtp_reset(zmtp_reader_t *reader) {
    free(reader->frame);
    free(reader->first_part);
    *reader = (zmtp_reader_t){.role = reader->role, .frame_bytes_max = reader->frame_bytes_max};
}
