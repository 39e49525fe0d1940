"""Client methods for users, roles and authentication."""

# ruff: noqa: ASYNC109 - a timeout travels with the request, so that the server gives up too

from __future__ import annotations

from zetcd.client.arguments import as_bytes
from zetcd.client.async_base import AsyncClientBase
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


class AsyncUserCalls(AsyncClientBase):
    """Provides the client's user, role and authentication methods."""

    async def auth_enable(self, *, timeout: float | None = None) -> AuthEnableResponse:
        """Enable authentication. Clients must log in from then on.

        Raises:
            RootUserNotExist, RootRoleNotExist: the ``root`` user does not exist, or does not have the ``root`` role.
        """
        return await self.call(AuthEnableRequest(), AuthEnableResponse, timeout)

    async def auth_disable(self, *, timeout: float | None = None) -> AuthDisableResponse:
        """Disable authentication. Existing users and roles are preserved."""
        return await self.call(AuthDisableRequest(), AuthDisableResponse, timeout)

    async def auth_status(self, *, timeout: float | None = None) -> AuthStatusResponse:
        """Return whether authentication is enabled, along with the current auth revision."""
        return await self.call(AuthStatusRequest(), AuthStatusResponse, timeout)

    async def authenticate(
        self, name: str, password: str, *, timeout: float | None = None
    ) -> AuthenticateResponse:
        """Log in and make all subsequent calls as this user. The returned token can be shared with other clients.

        Raises:
            AuthFailed: the user does not exist, or the password is incorrect.
            AuthNotEnabled: authentication is disabled.
        """
        request = AuthenticateRequest(name, password)
        response = await self.call(request, AuthenticateResponse, timeout)
        self._adopt(name, password, response.token)
        return response

    async def user_add(
        self,
        name: str,
        password: str = "",
        *,
        no_password: bool = False,
        timeout: float | None = None,
    ) -> UserAddResponse:
        """Create a user. If ``no_password`` is true, password login is disabled for the user.

        By default, a user with an empty ``password`` cannot log in with it, but can be given another one later.

        Raises:
            UserAlreadyExist: the name is already in use.
            PasswordTooShort: the password is shorter than the member's ``password-length-min``.
        """
        return await self.call(
            UserAddRequest(name, password, no_password), UserAddResponse, timeout
        )

    async def user_get(self, name: str, *, timeout: float | None = None) -> UserGetResponse:
        """Return the roles granted to a user.

        Raises:
            UserNotFound: the user does not exist.
        """
        return await self.call(UserGetRequest(name), UserGetResponse, timeout)

    async def user_list(self, *, timeout: float | None = None) -> UserListResponse:
        """List the names of all users."""
        return await self.call(UserListRequest(), UserListResponse, timeout)

    async def user_delete(self, name: str, *, timeout: float | None = None) -> UserDeleteResponse:
        """Delete a user and invalidate their tokens.

        Raises:
            UserNotFound: the user does not exist.
        """
        return await self.call(UserDeleteRequest(name), UserDeleteResponse, timeout)

    async def user_change_password(
        self, name: str, password: str, *, timeout: float | None = None
    ) -> UserChangePasswordResponse:
        """Change a user's password and invalidate their existing tokens.

        Raises:
            UserNotFound: the user does not exist.
        """
        return await self.call(
            UserChangePasswordRequest(name, password), UserChangePasswordResponse, timeout
        )

    async def user_grant_role(
        self, user: str, role: str, *, timeout: float | None = None
    ) -> UserGrantRoleResponse:
        """Grant a role to a user.

        Raises:
            UserNotFound, RoleNotFound: the user or the role does not exist.
        """
        return await self.call(UserGrantRoleRequest(user, role), UserGrantRoleResponse, timeout)

    async def user_revoke_role(
        self, user: str, role: str, *, timeout: float | None = None
    ) -> UserRevokeRoleResponse:
        """Revoke a role from a user.

        Raises:
            RoleNotGranted: the user does not have this role.
        """
        return await self.call(UserRevokeRoleRequest(user, role), UserRevokeRoleResponse, timeout)

    async def role_add(self, name: str, *, timeout: float | None = None) -> RoleAddResponse:
        """Create a role without any permissions.

        Raises:
            RoleAlreadyExist: the name is already in use.
        """
        return await self.call(RoleAddRequest(name), RoleAddResponse, timeout)

    async def role_get(self, name: str, *, timeout: float | None = None) -> RoleGetResponse:
        """Return the permissions granted to a role.

        Raises:
            RoleNotFound: the role does not exist.
        """
        return await self.call(RoleGetRequest(name), RoleGetResponse, timeout)

    async def role_list(self, *, timeout: float | None = None) -> RoleListResponse:
        """List the names of all roles."""
        return await self.call(RoleListRequest(), RoleListResponse, timeout)

    async def role_delete(self, name: str, *, timeout: float | None = None) -> RoleDeleteResponse:
        """Delete a role and revoke it from all users.

        Raises:
            RoleNotFound: the role does not exist.
        """
        return await self.call(RoleDeleteRequest(name), RoleDeleteResponse, timeout)

    async def role_grant_permission(
        self,
        role: str,
        kind: PermissionType,
        key: bytes | str,
        range_end: bytes | str = b"",
        *,
        timeout: float | None = None,
    ) -> RoleGrantPermissionResponse:
        """Grant a role access to a key or range. For a prefix, use `prefix_end` to compute the range end.

        Raises:
            RoleNotFound: the role does not exist.
        """
        key, range_end = as_bytes("key", key), as_bytes("range_end", range_end)
        request = RoleGrantPermissionRequest(role, Permission(kind, key, range_end))
        return await self.call(request, RoleGrantPermissionResponse, timeout)

    async def role_revoke_permission(
        self,
        role: str,
        key: bytes | str,
        range_end: bytes | str = b"",
        *,
        timeout: float | None = None,
    ) -> RoleRevokePermissionResponse:
        """Revoke a permission from a role. The range must exactly match the one that was granted.

        Raises:
            PermissionNotGranted: the role has no permission for this range.
        """
        key, range_end = as_bytes("key", key), as_bytes("range_end", range_end)
        return await self.call(
            RoleRevokePermissionRequest(role, key, range_end), RoleRevokePermissionResponse, timeout
        )


__all__ = ["AsyncUserCalls"]
