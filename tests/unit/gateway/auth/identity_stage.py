"""A test harness for a gateway's authenticator."""

from __future__ import annotations

from tests.doubles.backend import MemoryBackend
from zetcd.core.apply.auth_tables import WritableAuthTables
from zetcd.gateway.auth.identity import Authenticator
from zetcd.gateway.auth.simple_tokens import SimpleTokens
from zetcd.messages.auth import AuthState, Caller, User

TTL = 300
KEY = bytes(range(32))


class Stage:
    """Test harness with a store, a gateway's authenticator and two clocks."""

    def __init__(self, *, has_tokens: bool = True) -> None:
        self.wall = 1_700_000_000
        self.now = 50.0
        self.backend = MemoryBackend()
        self.change(AuthState(is_enabled=True, revision=5, token_key=KEY), User("al", since=3))
        self.has_tokens = has_tokens
        self.identity = self.gateway()
        self.identity.set_backend(self.backend)

    def gateway(self) -> Authenticator:
        tokens = SimpleTokens(TTL, lambda: self.wall, lambda: b"12345678")
        return Authenticator(tokens if self.has_tokens else None, lambda: self.wall)

    def change(self, state: AuthState, *users: User) -> None:
        with self.backend.write() as transaction:
            tables = WritableAuthTables(transaction)
            tables.save_state(state)
            for user in users:
                tables.save_user(user)

    def log_in(self) -> str:
        found = self.identity.look_up("al")
        assert found is not None
        return self.identity.issue("al", found[0])

    def pass_time(self, seconds: int) -> None:
        self.wall += seconds
        self.now += seconds

    def caller(self, token: str = "", common_name: str = "") -> Caller | None:
        return self.identity.caller(token, common_name, self.now)

    def notice(self) -> None:
        """Pick up auth changes from the store, as a gateway does on every turn."""
        self.identity.look_up("")


def state(revision: int, key: bytes = KEY, *, is_enabled: bool = True) -> AuthState:
    return AuthState(is_enabled, revision, key)
