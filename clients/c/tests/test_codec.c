/* Checks that every frame in protocol/vectors/codec.json decodes to the expected value and re-encodes byte for byte. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "json.h"
#include "messages.h"

static size_t from_hex(const char *text, uint8_t *bytes)
{
    size_t size = strlen(text) / 2;
    for (size_t i = 0; i < size; i++) {
        char digits[3] = {text[2 * i], text[2 * i + 1], 0};
        bytes[i] = (uint8_t)strtoul(digits, nullptr, 16);
    }
    return size;
}

static bool is_hex(const void *data, size_t size, const char *hex)
{
    uint8_t *bytes = malloc(strlen(hex) / 2 + 1);
    bool is_same = bytes != nullptr && from_hex(hex, bytes) == size && memcmp(data, bytes, size) == 0;
    free(bytes);
    return is_same;
}

static bool is_message(const message_type *type, const char *message, const json *expected);

static bool is_bytes(const zetcd_bytes *found, const json *expected)
{
    if (expected->kind != JSON_OBJECT)
        return expected->kind == JSON_TEXT && found->size == strlen(expected->text) &&
               memcmp(found->data, expected->text, found->size) == 0;
    return is_hex(found->data, found->size, json_text(expected, "hex"));
}

static bool is_number(const char *place, bool is_signed, const json *expected)
{
    const char *wanted = expected->kind == JSON_OBJECT ? json_text(expected, "int") : expected->text;
    char text[32];
    if (is_signed)
        snprintf(text, sizeof(text), "%" PRId64, *(const int64_t *)(const void *)place);
    else
        snprintf(text, sizeof(text), "%" PRIu64, *(const uint64_t *)(const void *)place);
    return wanted != nullptr && strcmp(text, wanted) == 0;
}

static bool is_value(const message_field *field, const char *place, const json *expected)
{
    const zetcd_operand *operand = (const void *)place;
    const zetcd_any *any = (const void *)place;
    switch (field->kind) {
    case KIND_INT:
    case KIND_UINT:
        return is_number(place, field->kind == KIND_INT, expected);
    case KIND_BOOL:
        return expected->kind == JSON_BOOL && *(const bool *)place == (*expected->text == 't');
    case KIND_STR:
    case KIND_BIN:
        return is_bytes((const void *)place, expected);
    case KIND_MESSAGE:
        return is_message(field->type, place, expected);
    case KIND_ANY:
        return is_message(type_of_tag(any->tag), any->message, expected);
    case KIND_OPERAND:
        return operand->is_bytes ? is_bytes(&operand->bytes, expected)
                                 : is_number((const char *)&operand->number, true, expected);
    }
    return false;
}

static bool is_field(const message_field *field, const char *message, const json *expected)
{
    if (field->shape == SHAPE_ONE)
        return is_value(field, message + field->offset, expected);
    const char *items;
    memcpy(&items, message + field->offset, sizeof(items));
    if (field->shape == SHAPE_NULLABLE)
        return items == nullptr ? expected->kind == JSON_NULL : is_value(field, items, expected);
    size_t count;
    memcpy(&count, message + field->count_offset, sizeof(count));
    if (expected->kind != JSON_ARRAY || json_count(expected) != count)
        return false;
    for (const json *each = expected->first; each != nullptr; each = each->next, items += size_of_value(field))
        if (!is_value(field, items, each))
            return false;
    return true;
}

/** Compare a message with a JSON array of expected field values. Fields beyond the end of the array are ignored. */
static bool is_message(const message_type *type, const char *message, const json *expected)
{
    const json *each = expected->first;
    if (type->tag != 0 && each != nullptr) {
        if (atoi(each->text) != type->tag)
            return false;
        each = each->next;
    }
    for (size_t i = 0; i < type->fields_count && each != nullptr; i++, each = each->next) {
        if (!is_field(&type->fields[i], message, each)) {
            fprintf(stderr, "%s.%s differs\n", type->name, type->fields[i].name);
            return false;
        }
    }
    return true;
}

static const message_type *type_of_name(const char *name)
{
    const message_type *const *each = message_types;
    while (*each != nullptr && strcmp((*each)->name, name) != 0)
        each++;
    return *each;
}

static bool is_read(const json *vector)
{
    const char *hex = json_text(vector, "frame");
    const json *expected = json_get(vector, "body");
    uint8_t *frame = malloc(strlen(hex) / 2 + 1);
    const message_type *type = type_of_name(json_text(vector, "message"));
    if (frame == nullptr || type == nullptr || expected == nullptr) {
        free(frame);
        const json *name = json_get(vector, "message");
        return name != nullptr && name->kind == JSON_NULL; /* Nothing is behind the header of such a frame. */
    }
    size_t size = from_hex(hex, frame) - HEADER_BYTES;
    void *message = nullptr;
    bool is_good =
        decode_message(type, frame + HEADER_BYTES, size, &message) == CODEC_OK && is_message(type, message, expected);
    buffer again = {};
    bool is_canonical = *json_text(vector, "canonical") == 't';
    const char *wanted = is_canonical ? hex + 2 * HEADER_BYTES : json_text(vector, "canonical_body");
    is_good = is_good && encode_message(&again, type, message) == CODEC_OK && is_hex(again.data, again.size, wanted);
    free(again.data);
    /* A truncated body must always be rejected. */
    for (size_t cut = 0; is_good && cut < size; cut++) {
        void *part = nullptr;
        is_good = decode_message(type, frame + HEADER_BYTES, cut, &part) == CODEC_MALFORMED && part == nullptr;
    }
    zetcd_free(message);
    free(frame);
    return is_good;
}

static bool is_refused(const json *vector)
{
    const char *hex = json_text(vector, "frame");
    const message_type *type = type_of_name(json_text(vector, "message"));
    uint8_t *frame = malloc(strlen(hex) / 2 + 1);
    if (frame == nullptr)
        return false;
    size_t size = from_hex(hex, frame);
    void *message = nullptr;
    bool is_bad = !has_header(frame, size) ||
                  decode_message(type, frame + HEADER_BYTES, size - HEADER_BYTES, &message) == CODEC_MALFORMED;
    zetcd_free(message);
    free(frame);
    return is_bad;
}

static bool all_pass(const json *vectors, bool (*passes)(const json *))
{
    int failed = 0, read = 0;
    for (const json *each = vectors != nullptr ? vectors->first : nullptr; each != nullptr; each = each->next, read++) {
        if (!passes(each)) {
            fprintf(stderr, "wrong: %s\n", json_text(each, "name"));
            failed++;
        }
    }
    printf("%d frames, %d wrong\n", read, failed);
    return failed == 0 && read > 0;
}

int main(int count, char **arguments)
{
    char *text = read_file(count > 1 ? arguments[1] : "codec.json");
    json *file = json_read(text);
    bool is_good = all_pass(json_get(file, "vectors"), is_read) && all_pass(json_get(file, "unreadable"), is_refused);
    json_free(file);
    free(text);
    return !is_good;
}
