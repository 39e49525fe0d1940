/* Constructs errors and determines whether they can be retried. */
#include <stdio.h>

#include "client.h"

void set_error(zetcd_error *error, int number, int code, const char *text, const char *detail)
{
    if (error == nullptr)
        return;
    *error = (zetcd_error){.number = number, .code = code};
    const char *colon = *text != 0 && *detail != 0 ? ": " : "";
    if (snprintf(error->text, sizeof(error->text), "%s%s%s", text, colon, detail) < 0)
        error->text[0] = 0;
}

int fail_argument(zetcd_error *error, const char *detail)
{
    set_error(error, ZETCD_ERROR_INVALID_ARGUMENT, CODE_INVALID_ARGUMENT, "zetcd: invalid argument", detail);
    return ZETCD_ERROR_INVALID_ARGUMENT;
}

int fail_memory(zetcd_error *error)
{
    set_error(error, ZETCD_ERROR_NO_MEMORY, CODE_RESOURCE_EXHAUSTED, "zetcd: there is no memory left", "");
    if (error != nullptr)
        error->is_retryable = true;
    return ZETCD_ERROR_NO_MEMORY;
}

int fail_busy(zetcd_error *error, const char *detail)
{
    set_error(error, ZETCD_ERROR_BUSY, CODE_RESOURCE_EXHAUSTED, "zetcd: the client is busy", detail);
    if (error != nullptr)
        error->is_retryable = true;
    return ZETCD_ERROR_BUSY;
}

void set_not_connected(zetcd_error *error, const char *where, const char *detail)
{
    set_error(error, ZETCD_ERROR_NOT_CONNECTED, CODE_UNAVAILABLE, where, detail);
    error->is_retryable = true;
}

void set_timed_out(zetcd_error *error, const char *detail)
{
    set_error(
        error, ZETCD_ERROR_DEADLINE_EXCEEDED, CODE_DEADLINE_EXCEEDED, "etcdserver: context deadline exceeded", detail);
    error->is_retryable = true;
}

void set_unknown(zetcd_error *error, const char *detail)
{
    set_error(error, ZETCD_ERROR_UNKNOWN_OUTCOME, CODE_UNAVAILABLE, "the outcome is unknown", detail);
    error->may_have_happened = true;
}

int64_t read_error(const zetcd_error_body *body, zetcd_error *error)
{
    /* An error number that is 0 or does not fit in an int could be mistaken for success. */
    bool is_known = body->number > 0 && body->number <= INT32_MAX;
    int code = body->code > 0 && body->code <= 16 ? (int)body->code : CODE_UNKNOWN;
    set_error(
        error, is_known ? (int)body->number : ZETCD_ERROR_UNKNOWN_ERROR, code, body->text.data, body->detail.data);
    error->is_retryable = body->retry == RETRY_SAFE;
    return body->retry == RETRY_SAFE || body->retry == RETRY_NEVER ? body->retry : RETRY_AMBIGUOUS;
}
