/*
 * Asks for the member list. The request is not a call, so nothing waits for it, and its outcome says nothing about
 * whether the member serves. The same goes for a login that only this request needs.
 */
#include "client.h"

static void ask(zetcd *client)
{
    /* A removed member would answer a serializable request with an old list. */
    zetcd_member_list_request request = {.linearizable = true};
    client->listing.id = send_request(client, &type_member_list_request, &request);
    client->listing.is_login = false;
}

int64_t listing_due(const zetcd *client)
{
    return calls_can_send(client) ? client->listing.ask_at : FAR;
}

void listing_ask_if_due(zetcd *client)
{
    if (client->now < listing_due(client))
        return;
    client->listing = (listing){.ask_at = client->now + LIST_INTERVAL, .asked_at = client->now};
    ask(client);
}

bool listing_awaits(const zetcd *client, uint64_t id)
{
    return id != 0 && id == client->listing.id;
}

bool listing_is_logging_in(const zetcd *client)
{
    return client->listing.is_login && client->listing.id != 0;
}

void listing_answered(zetcd *client, const uint8_t *body, size_t size)
{
    listing *self = &client->listing;
    self->id = 0;
    void *answer = nullptr;
    const message_type *type = self->is_login ? &type_authenticate_response : &type_member_list_response;
    if (decode_message(type, body, size, &answer) != CODEC_OK)
        return;
    if (self->is_login) {
        login_keep_token(client, ((const zetcd_authenticate_response *)answer)->token);
        ask(client);
    } else {
        /* The member has a leader again, and the list may drop the endpoint that a search is greeting. */
        search_end(client);
        route_learn(&client->route, answer, self->asked_at);
    }
    zetcd_free(answer);
}

void listing_refused(zetcd *client, const zetcd_error *error)
{
    listing *self = &client->listing;
    self->id = 0;
    /* The login that completes last decides the session's user, so it must not overlap with the application's. */
    if (!self->is_login && !calls_have_unanswered_login(client) && login_mends(client, error, self->logins++)) {
        self->id = login_send(client);
        self->is_login = true;
    }
}

void listing_salvage(zetcd *client)
{
    for (int result = 1; result > 0 && client->listing.id != 0 && !client->listing.is_login;) {
        zmq_msg_t message;
        zmq_msg_init(&message);
        result = transport_receive(&client->transport, &message);
        const uint8_t *frame = zmq_msg_data(&message);
        size_t size = zmq_msg_size(&message);
        if (result > 0 && has_header(frame, size) && frame[2] == FRAME_RES && listing_awaits(client, frame_id(frame)))
            listing_answered(client, frame + HEADER_BYTES, size - HEADER_BYTES);
        zmq_msg_close(&message);
    }
}
