/* A minimal JSON parser for the conformance driver and the tests. */
#ifndef JSON_H
#define JSON_H

#include <stddef.h>

enum json_kind { JSON_NULL, JSON_BOOL, JSON_NUMBER, JSON_TEXT, JSON_ARRAY, JSON_OBJECT };

/** A JSON value. The children of an array or object form a linked list. Numbers are stored as strings. */
typedef struct json {
    enum json_kind kind;
    /** The key, if this value is a member of an object. */
    char *name;
    char *text;
    struct json *first;
    struct json *next;
} json;

/** Parse a string. Return NULL if it is not valid JSON. */
json *json_read(const char *text);
void json_free(json *value);

/** Return the named member of an object, or NULL if it does not exist. */
const json *json_get(const json *object, const char *name);

/** Return the text of a string or number member, or "" if the member does not exist. */
const char *json_text(const json *object, const char *name);

/** Return the number of elements in an array or object. */
size_t json_count(const json *value);

/** Return the data as a quoted JSON string. The caller must free the result. */
char *json_quoted(const char *data, size_t size);

/** Return the contents of a file, or exit if it cannot be read. The caller must free the result. */
char *read_file(const char *path);

#endif
