"""Measures a gateway's CPU time to authenticate and authorize a read by a user with 100 permissions.

The request reads a single key.

python -m bench.micro.auth_check
"""

from __future__ import annotations

import timeit

from tests.doubles.backend import MemoryBackend
from zetcd.core.apply.auth_tables import AuthTables, WritableAuthTables
from zetcd.core.auth import Permissions
from zetcd.gateway.auth.identity import Authenticator
from zetcd.gateway.auth.simple_tokens import SimpleTokens
from zetcd.messages.auth import AuthState, Permission, PermissionType, Role, User
from zetcd.messages.kv import RangeRequest

_STATE = AuthState(is_enabled=True, revision=1, token_key=bytes(32))
_CALLS = 500
_STEPS = {
    "whether authentication is on": "identity.is_enabled",
    "whose token it is": "identity.caller(token, '', 0.0)",
    "whether he may read a key": "permissions.authorize(caller, request, None)",
}


def store() -> MemoryBackend:
    """Return a store that contains a user named "al"."""
    backend = MemoryBackend()
    ranges = (
        Permission(PermissionType.READ, b"/%02d/" % each, b"/%02d0" % each) for each in range(100)
    )
    with backend.write() as transaction:
        tables = WritableAuthTables(transaction)
        tables.save_state(_STATE)
        tables.save_role(Role("team", tuple(ranges)))
        tables.save_user(User("al", roles=("team",)))
    return backend


def main() -> None:
    """Run the benchmark and print the results."""
    backend = store()
    identity = Authenticator(SimpleTokens(300, lambda: 0, lambda: bytes(8)), lambda: 0)
    identity.set_backend(backend)
    token = identity.issue("al", _STATE)
    names = {
        "identity": identity,
        "token": token,
        "caller": identity.caller(token, "", 0.0),
        "request": RangeRequest(b"/42/key"),
    }
    with backend.read() as transaction:
        names["permissions"] = Permissions(AuthTables(transaction))
        for name, step in _STEPS.items():
            seconds = min(timeit.repeat(step, number=_CALLS, repeat=500, globals=names))
            print(f"{name}: {seconds / _CALLS * 1e6:.2f} us")


if __name__ == "__main__":
    main()
