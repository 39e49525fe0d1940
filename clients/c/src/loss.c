/* Determines why a connection was closed, using ZeroMQ's socket monitor and, if the handshake failed, a probe. */
#include "client.h"

/* Probe timeout, in milliseconds. */
enum { PROBE_TIME = 1000 };

static const loss NO_LOSS = {};

static loss lost(const char *reason)
{
    return (loss){.reason = reason};
}

static loss wrong_port(const char *reason)
{
    return (loss){.reason = reason, .failure = ZETCD_CONNECT_FAILURE_WRONG_PORT};
}

static loss keys_refused(const char *reason)
{
    return (loss){.reason = reason, .failure = ZETCD_CONNECT_FAILURE_KEYS_REFUSED};
}

/** Return the next socket monitor event, or 0 if there is none. */
static int next_event(const transport *link)
{
    uint16_t event = 0;
    char address;
    if (zmq_recv(link->monitor, &event, sizeof(event), ZMQ_DONTWAIT) < 0)
        return 0;
    zmq_recv(link->monitor, &address, sizeof(address), ZMQ_DONTWAIT);
    return event;
}

static loss take_event(transport *link, int event, int64_t now)
{
    if (link->is_rejected)
        return NO_LOSS; /* The probe will say why. */
    if (event == ZMQ_EVENT_HANDSHAKE_SUCCEEDED) {
        link->is_handshaken = true;
        link->trial->failures = 0;
        transport_end_probe(link);
    } else if (event == ZMQ_EVENT_HANDSHAKE_FAILED_AUTH) {
        return keys_refused("the member does not know the key of this client (key_file)");
    } else if (event == ZMQ_EVENT_CLOSED) {
        return lost("the connection was refused");
    } else if (link->is_handshaken) {
        return lost("the connection was lost");
    } else {
        link->is_rejected = true;
        link->probe_at = link->probe.socket == nullptr ? now : link->probe_at;
    }
    return NO_LOSS;
}

static loss explain(transport *link, probe_result found)
{
    bool has_keys = link->keys.servers_count > 0;
    if (found == PROBE_NOT_ZMTP)
        return wrong_port("the port does not speak the native protocol; it may be the etcd API (native default: 2382)");
    if (found == PROBE_PEER_PORT)
        return wrong_port("the port is for the other members, not for clients (native default: 2382)");
    if (found == PROBE_ENCRYPTED && !has_keys)
        return keys_refused("the member encrypts and the client has no keys (server_keys_file)");
    if (found == PROBE_UNENCRYPTED && has_keys)
        return keys_refused("the member does not encrypt and the client has keys (server_keys_file)");
    if (found == PROBE_CLOSES)
        return lost("closed without a greeting: the member stops, or this is the etcd API over TLS");
    if (!link->is_rejected)
        return NO_LOSS;
    loss cause = lost("the handshake failed: the member stops, or has another key");
    if (has_keys && keys_rejected(&link->keys, link->trial))
        cause = keys_refused("the member has none of the server keys (server_keys_file)");
    cause.has_other_keys = has_keys && link->trial->failures % link->keys.servers_count != 0;
    return cause;
}

static loss follow_probe(transport *link, int64_t now)
{
    if (link->probe.socket == nullptr && now >= link->probe_at && transport_begin_probe(link))
        link->probe_at = now + PROBE_TIME;
    probe_result found = link->probe.socket != nullptr ? probe_step(&link->probe) : PROBE_UNKNOWN;
    if (found == PROBE_UNKNOWN && now < link->probe_at)
        return NO_LOSS;
    transport_end_probe(link);
    return explain(link, found);
}

loss transport_loss(transport *link, int64_t now)
{
    if (link->failure[0] != 0)
        return lost(link->failure);
    if (link->monitor == nullptr)
        return NO_LOSS;
    for (int event = next_event(link); event != 0; event = next_event(link)) {
        loss found = take_event(link, event, now);
        if (found.reason != nullptr)
            return found;
    }
    return follow_probe(link, now);
}
