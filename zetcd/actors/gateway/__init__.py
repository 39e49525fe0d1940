"""What the actors of both gateways have in common.

How it works
    `node_side` is their base: it exchanges messages with the node, opens the store, says when the gateway is ready,
    and drains it. It also sends the lines of the audit log to the audit actor.
    `tokens` chooses the kind of tokens. `accepting` lets a burst of connections in before background work continues.
    `refusals` logs and counts what is ended because something is full.
    `gateway_actor` and `etcd_gateway_actor` add their clients.
"""
