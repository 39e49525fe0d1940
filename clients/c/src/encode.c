/* Encodes C structs as MessagePack. All fields are written, and numbers and lengths use the shortest encoding. */
#include <stdlib.h>
#include <string.h>

#include "codec.h"
#include "messages.h"

enum { DEPTH_MAX = 64 };

static enum codec_result append(buffer *out, const void *data, size_t size)
{
    if (size > SIZE_MAX / 2 - out->size)
        return CODEC_NO_MEMORY;
    if (out->size + size > out->capacity) {
        size_t capacity = (out->size + size) * 2 < 64 ? 64 : (out->size + size) * 2;
        uint8_t *grown = realloc(out->data, capacity);
        if (grown == nullptr)
            return CODEC_NO_MEMORY;
        out->data = grown;
        out->capacity = capacity;
    }
    if (size > 0)
        memcpy(out->data + out->size, data, size);
    out->size += size;
    return CODEC_OK;
}

/** Write a type byte followed by a number of the given width. */
static enum codec_result put_number(buffer *out, uint8_t type, uint64_t value, int bytes)
{
    uint8_t text[9] = {type};
    for (int i = 0; i < bytes; i++)
        text[1 + i] = (uint8_t)(value >> (8 * (bytes - 1 - i)));
    return append(out, text, (size_t)bytes + 1);
}

static enum codec_result put_uint(buffer *out, uint64_t value)
{
    if (value < 0x80)
        return put_number(out, (uint8_t)value, 0, 0);
    if (value <= UINT8_MAX)
        return put_number(out, 0xcc, value, 1);
    if (value <= UINT16_MAX)
        return put_number(out, 0xcd, value, 2);
    if (value <= UINT32_MAX)
        return put_number(out, 0xce, value, 4);
    return put_number(out, 0xcf, value, 8);
}

static enum codec_result put_int(buffer *out, int64_t value)
{
    if (value >= 0)
        return put_uint(out, (uint64_t)value);
    if (value >= -32)
        return put_number(out, (uint8_t)value, 0, 0);
    if (value >= INT8_MIN)
        return put_number(out, 0xd0, (uint64_t)value, 1);
    if (value >= INT16_MIN)
        return put_number(out, 0xd1, (uint64_t)value, 2);
    if (value >= INT32_MIN)
        return put_number(out, 0xd2, (uint64_t)value, 4);
    return put_number(out, 0xd3, (uint64_t)value, 8);
}

static enum codec_result put_array(buffer *out, size_t count)
{
    if (count > UINT32_MAX)
        return CODEC_MALFORMED;
    if (count < 16)
        return put_number(out, (uint8_t)(0x90 | count), 0, 0);
    return count <= UINT16_MAX ? put_number(out, 0xdc, count, 2) : put_number(out, 0xdd, count, 4);
}

static enum codec_result put_bytes(buffer *out, zetcd_bytes bytes, bool is_text)
{
    if (bytes.size > UINT32_MAX || (is_text && !is_utf8((const uint8_t *)bytes.data, bytes.size)))
        return CODEC_MALFORMED;
    enum codec_result result;
    if (is_text && bytes.size < 32)
        result = put_number(out, (uint8_t)(0xa0 | bytes.size), 0, 0);
    else if (bytes.size <= UINT8_MAX)
        result = put_number(out, is_text ? 0xd9 : 0xc4, bytes.size, 1);
    else if (bytes.size <= UINT16_MAX)
        result = put_number(out, is_text ? 0xda : 0xc5, bytes.size, 2);
    else
        result = put_number(out, is_text ? 0xdb : 0xc6, bytes.size, 4);
    return result != CODEC_OK ? result : append(out, bytes.data, bytes.size);
}

static enum codec_result put_message(buffer *out, const message_type *type, const void *message, int depth);

static enum codec_result put_any(buffer *out, const zetcd_any *any, int depth)
{
    const message_type *type = type_of_tag(any->tag);
    return type == nullptr || any->message == nullptr ? CODEC_MALFORMED : put_message(out, type, any->message, depth);
}

static enum codec_result put_value(buffer *out, const message_field *field, const void *value, int depth)
{
    const zetcd_operand *operand = value;
    switch (field->kind) {
    case KIND_INT:
        return put_int(out, *(const int64_t *)value);
    case KIND_UINT:
        return put_uint(out, *(const uint64_t *)value);
    case KIND_BOOL:
        return put_number(out, *(const bool *)value ? 0xc3 : 0xc2, 0, 0);
    case KIND_STR:
    case KIND_BIN:
        return put_bytes(out, *(const zetcd_bytes *)value, field->kind == KIND_STR);
    case KIND_MESSAGE:
        return put_message(out, field->type, value, depth);
    case KIND_ANY:
        return put_any(out, value, depth);
    case KIND_OPERAND:
        return operand->is_bytes ? put_bytes(out, operand->bytes, false) : put_int(out, operand->number);
    }
    return CODEC_MALFORMED;
}

/** Return the in-memory size of a single value of this field, in bytes. */
size_t size_of_value(const message_field *field)
{
    switch (field->kind) {
    case KIND_INT:
    case KIND_UINT:
        return sizeof(int64_t);
    case KIND_BOOL:
        return sizeof(bool);
    case KIND_STR:
    case KIND_BIN:
        return sizeof(zetcd_bytes);
    case KIND_MESSAGE:
        return field->type->size;
    case KIND_ANY:
        return sizeof(zetcd_any);
    case KIND_OPERAND:
        return sizeof(zetcd_operand);
    }
    return 0;
}

static enum codec_result put_field(buffer *out, const message_field *field, const char *message, int depth)
{
    const char *place = message + field->offset;
    if (field->shape == SHAPE_ONE)
        return put_value(out, field, place, depth);
    const char *items;
    memcpy(&items, place, sizeof(items));
    if (field->shape == SHAPE_NULLABLE)
        return items == nullptr ? put_number(out, 0xc0, 0, 0) : put_value(out, field, items, depth);
    size_t count;
    memcpy(&count, message + field->count_offset, sizeof(count));
    if (count > 0 && items == nullptr)
        return CODEC_MALFORMED;
    enum codec_result result = put_array(out, count);
    for (size_t i = 0; i < count && result == CODEC_OK; i++)
        result = put_value(out, field, items + i * size_of_value(field), depth);
    return result;
}

static enum codec_result put_message(buffer *out, const message_type *type, const void *message, int depth)
{
    if (depth > DEPTH_MAX)
        return CODEC_MALFORMED;
    enum codec_result result = put_array(out, type->fields_count + (type->tag != 0));
    if (result == CODEC_OK && type->tag != 0)
        result = put_int(out, type->tag);
    for (size_t i = 0; i < type->fields_count && result == CODEC_OK; i++)
        result = put_field(out, &type->fields[i], message, depth + 1);
    return result;
}

enum codec_result encode_message(buffer *out, const message_type *type, const void *message)
{
    return put_message(out, type, message, 0);
}

const message_type *type_of_tag(int64_t tag)
{
    for (const message_type *const *each = message_types; *each != nullptr; each++)
        if (tag != 0 && (*each)->tag == tag)
            return *each;
    return nullptr;
}

const request_type *request_of_tag(int64_t tag)
{
    for (const request_type *each = request_types; each->request != nullptr; each++)
        if (each->request->tag == tag)
            return each;
    return nullptr;
}
