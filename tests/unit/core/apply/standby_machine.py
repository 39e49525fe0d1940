"""Builds the state machine of a standby, and sends internal requests to it."""

from __future__ import annotations

from tests.unit.core.apply.machine import Machine
from zetcd.core.apply.tables import make_standby
from zetcd.messages.cluster import ClusterVersionRequest


def do(machine, request):
    [answer] = machine.ask(request, is_internal=True)
    return answer


def cluster(*, is_standby=True):
    machine = Machine()
    if is_standby:
        with machine.backend.write() as transaction:
            make_standby(transaction)
        machine.restart()
    do(machine, ClusterVersionRequest(4))
    return machine
