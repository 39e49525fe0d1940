/* Public functions for sending requests, in blocking and callback-based forms. */
#include <stdlib.h>

#include "client.h"

/** Return whether a request is read-only or idempotent. */
static bool is_repeatable(const request_type *type, const void *request)
{
    if (type->repeat != REPEAT_READS)
        return type->repeat == REPEAT_ALWAYS;
    const zetcd_txn_request *txn = request;
    for (size_t i = 0; i < txn->success_count; i++)
        if (txn->success[i].tag != ZETCD_RANGE_REQUEST)
            return false;
    for (size_t i = 0; i < txn->failure_count; i++)
        if (txn->failure[i].tag != ZETCD_RANGE_REQUEST)
            return false;
    return true;
}

uint64_t call_begin(zetcd *client, int tag, const void *request, int64_t timeout_ms, zetcd_done *done, void *context,
    zetcd_error *error)
{
    const request_type *type = request_of_tag(tag);
    if (type == nullptr || request == nullptr || done == nullptr) {
        fail_argument(error, "there is no such request");
        return 0;
    }
    call *made = calloc(1, sizeof(*made));
    enum codec_result result = made != nullptr ? encode_message(&made->body, type->request, request) : CODEC_NO_MEMORY;
    if (result != CODEC_OK) {
        if (made != nullptr)
            call_free(made);
        if (result == CODEC_NO_MEMORY)
            fail_memory(error);
        else
            fail_argument(error, "a text is not UTF-8, a list is NULL, or a transaction is nested too deep");
        return 0;
    }
    made->serial = ++client->last_serial;
    made->type = type;
    made->is_repeatable = is_repeatable(type, request);
    made->waits_for_fence = fence_holds_back(tag, request);
    made->done = done;
    made->context = context;
    made->deadline = add(clock_ms(), timeout_ms > 0 ? timeout_ms : client->timeout_ms);
    client->deadline_at = earliest(client->deadline_at, made->deadline);
    list_append(&client->waiting, made);
    return made->serial;
}

static uint64_t submit(zetcd *client, int tag, const void *request, int64_t timeout_ms, zetcd_done *done, void *context,
    zetcd_error *error)
{
    size_t unsent = client->waiting.count + client->held.count + client->paused.count;
    if (unsent + client->in_flight.count + client->finished.count < client->options.calls_max)
        return call_begin(client, tag, request, timeout_ms, done, context, error);
    fail_busy(error, "it has calls_max calls without an answer");
    return 0;
}

uint64_t zetcd_submit(zetcd *client, int tag, const void *request, int64_t timeout_ms, zetcd_done *done, void *context,
    zetcd_error *error)
{
    uint64_t number = submit(client, tag, request, timeout_or(timeout_ms, 0), done, context, error);
    if (number != 0)
        client_hurry(client);
    return number;
}

void zetcd_cancel(zetcd *client, uint64_t number)
{
    call_list *lists[] = {&client->waiting, &client->held, &client->in_flight, &client->paused, &client->finished};
    for (size_t i = 0; i < sizeof(lists) / sizeof(*lists); i++) {
        call *each = lists[i]->first;
        while (each != nullptr && each->serial != number)
            each = each->next;
        if (each == nullptr)
            continue;
        if (each->named.id != 0) {
            transport_send(&client->transport, FRAME_CANCEL, each->named.id, 0, nullptr, 0);
            fence_abandon(client, each);
            id_clear(client, &each->named);
        }
        list_remove(each);
        call_free(each);
        client_hurry(client);
        return;
    }
}

/* --- blocking calls --------------------------------------------------------------------------------------- */

typedef struct outcome {
    bool is_done;
    zetcd_error error;
    void *response;
} outcome;

static void take_outcome(void *context, const zetcd_error *error, void *response)
{
    outcome *taken = context;
    taken->is_done = true;
    taken->error = *error;
    taken->response = response;
}

int zetcd_call(zetcd *client, int tag, const void *request, void **response, zetcd_error *error)
{
    outcome taken = {};
    if (response != nullptr)
        *response = nullptr;
    if (!client_can_wait(client, error))
        return ZETCD_ERROR_BUSY;
    if (submit(client, tag, request, 0, take_outcome, &taken, &taken.error) != 0) {
        zetcd_step(client);
        while (!taken.is_done)
            client_wait(client, FAR);
    }
    if (response != nullptr)
        *response = taken.response;
    else
        zetcd_free(taken.response);
    if (error != nullptr)
        *error = taken.error;
    return taken.error.number;
}

int zetcd_put(zetcd *client, zetcd_bytes key, zetcd_bytes value, zetcd_error *error)
{
    return zetcd_call_put(client, &(zetcd_put_request){.key = key, .value = value}, nullptr, error);
}

int zetcd_get(zetcd *client, zetcd_bytes key, zetcd_range_response **found, zetcd_error *error)
{
    return zetcd_call_range(client, &(zetcd_range_request){.key = key}, found, error);
}

int zetcd_get_prefix(zetcd *client, zetcd_bytes prefix, zetcd_range_response **found, zetcd_error *error)
{
    char *room = malloc(prefix.size + 1);
    if (found != nullptr)
        *found = nullptr;
    if (room == nullptr)
        return fail_memory(error);
    zetcd_range_request request = {};
    zetcd_prefix(prefix, room, &request.key, &request.range_end);
    int number = zetcd_call_range(client, &request, found, error);
    free(room);
    return number;
}

int zetcd_delete(zetcd *client, zetcd_bytes key, int64_t *deleted, zetcd_error *error)
{
    zetcd_delete_range_response *response = nullptr;
    int number = zetcd_call_delete_range(client, &(zetcd_delete_range_request){.key = key}, &response, error);
    if (deleted != nullptr)
        *deleted = response != nullptr ? response->deleted : 0;
    zetcd_free(response);
    return number;
}

void zetcd_prefix(zetcd_bytes prefix, char *room, zetcd_bytes *key, zetcd_bytes *range_end)
{
    size_t size = prefix.size;
    while (size > 0 && (uint8_t)prefix.data[size - 1] == 0xff)
        size--;
    *key = prefix.size > 0 ? prefix : (zetcd_bytes){"", 1};
    *range_end = (zetcd_bytes){room, size > 0 ? size : 1};
    room[0] = 0;
    if (size == 0)
        return;
    memcpy(room, prefix.data, size);
    room[size - 1]++;
}
