"""Selects keys for encrypted native connections, and diagnoses handshake failures.

Each member has a single key, but a client may be configured with several: one per member, and both the old and new keys
during a key rotation. For each endpoint, the client tries the keys one at a time, starting with the one that last
worked.

The key files are reread on every connection attempt, so changes take effect the next time the client connects.
"""

from __future__ import annotations

import contextlib
import threading
from typing import Final

import zmq

from zetcd.client.curve import CurveOptions, with_absolute_paths
from zetcd.client.key_files import KeyFiles
from zetcd.client.ports import CLEAR, ENCRYPTED, address_of, is_encrypted
from zetcd.common.keys.curve import KeyPair, UnusableKeys, read_pair, read_public
from zetcd.errors import InvalidArgument

_WRONG_MECHANISM: Final = int(zmq.PROTOCOL_ERROR_ZMTP_MECHANISM_MISMATCH)
_FAILED_PROTOCOL: Final = int(zmq.EVENT_HANDSHAKE_FAILED_PROTOCOL)
_FAILED_AUTH: Final = int(zmq.EVENT_HANDSHAKE_FAILED_AUTH)
_FAILED: Final = int(zmq.EVENT_HANDSHAKE_FAILED_NO_DETAIL)
#: The number of consecutive unexplained handshake failures after which the keys are assumed to be wrong. A member
#: shutdown causes only a single failure.
_FAILURES_MAX: Final = 3
_OWN_KEYS: Final = KeyFiles[KeyPair]()
_SERVER_KEYS: Final = KeyFiles[list[bytes]]()


class Keyring:
    """Manages a client's encryption keys."""

    def __init__(self, options: CurveOptions) -> None:
        """Load the key files.

        Raises:
            InvalidArgument: a key file is missing or invalid.
        """
        #: Diagnoses name the files as the user wrote them (`_options`), and connections read `_files`.
        self._options = self._files = options
        if options.key_file and not options.server_keys_file:
            raise InvalidArgument(
                "the key option also requires the cacert option (the path of a file containing the members' "
                "public keys)"
            )
        if options.public_key_file and not options.key_file:
            raise InvalidArgument(
                "the cert option also requires the key option (the path of the secret key file)"
            )
        #: The number of keys that each endpoint has rejected.
        self._positions: dict[str, int] = {}
        #: The number of consecutive handshake failures for each endpoint.
        self._failures: dict[str, int] = {}
        #: Whether each probed endpoint uses encryption, or None if the probe was inconclusive.
        self._is_encrypted: dict[str, bool | None] = {}
        self._keys_count = 0
        #: The most recently used key pair. No pair is generated when encryption is disabled, because ZeroMQ may have
        #: been built without encryption support.
        self._own = self._load()[0] if self.is_needed else None
        self._files = with_absolute_paths(options)

    @property
    def is_needed(self) -> bool:
        """Whether connections are encrypted."""
        return bool(self._options.server_keys_file)

    def _load(self) -> tuple[KeyPair, list[bytes]]:
        """Return the client's key pair and the members' keys, and keep both for a later change of user."""
        files = with_absolute_paths(self._files)
        own = _OWN_KEYS.load(files, self._read_own)
        servers = _SERVER_KEYS.load(files, self._read_servers)
        self._loaded = (own, servers)
        self._keys_count = len(servers.keys)
        return own.keys, servers.keys

    def _read_own(self) -> KeyPair:
        options = self._files
        if not options.key_file:
            return KeyPair.new()
        field = "key"
        try:
            pair = read_pair(options.key_file)
            field = "cert"
            public = read_public(options.public_key_file) if options.public_key_file else None
        except UnusableKeys as error:
            raise InvalidArgument(f"{field} {error}") from None
        if public is None or pair.public in public:
            return pair
        raise InvalidArgument(
            f"cert {options.public_key_file}: does not match key {options.key_file}; omit the cert option"
        )

    def _read_servers(self) -> list[bytes]:
        try:
            keys = list(read_public(self._files.server_keys_file))
        except UnusableKeys as error:
            raise InvalidArgument(f"cacert {error}") from None
        if not keys:
            file = self._options.server_keys_file
            raise InvalidArgument(
                f"cacert {file}: contains no keys; add the contents of the members' .pub files"
            )
        return keys

    def prepare(self, socket: zmq.Socket[bytes], endpoint: str) -> None:
        """Configure ``socket`` to encrypt its connection to ``endpoint``, if the client has keys.

        Raises:
            InvalidArgument: a key file has become unreadable or invalid.
        """
        if not self.is_needed:
            return
        own, servers = self._load()
        self._own = own
        position = self._positions.get(endpoint, 0)
        socket.setsockopt(zmq.CURVE_SERVERKEY, servers[position % len(servers)])
        socket.setsockopt(zmq.CURVE_PUBLICKEY, own.public)
        socket.setsockopt(zmq.CURVE_SECRETKEY, own.secret)

    def works(self, endpoint: str) -> None:
        """Record that a connection to ``endpoint`` succeeded."""
        self._failures.pop(endpoint, None)

    def has_other_keys(self, endpoint: str, event: int) -> bool:
        """Return whether ``event``, which `verdict` has seen, may mean a wrong server key, and others are untried."""
        failures = self._failures.get(endpoint, 0)
        return self.is_needed and event == _FAILED and failures % self._keys_count != 0

    def verdict(self, endpoint: str, event: int, value: int) -> str:
        """Return the reason for a permanent failure to connect to ``endpoint``, or "" if a retry may succeed.

        Args:
            endpoint: the endpoint whose connection was closed.
            event: the event from ZeroMQ's socket monitor.
            value: the value reported with the event.
        """
        options = self._options
        if event == _FAILED_AUTH:
            if not options.key_file or self._own is None:
                return (
                    "the member only accepts clients with a known key: set the key option to the path of your "
                    "key file"
                )
            public = self._own.public.decode("ascii")
            return (
                f"the member does not recognize the key in {options.key_file} (the key option): add "
                f'"curve-public {public} NAME" to the member\'s native-client-keys-file'
            )
        if event == _FAILED_PROTOCOL and value == _WRONG_MECHANISM:
            return CLEAR if self.is_needed else ENCRYPTED
        if event != _FAILED:
            return ""
        return self._diagnose_handshake(endpoint)

    def _diagnose_handshake(self, endpoint: str) -> str:
        """Diagnose a handshake that the member aborted without giving a reason.

        The cause may be a wrong key, a missing key or a shutdown.
        """
        self._positions[endpoint] = self._positions.get(endpoint, 0) + 1
        failures = self._failures[endpoint] = self._failures.get(endpoint, 0) + 1
        if failures == 1:
            # Start probing now, so that the result is ready if subsequent attempts also fail.
            threading.Thread(target=self._probe, args=(endpoint,), daemon=True).start()
        if failures < max(_FAILURES_MAX, 2 * self._keys_count):
            return ""
        is_encrypted = self._is_encrypted.pop(endpoint, None)
        self._failures.pop(endpoint)
        if is_encrypted is None:
            return ""
        if is_encrypted != self.is_needed:
            return ENCRYPTED if is_encrypted else CLEAR
        if not is_encrypted:
            return ""
        file = self._options.server_keys_file
        return (
            f"the member's key does not match any key in {file} (cacert): add the public key from the member's "
            ".pub file"
        )

    def _probe(self, endpoint: str) -> None:
        """Check whether ``endpoint`` uses encryption."""
        with contextlib.suppress(OSError, ValueError):
            host, port = address_of(endpoint)
            self._is_encrypted[endpoint] = is_encrypted(host, port)
