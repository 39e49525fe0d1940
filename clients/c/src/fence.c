/*
 * Fences writes with an unknown outcome so that they cannot be applied later. See "Fencing writes" in
 * docs/reference/protocol.md.
 * Writes and linearizable reads are held while a fence is pending, so the writes that a fence covers all come from
 * the same session.
 */
#include <inttypes.h>

#include "client.h"

/* With a shorter timeout, every fence request might time out before its response arrives. */
enum { TIMEOUT_MIN = 1000 };

bool zetcd_has_fence(const zetcd *client)
{
    return client->fence.is_available;
}

bool fence_holds_back(int tag, const void *request)
{
    if (tag == ZETCD_RANGE_REQUEST)
        return !((const zetcd_range_request *)request)->serializable;
    return tag != ZETCD_FENCE_REQUEST && tag != ZETCD_LEASE_KEEP_ALIVE_REQUEST && tag != ZETCD_AUTHENTICATE_REQUEST &&
           tag != ZETCD_STATUS_REQUEST && tag != ZETCD_HEALTH_REQUEST;
}

void fence_welcomed(zetcd *client, zetcd_bytes secret, bool is_offered)
{
    fence_secret *own = &client->fence.secret;
    own->size = secret.size <= sizeof(own->data) ? secret.size : 0;
    memcpy(own->data, secret.data, own->size);
    client->fence.is_available = is_offered && own->size > 0;
}

void fence_abandon(zetcd *client, const call *each)
{
    fence *self = &client->fence;
    if (each->is_repeatable || each->named.id == 0)
        return;
    if (self->secret.size == 0) {
        self->has_unfenced_write = true;
        return;
    }
    self->pending_secret = self->secret;
    self->pending_id = each->named.id > self->pending_id ? each->named.id : self->pending_id;
}

static void answered(void *context, const zetcd_error *error, void *response)
{
    zetcd *client = context;
    fence *self = &client->fence;
    zetcd_free(response);
    self->call = 0;
    if (error->number == 0 ? self->asked_id != self->pending_id : error->is_retryable)
        return;
    if (error->number == 0)
        log_event(client, ZETCD_LOG_INFO, "session fenced: last_id=%" PRIu64, self->pending_id);
    else
        log_event(client, ZETCD_LOG_WARNING, "fence refused, writes may still happen: error=%s", error->text);
    self->pending_id = 0;
    self->is_available = error->number == 0;
    self->has_unfenced_write |= error->number != 0;
    while (client->held.last != nullptr) {
        call *each = client->held.last;
        list_remove(each);
        list_prepend(&client->waiting, each);
    }
}

bool fence_is_due(const zetcd *client)
{
    return client->fence.pending_id != 0 && client->fence.call == 0;
}

void fence_tend(zetcd *client)
{
    fence *self = &client->fence;
    if (!fence_is_due(client))
        return;
    zetcd_fence_request request = {
        .fence_secret = {self->pending_secret.data, self->pending_secret.size}, .last_id = self->pending_id};
    int64_t timeout_ms = client->options.timeout_ms > TIMEOUT_MIN ? client->options.timeout_ms : TIMEOUT_MIN;
    self->asked_id = self->pending_id;
    self->call = call_begin(client, ZETCD_FENCE_REQUEST, &request, timeout_ms, answered, client, nullptr);
}

void fence_withdraw(zetcd *client)
{
    zetcd_cancel(client, client->fence.call);
    client->fence.call = 0;
}
