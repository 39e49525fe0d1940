"""A test harness for a gateway core with users and roles."""

from __future__ import annotations

from dataclasses import replace

from tests.unit.gateway.stage import ALICE, BOB, NODE, Stage, options_of
from zetcd.core.auth.tokens import make_token
from zetcd.errors import InvalidAuthToken, PermissionDenied, UserEmpty, ZetcdError
from zetcd.gateway.audit.audit import Audit
from zetcd.gateway.auth.simple_tokens import SimpleTokens
from zetcd.messages.auth import (
    AuthEnableRequest,
    Permission,
    PermissionType,
    RoleAddRequest,
    RoleGrantPermissionRequest,
    UserAddRequest,
    UserGrantRoleRequest,
)
from zetcd.messages.client import ClientHello
from zetcd.messages.codec import encode
from zetcd.messages.node import ActorRole, AuthChanged, Origin, Proposal, ProposalBatch, Propose

KEY = bytes(range(32))
WALL = 1_700_000_000
#: The initial time on the stage's clock.
STARTED_AT = 100.0
#: In every scenario, the first user has full access and the second has access to the keys from a to b.
SCENE: tuple[Proposal, ...] = (
    UserAddRequest("root", password_hash=b"h"),
    UserGrantRoleRequest("root", "root"),
    UserAddRequest("al", password_hash=b"h"),
    RoleAddRequest("ra"),
    UserGrantRoleRequest("al", "ra"),
)
GRANT = RoleGrantPermissionRequest("ra", Permission(PermissionType.READWRITE, b"a", b"b"))
ENABLE = AuthEnableRequest(KEY)


class GuardedStage(Stage):
    """A gateway on which session ALICE is logged in as user al and session BOB is anonymous."""

    def __init__(self, *changes: Proposal, hears: bool = True, audit: Audit | None = None) -> None:
        """Apply the auth ``changes``, and notify the gateway of them if ``hears`` is true."""
        tokens = SimpleTokens(300, lambda: WALL, lambda: bytes(8))
        options = replace(
            options_of(),
            tokens=tokens,
            audit=audit,
            wall_seconds=lambda: int(WALL + self.now - STARTED_AT),
        )
        super().__init__(options)
        self.change(*changes)
        if hears:
            self.step_node(AuthChanged(1))
        revision = self.applier.permissions.revision
        self.token = make_token(KEY, "al", issued_at=WALL, auth_revision=revision, nonce=bytes(8))
        self.hello(ALICE, ClientHello(token=self.token))
        self.hello(BOB)
        self.sent.clear()

    def change(self, *requests: Proposal) -> None:
        """Commit and apply changes that did not come from this gateway's clients."""
        origin = Origin(NODE + 1, ActorRole.GATEWAY, 0, 1)
        if requests:
            self.commit(Propose(0, encode(ProposalBatch(origin, 1, requests, is_internal=True))))

    def refusal(self, message: object, routing_id: bytes = ALICE) -> type[ZetcdError]:
        number = self.error_of(message, routing_id)
        return next(
            each
            for each in (UserEmpty, PermissionDenied, InvalidAuthToken)
            if each.number == number
        )

    def error_of(self, message: object, routing_id: bytes) -> int:
        request_id = self.request(message, routing_id)  # type: ignore[arg-type]
        self.settle()
        return self.error(request_id, routing_id).number
