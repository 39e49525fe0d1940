"""Code shared by the two gateway actors.

The `node_side` module contains the gateways' base class, which exchanges messages with the other actors, opens the
store, reports readiness and drains the gateway. `zetcd.actors.gateway_actor` and `zetcd.actors.etcd_gateway_actor` add
the client protocols.
"""
