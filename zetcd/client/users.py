"""The calls about users, roles and authentication."""

# Made from async_users.py by tools/synchronous.py: change that file.

from __future__ import annotations

from zetcd.client.arguments import as_bytes
from zetcd.client.base import ClientBase
from zetcd.messages.auth import (
    AuthDisableRequest,
    AuthDisableResponse,
    AuthEnableRequest,
    AuthEnableResponse,
    AuthenticateRequest,
    AuthenticateResponse,
    AuthStatusRequest,
    AuthStatusResponse,
    Permission,
    PermissionType,
    RoleAddRequest,
    RoleAddResponse,
    RoleDeleteRequest,
    RoleDeleteResponse,
    RoleGetRequest,
    RoleGetResponse,
    RoleGrantPermissionRequest,
    RoleGrantPermissionResponse,
    RoleListRequest,
    RoleListResponse,
    RoleRevokePermissionRequest,
    RoleRevokePermissionResponse,
    UserAddRequest,
    UserAddResponse,
    UserChangePasswordRequest,
    UserChangePasswordResponse,
    UserDeleteRequest,
    UserDeleteResponse,
    UserGetRequest,
    UserGetResponse,
    UserGrantRoleRequest,
    UserGrantRoleResponse,
    UserListRequest,
    UserListResponse,
    UserRevokeRoleRequest,
    UserRevokeRoleResponse,
)


class UserCalls(ClientBase):
    """The calls of a client about users, roles and authentication."""

    def auth_enable(self, *, timeout: float | None = None) -> AuthEnableResponse:
        """Turn authentication on: from now on nobody is served without logging in.

        Raises:
            RootUserNotExist, RootRoleNotExist: there must be a user ``root`` who has the role ``root``.
        """
        return self.call(AuthEnableRequest(), AuthEnableResponse, timeout)

    def auth_disable(self, *, timeout: float | None = None) -> AuthDisableResponse:
        """Turn authentication off; users and roles stay."""
        return self.call(AuthDisableRequest(), AuthDisableResponse, timeout)

    def auth_status(self, *, timeout: float | None = None) -> AuthStatusResponse:
        """Say whether authentication is on, and how often users and roles have changed."""
        return self.call(AuthStatusRequest(), AuthStatusResponse, timeout)

    def authenticate(
        self, name: str, password: str, *, timeout: float | None = None
    ) -> AuthenticateResponse:
        """Log in: from now on this client speaks for that user. The token serves other clients, too.

        Raises:
            AuthFailed: there is no such user, or the password is wrong.
            AuthNotEnabled: nobody needs to log in.
        """
        request = AuthenticateRequest(name, password)
        response = self.call(request, AuthenticateResponse, timeout)
        self._adopt(name, password, response.token)
        return response

    def user_add(
        self,
        name: str,
        password: str = "",
        *,
        no_password: bool = False,
        timeout: float | None = None,
    ) -> UserAddResponse:
        """Make a user; with ``no_password`` one who logs in by certificate only.

        Raises:
            UserAlreadyExist: there is one of this name.
        """
        return self.call(UserAddRequest(name, password, no_password), UserAddResponse, timeout)

    def user_get(self, name: str, *, timeout: float | None = None) -> UserGetResponse:
        """Return the roles of a user.

        Raises:
            UserNotFound: there is none of this name.
        """
        return self.call(UserGetRequest(name), UserGetResponse, timeout)

    def user_list(self, *, timeout: float | None = None) -> UserListResponse:
        """List the names of all users."""
        return self.call(UserListRequest(), UserListResponse, timeout)

    def user_delete(self, name: str, *, timeout: float | None = None) -> UserDeleteResponse:
        """Delete a user, whose tokens become void.

        Raises:
            UserNotFound: there is none of this name.
        """
        return self.call(UserDeleteRequest(name), UserDeleteResponse, timeout)

    def user_change_password(
        self, name: str, password: str, *, timeout: float | None = None
    ) -> UserChangePasswordResponse:
        """Give a user another password; tokens that were given out before become void.

        Raises:
            UserNotFound: there is none of this name.
        """
        return self.call(
            UserChangePasswordRequest(name, password), UserChangePasswordResponse, timeout
        )

    def user_grant_role(
        self, user: str, role: str, *, timeout: float | None = None
    ) -> UserGrantRoleResponse:
        """Give a role to a user.

        Raises:
            UserNotFound, RoleNotFound: there is none of this name.
        """
        return self.call(UserGrantRoleRequest(user, role), UserGrantRoleResponse, timeout)

    def user_revoke_role(
        self, user: str, role: str, *, timeout: float | None = None
    ) -> UserRevokeRoleResponse:
        """Take a role from a user.

        Raises:
            RoleNotGranted: the user does not have it.
        """
        return self.call(UserRevokeRoleRequest(user, role), UserRevokeRoleResponse, timeout)

    def role_add(self, name: str, *, timeout: float | None = None) -> RoleAddResponse:
        """Make a role, which may do nothing yet.

        Raises:
            RoleAlreadyExist: there is one of this name.
        """
        return self.call(RoleAddRequest(name), RoleAddResponse, timeout)

    def role_get(self, name: str, *, timeout: float | None = None) -> RoleGetResponse:
        """Return what a role may do.

        Raises:
            RoleNotFound: there is none of this name.
        """
        return self.call(RoleGetRequest(name), RoleGetResponse, timeout)

    def role_list(self, *, timeout: float | None = None) -> RoleListResponse:
        """List the names of all roles."""
        return self.call(RoleListRequest(), RoleListResponse, timeout)

    def role_delete(self, name: str, *, timeout: float | None = None) -> RoleDeleteResponse:
        """Delete a role, and take it from its users.

        Raises:
            RoleNotFound: there is none of this name.
        """
        return self.call(RoleDeleteRequest(name), RoleDeleteResponse, timeout)

    def role_grant_permission(
        self,
        role: str,
        kind: PermissionType,
        key: bytes | str,
        range_end: bytes | str = b"",
        *,
        timeout: float | None = None,
    ) -> RoleGrantPermissionResponse:
        """Let a role read or write a key or a range; `prefix_end` ends that of a prefix.

        Raises:
            RoleNotFound: there is none of this name.
        """
        key, range_end = as_bytes("key", key), as_bytes("range_end", range_end)
        request = RoleGrantPermissionRequest(role, Permission(kind, key, range_end))
        return self.call(request, RoleGrantPermissionResponse, timeout)

    def role_revoke_permission(
        self,
        role: str,
        key: bytes | str,
        range_end: bytes | str = b"",
        *,
        timeout: float | None = None,
    ) -> RoleRevokePermissionResponse:
        """Take the permission for exactly this range from a role.

        Raises:
            PermissionNotGranted: the role has none.
        """
        key, range_end = as_bytes("key", key), as_bytes("range_end", range_end)
        return self.call(
            RoleRevokePermissionRequest(role, key, range_end), RoleRevokePermissionResponse, timeout
        )


__all__ = ["UserCalls"]
