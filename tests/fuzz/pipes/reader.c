/* Feeds the ZMTP reader valid and mutated streams.
 *
 * A valid stream must give back its messages. Any stream must give the same result however it is cut into reads.
 */

#include <string.h>

#include "check.h"
#include "zmtp.h"

enum { STREAM_BYTES_MAX = 16384, FRAMES_MAX = 8, FRAME_BYTES_MAX = 1024, MORE = 1, COMMAND = 4 };

typedef struct {
    unsigned char bytes[STREAM_BYTES_MAX];
    size_t size;
} stream_t;

static uint64_t rng;

/* Writes a valid stream of a `role` end, and the messages that it holds. */
static void write_stream(stream_t *stream, zmtp_role_t role, frames_t *messages) {
    static const size_t sizes[] = {0, 1, 12, 254, 255, 256, 257, FRAME_BYTES_MAX};
    zmtp_opening(role, stream->bytes);
    stream->size = ZMTP_OPENING_BYTES;
    bool is_first = true;
    for (size_t left = below(&rng, FRAMES_MAX); left > 0; left--) {
        size_t size = sizes[below(&rng, sizeof sizes / sizeof *sizes)];
        bool is_command = role == ZMTP_PULL || (is_first && below(&rng, 8) == 0);
        bool has_more = !is_command && left > 1 && below(&rng, 4) == 0;
        unsigned char *header = stream->bytes + stream->size, *body = header + zmtp_header(size, header);
        *header |= (is_command ? COMMAND : 0) | (has_more ? MORE : 0);
        for (size_t at = 0; at < size; at++) body[at] = (unsigned char)below(&rng, 256);
        stream->size = (size_t)(body + size - stream->bytes);
        if (is_first && !is_command) {
            frames_append(messages, frame_new(size));
            memcpy(messages->last->bytes, body, size);
        }
        is_first = !has_more;
    }
}

static void mutate(stream_t *stream) {
    static const unsigned char edges[] = {0, 1, 2, 3, 4, 5, 6, 7, 8, 11, 26, 0x7f, 0x80, 0xff};
    /* Half of the changes hit READY and the first header, where the lengths are. */
    size_t at = below(&rng, 2) ? ZMTP_GREETING_BYTES + below(&rng, 40) : below(&rng, stream->size + 1);
    if (at >= stream->size) return;
    size_t span = below(&rng, stream->size - at < 32 ? stream->size - at : 32) + 1;
    switch (below(&rng, 6)) {
    case 0: stream->bytes[at] ^= (unsigned char)(1u << below(&rng, 8)); break;
    case 1: stream->bytes[at] = edges[below(&rng, sizeof edges)]; break;
    case 2: memset(stream->bytes + at, edges[below(&rng, sizeof edges)], span); break;
    case 3: stream->size = at; break;
    case 4:
        memmove(stream->bytes + at, stream->bytes + at + span, stream->size - at - span);
        stream->size -= span;
        break;
    default:
        memmove(stream->bytes + at + span, stream->bytes + at, stream->size - at);
        stream->size += span;
    }
}

/* Each read has an allocation of its own, so that the sanitizer sees an access beyond it. */
static zmtp_result_t read_stream(const stream_t *stream, zmtp_role_t role, bool is_cut, frames_t *messages) {
    zmtp_reader_t reader = {.role = role, .frame_bytes_max = FRAME_BYTES_MAX};
    zmtp_result_t result = ZMTP_OK;
    for (size_t at = 0, size; at < stream->size && result == ZMTP_OK; at += size) {
        size = is_cut ? 1 + below(&rng, below(&rng, 2) ? 4 : 400) : stream->size;
        if (size > stream->size - at) size = stream->size - at;
        unsigned char *part = malloc(size);
        CHECK(part != nullptr);
        result = zmtp_read(&reader, memcpy(part, stream->bytes + at, size), size, messages);
        free(part);
    }
    CHECK(messages->count == 0 || (reader.is_ready && role == ZMTP_PULL));
    zmtp_reset(&reader);
    return result;
}

static void check_same_and_clear(frames_t *one, frames_t *other) {
    CHECK(one->count == other->count);
    for (const frame_t *a = one->first, *b = other->first; a != nullptr; a = a->next, b = b->next)
        CHECK(a->size <= FRAME_BYTES_MAX && a->size == b->size && memcmp(a->bytes, b->bytes, a->size) == 0);
    frames_clear(one);
    frames_clear(other);
}

static void fuzz_one(void) {
    static stream_t stream;
    frames_t expected = {}, found = {};
    rng = seed;
    zmtp_role_t role = below(&rng, 4) ? ZMTP_PULL : ZMTP_PUSH, peer = role == ZMTP_PULL ? ZMTP_PUSH : ZMTP_PULL;
    write_stream(&stream, peer, &expected);
    CHECK(read_stream(&stream, role, true, &found) == ZMTP_OK);
    check_same_and_clear(&expected, &found);
    CHECK(read_stream(&stream, peer, false, &found) == ZMTP_INVALID && found.count == 0);
    for (size_t left = 1 + below(&rng, 4); left > 0; left--) mutate(&stream);
    zmtp_result_t whole = read_stream(&stream, role, false, &expected);
    CHECK(whole != ZMTP_NO_MEMORY && read_stream(&stream, role, true, &found) == whole);
    check_same_and_clear(&expected, &found);
}

int main(int count, char **arguments) { return count == 3 ? for_seeds(arguments, fuzz_one) : 2; }
