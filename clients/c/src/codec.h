/* Converts between MessagePack and C structs using the tables in messages.c. All lengths are validated before use. */
#ifndef CODEC_H
#define CODEC_H

#include <stddef.h>
#include <stdint.h>

#include "zetcd.h"

enum { HEADER_BYTES = 16 };

enum value_kind { KIND_INT, KIND_UINT, KIND_BOOL, KIND_STR, KIND_BIN, KIND_MESSAGE, KIND_ANY, KIND_OPERAND };
enum value_shape { SHAPE_ONE, SHAPE_ARRAY, SHAPE_NULLABLE };
enum value_need { OPTIONAL, REQUIRED, OPTIONAL_TRUE };
enum repeat_rule { REPEAT_ALWAYS, REPEAT_NEVER, REPEAT_READS };

typedef struct message_type message_type;

typedef struct message_field {
    const char *name;
    enum value_kind kind;
    enum value_shape shape;
    enum value_need need;
    size_t offset;
    size_t count_offset;
    const message_type *type;
    /** For KIND_ANY, a zero-terminated list of the allowed tags. */
    const int *tags;
} message_field;

struct message_type {
    const char *name;
    int tag;
    size_t size;
    const message_field *fields;
    size_t fields_count;
};

typedef struct request_type {
    const message_type *request;
    const message_type *response;
    enum repeat_rule repeat;
} request_type;

extern const message_type *const message_types[];
extern const request_type request_types[];

enum codec_result { CODEC_OK, CODEC_MALFORMED, CODEC_NO_MEMORY };

/** A growable byte buffer. Initialize it with {} and free data when done. */
typedef struct buffer {
    uint8_t *data;
    size_t size;
    size_t capacity;
} buffer;

/**
 * Append an encoded message body to the buffer. Return CODEC_MALFORMED if a string is not valid UTF-8 or the message is
 * nested too deeply.
 */
enum codec_result encode_message(buffer *out, const message_type *type, const void *message);

/**
 * Decode a message body, rejecting it if the type is tagged and the tag does not match. The caller must free the
 * message with zetcd_free.
 */
enum codec_result decode_message(const message_type *type, const uint8_t *body, size_t size, void **message);

/** Return the message type with this tag, or NULL if there is none. */
const message_type *type_of_tag(int64_t tag);

/** Return the request descriptor for this tag, or NULL if the tag does not identify a request. */
const request_type *request_of_tag(int64_t tag);

/** Allocate memory that is freed together with the message. Return NULL on failure. */
void *message_allocate(void *message, size_t size);

/** Transfer ownership of another message's memory to this message, so that both are freed together. */
void message_adopt(void *message, void *other);

/** Return the in-memory size of a single value of this field, in bytes. */
size_t size_of_value(const message_field *field);

/** Return whether the data is valid UTF-8. */
bool is_utf8(const uint8_t *data, size_t size);

/** Return whether a frame starts with a valid native protocol header. */
bool has_header(const uint8_t *frame, size_t size);

#endif
