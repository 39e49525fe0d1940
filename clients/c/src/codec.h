/* MessagePack ↔ C structures, by the tables of messages.c. Nothing here trusts a length. */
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
    /** Of KIND_ANY: the tags that may stand here, and then 0. */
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

/** Bytes that grow; begin with {0}, and free data. */
typedef struct buffer {
    uint8_t *data;
    size_t size;
    size_t capacity;
} buffer;

/** Add the body of a message behind what is in the buffer. Malformed: text that is not UTF-8, or too deep. */
enum codec_result encode_message(buffer *out, const message_type *type, const void *message);

/** Read a body; the message is to be freed by zetcd_free. A tagged type refuses another tag. */
enum codec_result decode_message(const message_type *type, const uint8_t *body, size_t size, void **message);

/** Return the type with this tag, NULL if there is none. */
const message_type *type_of_tag(int64_t tag);

/** Return how the library treats a request with this tag, NULL if it is none. */
const request_type *request_of_tag(int64_t tag);

/** Return memory that lives as long as the message, or NULL. */
void *message_allocate(void *message, size_t size);

/** Let everything of another message live as long as this one. */
void message_adopt(void *message, void *other);

/** Return the bytes that one value of a field takes in C. */
size_t size_of_value(const message_field *field);

/** Whether these bytes are UTF-8. */
bool is_utf8(const uint8_t *data, size_t size);

/** Whether a frame begins with a header of this protocol. */
bool has_header(const uint8_t *frame, size_t size);

#endif
