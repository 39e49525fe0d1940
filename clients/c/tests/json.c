#include "json.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static json *read_value(const char **in, int depth);

static void skip_space(const char **in)
{
    *in += strspn(*in, " \t\r\n");
}

static void *checked(void *memory)
{
    if (memory == nullptr)
        abort();
    return memory;
}

static char *put_point(char *out, unsigned point)
{
    if (point < 0x80) {
        *out++ = (char)point;
    } else if (point < 0x800) {
        *out++ = (char)(0xc0 | point >> 6);
        *out++ = (char)(0x80 | (point & 0x3f));
    } else {
        *out++ = (char)(0xe0 | point >> 12);
        *out++ = (char)(0x80 | (point >> 6 & 0x3f));
        *out++ = (char)(0x80 | (point & 0x3f));
    }
    return out;
}

static char *read_text(const char **in)
{
    const char *next = *in + 1;
    char *text = checked(malloc(strlen(next) + 1)), *out = text;
    while (*next != '"' && *next != 0) {
        if (*next != '\\') {
            *out++ = *next++;
            continue;
        }
        static const char names[] = "nrtbf", values[] = "\n\r\t\b\f";
        const char *found = next[1] != 0 ? strchr(names, next[1]) : nullptr;
        if (next[1] == 'u' && strspn(next + 2, "0123456789abcdefABCDEF") >= 4) {
            char digits[5] = {next[2], next[3], next[4], next[5], 0};
            out = put_point(out, (unsigned)strtoul(digits, nullptr, 16));
            next += 6;
        } else if (next[1] != 0) {
            *out++ = found != nullptr ? values[found - names] : next[1];
            next += 2;
        } else {
            next++;
        }
    }
    *out = 0;
    *in = next + (*next == '"');
    return text;
}

static bool read_inside(json *value, const char **in, char end, int depth)
{
    json **last = &value->first;
    for ((*in)++, skip_space(in); **in != end; skip_space(in)) {
        char *name = nullptr;
        if (end == '}') {
            if (**in != '"')
                return false;
            name = read_text(in);
            skip_space(in);
            *in += **in == ':';
        }
        json *each = read_value(in, depth + 1);
        if (each == nullptr) {
            free(name);
            return false;
        }
        each->name = name;
        *last = each;
        last = &each->next;
        skip_space(in);
        *in += **in == ',';
    }
    (*in)++;
    return true;
}

static json *read_value(const char **in, int depth)
{
    skip_space(in);
    json *value = checked(calloc(1, sizeof(*value)));
    bool is_read = depth < 200;
    if (is_read && (**in == '[' || **in == '{')) {
        value->kind = **in == '[' ? JSON_ARRAY : JSON_OBJECT;
        is_read = read_inside(value, in, **in == '[' ? ']' : '}', depth);
    } else if (is_read && **in == '"') {
        value->kind = JSON_TEXT;
        value->text = read_text(in);
    } else {
        size_t size = strspn(*in, "+-.0123456789abcdefghijklmnopqrstuvwxyzE");
        value->text = checked(strndup(*in, size));
        value->kind = strcmp(value->text, "null") == 0 ? JSON_NULL
                      : strchr("tf", *value->text)     ? JSON_BOOL
                                                       : JSON_NUMBER;
        *in += size;
        is_read = is_read && size > 0;
    }
    if (is_read)
        return value;
    json_free(value);
    return nullptr;
}

json *json_read(const char *text)
{
    return read_value(&text, 0);
}

void json_free(json *value)
{
    while (value != nullptr) {
        json *next = value->next;
        json_free(value->first);
        free(value->name);
        free(value->text);
        free(value);
        value = next;
    }
}

const json *json_get(const json *object, const char *name)
{
    const json *each = object != nullptr ? object->first : nullptr;
    while (each != nullptr && (each->name == nullptr || strcmp(each->name, name) != 0))
        each = each->next;
    return each;
}

const char *json_text(const json *object, const char *name)
{
    const json *found = json_get(object, name);
    return found != nullptr && found->text != nullptr ? found->text : "";
}

size_t json_count(const json *value)
{
    size_t count = 0;
    for (const json *each = value->first; each != nullptr; each = each->next)
        count++;
    return count;
}

char *json_quoted(const char *data, size_t size)
{
    char *text = checked(malloc(size * 6 + 3)), *out = text;
    *out++ = '"';
    for (size_t i = 0; i < size; i++) {
        if ((unsigned char)data[i] < 0x20 || data[i] == '"' || data[i] == '\\')
            out += sprintf(out, "\\u%04x", (unsigned)(unsigned char)data[i]);
        else
            *out++ = data[i];
    }
    *out++ = '"';
    *out = 0;
    return text;
}

char *read_file(const char *path)
{
    FILE *file = fopen(path, "rb");
    if (file == nullptr) {
        perror(path);
        exit(1);
    }
    char *text = nullptr;
    size_t size = 0, got = 1;
    while (got > 0) {
        text = checked(realloc(text, size + 65537));
        got = fread(text + size, 1, 65536, file);
        size += got;
    }
    text[size] = 0;
    fclose(file);
    return text;
}
