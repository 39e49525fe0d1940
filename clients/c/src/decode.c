/* Decodes MessagePack into C structs. Byte strings are copied and NUL-terminated. */
#include <stdckdint.h>
#include <string.h>

#include "arena.h"
#include "messages.h"

/* Maximum message nesting depth. A member sends at most 66 levels. */
enum { DEPTH_MAX = 100 };

typedef struct reader {
    const uint8_t *next;
    const uint8_t *end;
    /** The top-level message, which owns all memory allocated during decoding. */
    void *root;
} reader;

/** The header of a MessagePack value: its type, and its numeric value, length or element count. */
typedef struct token {
    enum { TOKEN_NIL, TOKEN_BOOL, TOKEN_UINT, TOKEN_NEGATIVE, TOKEN_STR, TOKEN_BIN, TOKEN_ARRAY, TOKEN_OTHER } kind;
    uint64_t number;
    /** For an extension or float, the number of bytes that follow. For a map, the number of entries. */
    uint64_t rest;
    bool is_map;
} token;

static size_t left(const reader *in)
{
    return (size_t)(in->end - in->next);
}

static bool read_number(reader *in, int bytes, uint64_t *number)
{
    if (left(in) < (size_t)bytes)
        return false;
    *number = 0;
    for (int i = 0; i < bytes; i++)
        *number = *number << 8 | *in->next++;
    return true;
}

/** Set the token's kind, and read the fixed-width number that follows the type byte. */
static bool read_sized(reader *in, token *found, int kind, int bytes)
{
    found->kind = kind;
    return read_number(in, bytes, &found->number);
}

static bool read_signed(reader *in, token *found, int bytes)
{
    if (!read_sized(in, found, TOKEN_UINT, bytes))
        return false;
    int shift = 64 - 8 * bytes;
    if (found->number >> (8 * bytes - 1) != 0) {
        found->kind = TOKEN_NEGATIVE;
        found->number = (found->number << shift >> shift) | (shift > 0 ? UINT64_MAX << (8 * bytes) : 0);
    }
    return true;
}

/** Read the header of a float, extension or map. This version of the library does not use these types. */
static bool read_other(reader *in, token *found, uint8_t type)
{
    found->kind = TOKEN_OTHER;
    if (type == 0xca || type == 0xcb)
        found->rest = type == 0xca ? 4 : 8;
    else if (type >= 0xd4 && type <= 0xd8)
        found->rest = 1 + (1U << (type - 0xd4));
    else if (type >= 0xc7 && type <= 0xc9) {
        if (!read_number(in, 1 << (type - 0xc7), &found->rest))
            return false;
        found->rest++;
    } else if (type == 0xde || type == 0xdf) {
        found->is_map = true;
        return read_number(in, type == 0xde ? 2 : 4, &found->rest);
    } else
        return false;
    return true;
}

static bool read_token(reader *in, token *found)
{
    *found = (token){.kind = TOKEN_NIL};
    if (left(in) == 0)
        return false;
    uint8_t type = *in->next++;
    if (type < 0x80 || type >= 0xe0) {
        found->kind = type < 0x80 ? TOKEN_UINT : TOKEN_NEGATIVE;
        found->number = type < 0x80 ? type : UINT64_MAX << 8 | type;
    } else if (type < 0x90) {
        *found = (token){.kind = TOKEN_OTHER, .rest = type & 0x0f, .is_map = true};
    } else if (type < 0xc0) {
        found->kind = type < 0xa0 ? TOKEN_ARRAY : TOKEN_STR;
        found->number = type & (type < 0xa0 ? 0x0f : 0x1f);
    } else if (type == 0xc2 || type == 0xc3) {
        *found = (token){.kind = TOKEN_BOOL, .number = type & 1};
    } else if (type >= 0xc4 && type <= 0xc6) {
        return read_sized(in, found, TOKEN_BIN, 1 << (type - 0xc4));
    } else if (type >= 0xcc && type <= 0xcf) {
        return read_sized(in, found, TOKEN_UINT, 1 << (type - 0xcc));
    } else if (type >= 0xd0 && type <= 0xd3) {
        return read_signed(in, found, 1 << (type - 0xd0));
    } else if (type >= 0xd9 && type <= 0xdb) {
        return read_sized(in, found, TOKEN_STR, 1 << (type - 0xd9));
    } else if (type == 0xdc || type == 0xdd) {
        return read_sized(in, found, TOKEN_ARRAY, type == 0xdc ? 2 : 4);
    } else if (type != 0xc0) {
        return read_other(in, found, type);
    }
    return true;
}

/** Skip a value that this version of the library does not recognize. */
static enum codec_result skip(reader *in, int depth)
{
    token found;
    if (depth > DEPTH_MAX || !read_token(in, &found))
        return CODEC_MALFORMED;
    uint64_t values = found.kind == TOKEN_ARRAY ? found.number : found.is_map ? found.rest * 2 : 0;
    uint64_t bytes = found.kind == TOKEN_STR || found.kind == TOKEN_BIN ? found.number : found.rest;
    if (!found.is_map) {
        if (bytes > left(in))
            return CODEC_MALFORMED;
        in->next += bytes;
    }
    for (; values > 0; values--)
        if (skip(in, depth + 1) != CODEC_OK)
            return CODEC_MALFORMED;
    return CODEC_OK;
}

static enum codec_result take_bytes(reader *in, const token *found, zetcd_bytes *bytes)
{
    if (found->number > left(in))
        return CODEC_MALFORMED;
    if (found->kind == TOKEN_STR && !is_utf8(in->next, (size_t)found->number))
        return CODEC_MALFORMED;
    char *copy = message_allocate(in->root, (size_t)found->number + 1);
    if (copy == nullptr)
        return CODEC_NO_MEMORY;
    bytes->data = copy;
    bytes->size = (size_t)found->number;
    memcpy(copy, in->next, bytes->size);
    copy[bytes->size] = 0;
    in->next += bytes->size;
    return CODEC_OK;
}

static enum codec_result take_message(
    reader *in, const message_type *type, const token *head, void *message, int depth);

/** Decode a message whose type is determined by its tag. */
static enum codec_result take_any(reader *in, const int *tags, const token *head, zetcd_any *any, int depth)
{
    const uint8_t *begin = in->next;
    token tag;
    if (head->kind != TOKEN_ARRAY || head->number == 0 || !read_token(in, &tag))
        return CODEC_MALFORMED;
    while (*tags != 0 && (tag.kind != TOKEN_UINT || tag.number != (uint64_t)*tags))
        tags++;
    if (*tags == 0)
        return CODEC_MALFORMED;
    const message_type *type = type_of_tag(*tags);
    void *message = message_allocate(in->root, type->size);
    if (message == nullptr)
        return CODEC_NO_MEMORY;
    memset(message, 0, type->size);
    *any = (zetcd_any){type->tag, message};
    in->next = begin;
    return take_message(in, type, head, message, depth);
}

static enum codec_result take_integer(const token *head, bool is_signed, void *place)
{
    bool is_negative = head->kind == TOKEN_NEGATIVE;
    if (head->kind != TOKEN_UINT && !(is_negative && is_signed))
        return CODEC_MALFORMED;
    if (is_signed && !is_negative && head->number > INT64_MAX)
        return CODEC_MALFORMED;
    memcpy(place, &head->number, sizeof(head->number));
    return CODEC_OK;
}

static enum codec_result take_value(reader *in, const message_field *field, const token *head, void *place, int depth)
{
    zetcd_operand *operand = place;
    switch (field->kind) {
    case KIND_INT:
    case KIND_UINT:
        return take_integer(head, field->kind == KIND_INT, place);
    case KIND_BOOL:
        *(bool *)place = head->number != 0;
        return head->kind == TOKEN_BOOL ? CODEC_OK : CODEC_MALFORMED;
    case KIND_STR:
        return head->kind == TOKEN_STR ? take_bytes(in, head, place) : CODEC_MALFORMED;
    case KIND_BIN:
        return head->kind == TOKEN_BIN ? take_bytes(in, head, place) : CODEC_MALFORMED;
    case KIND_MESSAGE:
        return take_message(in, field->type, head, place, depth);
    case KIND_ANY:
        return take_any(in, field->tags, head, place, depth);
    case KIND_OPERAND:
        operand->is_bytes = head->kind == TOKEN_BIN;
        return operand->is_bytes ? take_bytes(in, head, &operand->bytes) : take_integer(head, true, &operand->number);
    }
    return CODEC_MALFORMED;
}

/**
 * Return the minimum encoded size of a value. This is used to check an array's element count against the remaining
 * input before allocating memory.
 */
static size_t least_bytes(const message_field *field)
{
    if (field->kind != KIND_MESSAGE)
        return 1;
    size_t bytes = 1;
    for (size_t i = 0; i < field->type->fields_count; i++)
        bytes += field->type->fields[i].need == REQUIRED;
    return bytes;
}

static enum codec_result take_items(reader *in, const message_field *field, const token *head, char *message, int depth)
{
    bool is_array = field->shape == SHAPE_ARRAY;
    if (!is_array && head->kind == TOKEN_NIL)
        return CODEC_OK;
    if (is_array && (head->kind != TOKEN_ARRAY || head->number > left(in) / least_bytes(field)))
        return CODEC_MALFORMED;
    size_t count = is_array ? (size_t)head->number : 1;
    size_t size = size_of_value(field);
    if (count == 0)
        return CODEC_OK;
    size_t bytes;
    if (ckd_mul(&bytes, count, size))
        return CODEC_NO_MEMORY;
    char *items = message_allocate(in->root, bytes);
    if (items == nullptr)
        return CODEC_NO_MEMORY;
    memset(items, 0, bytes);
    memcpy(message + field->offset, &items, sizeof(items));
    if (!is_array)
        return take_value(in, field, head, items, depth);
    memcpy(message + field->count_offset, &count, sizeof(count));
    for (size_t i = 0; i < count; i++) {
        token each;
        enum codec_result result =
            read_token(in, &each) ? take_value(in, field, &each, items + i * size, depth) : CODEC_MALFORMED;
        if (result != CODEC_OK)
            return result;
    }
    return CODEC_OK;
}

/** Set an omitted field to its default. The message is already zeroed, so only nonzero defaults are written. */
static enum codec_result leave_out(const message_field *field, char *message)
{
    if (field->need == OPTIONAL_TRUE)
        *(bool *)(void *)(message + field->offset) = true;
    if (field->shape == SHAPE_ONE && (field->kind == KIND_STR || field->kind == KIND_BIN))
        *(zetcd_bytes *)(void *)(message + field->offset) = (zetcd_bytes){"", 0};
    return field->need == REQUIRED ? CODEC_MALFORMED : CODEC_OK;
}

static enum codec_result take_field(reader *in, const message_field *field, char *message, int depth)
{
    token head;
    if (!read_token(in, &head))
        return CODEC_MALFORMED;
    return field->shape == SHAPE_ONE ? take_value(in, field, &head, message + field->offset, depth)
                                     : take_items(in, field, &head, message, depth);
}

static enum codec_result take_message(reader *in, const message_type *type, const token *head, void *message, int depth)
{
    if (depth > DEPTH_MAX || head->kind != TOKEN_ARRAY)
        return CODEC_MALFORMED;
    uint64_t values = head->number;
    if (type->tag != 0) {
        token tag;
        if (values == 0 || !read_token(in, &tag) || tag.kind != TOKEN_UINT || tag.number != (uint64_t)type->tag)
            return CODEC_MALFORMED;
        values--;
    }
    for (size_t i = 0; i < type->fields_count; i++) {
        const message_field *field = &type->fields[i];
        enum codec_result result = i < values ? take_field(in, field, message, depth + 1) : leave_out(field, message);
        if (result != CODEC_OK)
            return result;
    }
    for (uint64_t i = type->fields_count; i < values; i++)
        if (skip(in, depth + 1) != CODEC_OK)
            return CODEC_MALFORMED;
    return CODEC_OK;
}

enum codec_result decode_message(const message_type *type, const uint8_t *body, size_t size, void **message)
{
    reader in = {body, body + size, arena_begin(type->size, size < 100000 ? size * 2 : size)};
    *message = nullptr;
    if (in.root == nullptr)
        return CODEC_NO_MEMORY;
    token head;
    enum codec_result result = read_token(&in, &head) ? take_message(&in, type, &head, in.root, 0) : CODEC_MALFORMED;
    if (result == CODEC_OK && in.next != in.end)
        result = CODEC_MALFORMED;
    if (result == CODEC_OK)
        *message = in.root;
    else
        zetcd_free(in.root);
    return result;
}

bool has_header(const uint8_t *frame, size_t size)
{
    return size >= HEADER_BYTES && frame[0] == FRAME_MAGIC && frame[1] == FRAME_MAJOR;
}

bool is_utf8(const uint8_t *data, size_t size)
{
    for (size_t i = 0; i < size;) {
        uint8_t first = data[i++];
        int more = first < 0x80 ? 0 : first < 0xe0 ? 1 : first < 0xf0 ? 2 : 3;
        if (first >= 0x80 && (first < 0xc2 || first > 0xf4))
            return false;
        if ((size_t)more > size - i)
            return false;
        uint32_t point = more == 0 ? first : first & (0x3fU >> more);
        for (int j = 0; j < more; j++, i++) {
            if ((data[i] & 0xc0) != 0x80)
                return false;
            point = point << 6 | (data[i] & 0x3f);
        }
        if ((more == 2 && point < 0x800) || (more == 3 && point < 0x10000) || point > 0x10ffff ||
            (point >= 0xd800 && point < 0xe000))
            return false;
    }
    return true;
}
