"""Provides the global flags, client and output functions shared by all commands.

As with etcdctl, global flags may appear anywhere on the command line. Each flag can also be set with an
``ETCDCTL_<FLAG>`` environment variable, but the command line takes precedence.
"""

from __future__ import annotations

import os
import socket
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from typing import Any, Final, cast

import click

from zetcd.client import Client, ClientOptions
from zetcd.client.curve import CurveOptions
from zetcd.client.options import is_web, parse_endpoints
from zetcd.client.ports import diagnose_endpoints
from zetcd.client.web import TlsOptions, parse_web_address
from zetcd.commands.zetcdctl.etcd_defaults import (
    ETCD_ENDPOINT,
    has_only_etcd_port,
    is_for_etcd_api,
    is_native_key,
)
from zetcd.commands.zetcdctl.exits import CtlError, bad_arguments
from zetcd.commands.zetcdctl.member_profile import is_named_etcdctl, member_profile
from zetcd.commands.zetcdctl.password import prompt
from zetcd.commands.zetcdctl.printer import Origin, Printable, renderer_of
from zetcd.commands.zetcdctl.probing import probed_scheme
from zetcd.commands.zetcdctl.standard_input import read_input
from zetcd.common.go_text import parse_duration, parse_int, quote, text_bytes
from zetcd.common.units import seconds_in
from zetcd.errors import NotConnected

_PREFIX: Final = "ETCDCTL_"
#: The strings that Go accepts as booleans.
_BOOLEANS: Final = {
    **dict.fromkeys(("1", "t", "T", "true", "TRUE", "True"), True),
    **dict.fromkeys(("0", "f", "F", "false", "FALSE", "False"), False),
}
#: The context key that stores the arguments after ``--``, for commands that run another program.
_TRAILING_ARGS: Final = "zetcd.rest"


def duration(value: str | float) -> float:
    """Parse a duration flag such as ``1.5s``, and return it in seconds."""
    try:
        return value if isinstance(value, float) else parse_duration(str(value))
    except ValueError as error:
        if (found := seconds_in(str(value))) is None:
            raise ValueError(f"{error}: write a number with a unit, such as 30s or 5m") from None
        return found


def seconds(value: str | int) -> int:
    """Parse a TTL, which is either a number of seconds or a duration such as ``5m``."""
    text = str(value)
    found = seconds_in(text)
    is_whole = found is not None and round(found, 6).is_integer()
    try:
        return parse_int(f"{found:.0f}" if is_whole else text)
    except ValueError as error:
        raise ValueError(
            f"{error}: write a whole number of seconds, such as 300, 90s or 5m"
        ) from None


def raw_bytes(value: str | bytes) -> bytes:
    """Convert a key or value argument back to the raw bytes passed by the shell."""
    return value if isinstance(value, bytes) else text_bytes(value)


def number(value: str | int) -> int:
    """Parse the value of a numeric flag such as ``--rev``."""
    try:
        return value if isinstance(value, int) else parse_int(value)
    except ValueError as error:
        raise ValueError(f"{error}: write a 64-bit integer") from None


def lease_id(value: str | int) -> int:
    """Parse a flag value as a hexadecimal lease id."""
    return value if isinstance(value, int) else parse_lease(value)


def parse_lease(text: str) -> int:
    """Parse a hexadecimal lease id.

    Raises:
        CtlError: the text is not a hexadecimal lease id.
    """
    try:
        return parse_int(text, 16)
    except ValueError:
        raise bad_arguments(f"bad lease ID ({text}), expecting ID in Hex") from None


@dataclass(slots=True)
class Flags:
    """The global flags. All durations are in seconds."""

    endpoints: str = "tcp://127.0.0.1:2382"
    write_out: str = "simple"
    hex: bool = False
    debug: bool = False
    dial_timeout: float = 2.0
    command_timeout: float = 5.0
    keepalive_time: float = 2.0
    keepalive_timeout: float = 6.0
    max_request_bytes: int = 0
    max_recv_bytes: int = 0
    insecure_transport: bool = True
    insecure_discovery: bool = True
    insecure_skip_tls_verify: bool = False
    cert: str = ""
    key: str = ""
    cacert: str = ""
    user: str = ""
    password: str = ""
    auth_jwt_token: str = ""
    discovery_srv: str = ""
    discovery_srv_name: str = ""


#: The name, type and help text of each global flag.
_GLOBALS: Final[tuple[tuple[str, object, str], ...]] = (
    (
        "endpoints",
        str,
        (
            "comma-separated list of endpoints; use tcp://host:2382 for the native protocol, and http:// or "
            "https:// for the etcd API"
        ),
    ),
    ("write-out", str, "output format (fields, json, simple, table)"),
    ("hex", bool, "print byte strings as hex encoded strings"),
    ("debug", bool, "print the effective global flags to stderr"),
    (
        "dial-timeout",
        duration,
        "timeout for connecting to each endpoint; with 0s, the endpoints share the command timeout",
    ),
    ("command-timeout", duration, "timeout for short-running commands"),
    ("keepalive-time", duration, "ignored, because the server controls keepalive pings"),
    ("keepalive-timeout", duration, "ignored, because the server controls keepalive pings"),
    ("max-request-bytes", int, "ignored, because the server sets the request size limit"),
    ("max-recv-bytes", int, "ignored, because the client does not limit the response size"),
    (
        "insecure-transport",
        bool,
        "disable transport security for endpoints that do not specify a scheme",
    ),
    ("insecure-discovery", bool, "accepted for compatibility, but ignored"),
    ("insecure-skip-tls-verify", bool, "skip server certificate verification (for testing only)"),
    (
        "cert",
        str,
        (
            "path to the client's certificate (for https:// endpoints) or public key (optional, for tcp:// endpoints)"
        ),
    ),
    (
        "key",
        str,
        "path to the client's TLS private key (for https:// endpoints) or secret key (for tcp:// endpoints)",
    ),
    (
        "cacert",
        str,
        "CA bundle for verifying https:// endpoints, or file containing the members' public keys for tcp:// endpoints",
    ),
    ("user", str, "name[:password] for authentication (prompts for the password if it is omitted)"),
    (
        "password",
        str,
        "password for authentication (if set, --user must contain only the user name)",
    ),
    ("auth-jwt-token", str, "authentication token to use instead of --user and --password"),
    ("discovery-srv", str, "not implemented"),
    ("discovery-srv-name", str, "not implemented"),
)
_SHORT: Final = {"write-out": "-w", "discovery-srv": "-d"}
#: The default timeout for operations whose duration depends on the store size. Overridden by --command-timeout.
_LONG_SECONDS: Final = 600.0
#: The commands that work in etcdctl with ``--command-timeout=0s``, because they ignore that flag.
_WITHOUT_DEADLINE: Final = frozenset(
    ("check", "elect", "lock", "make-mirror", "role", "txn", "user", "watch")
) | {"lease keep-alive", "lease list", "lease timetolive"}
_NOT_IMPLEMENTED: Final = ("discovery_srv", "discovery_srv_name")
_TLS: Final = ("cert", "key", "cacert", "insecure_skip_tls_verify")


@dataclass(slots=True)
class Cli:
    """The state of a single zetcdctl invocation."""

    flags: Flags = field(default_factory=Flags)
    #: The fields of `flags` that were set explicitly, on the command line or in the environment.
    given: set[str] = field(default_factory=set)
    #: Whether ``endpoint --cluster`` was given. The flag may precede the subcommand.
    is_for_cluster: bool = False
    #: The default connection flags when running as root on a member's host. In all other cases, this is empty.
    profile: dict[str, str] = field(default_factory=member_profile)
    _clients: list[Client] = field(default_factory=list)
    #: Whether the command sends a new password, which needs the same protection as a login.
    sends_password: bool = False
    #: The cached user name and password.
    _credentials: tuple[str, str] | None = None
    #: The cached result of probing the endpoints.
    _scheme: str | None = None

    def check(self) -> None:
        """Reject unsupported flags instead of silently ignoring them.

        Raises:
            CtlError: a flag is not implemented, or the output format is unknown.
        """
        for name in _NOT_IMPLEMENTED:
            if getattr(self.flags, name):
                raise CtlError(f"--{name.replace('_', '-')}: not implemented yet")
        renderer_of(self.flags.write_out)
        if self.flags.debug:
            for name in Flags.__slots__:
                value = getattr(self.flags, name)
                if name == "user":
                    value = value.partition(":")[0]
                elif name in ("password", "auth_jwt_token") and value:
                    value = "(hidden)"
                sys.stderr.write(f"{_PREFIX}{name.upper()}={value}\n")
        self._replace_zero_timeouts()

    def _replace_zero_timeouts(self) -> None:
        """Follow etcdctl, where zero is no limit for connecting, but a deadline that has passed for a command."""
        flags, defaults = self.flags, Flags()
        if flags.command_timeout <= 0:
            context = click.get_current_context()
            words = context.command_path.removeprefix(context.find_root().command_path).split()
            if _WITHOUT_DEADLINE.isdisjoint((words[0], " ".join(words))):
                raise CtlError(
                    f"context deadline exceeded: --command-timeout is {flags.command_timeout:g}s, "
                    "but this command needs a positive one"
                )
            flags.command_timeout = defaults.command_timeout
        if flags.dial_timeout <= 0:
            # Endpoints are tried in turn, so a silent one must leave time for the others.
            share = flags.command_timeout / (flags.endpoints.count(",") + 1)
            flags.dial_timeout = max(share, defaults.dial_timeout)

    def _connection_flags(self) -> Flags:
        """Return the connection flags, with defaults filled in from the profile.

        The profile is not used if any TLS flag was set explicitly, or if the endpoints do not use TLS.
        """
        flags, own = self.flags, self.profile
        if not own or self.given.intersection(_TLS):
            return flags
        endpoints = flags.endpoints if "endpoints" in self.given else own["endpoints"]
        if not endpoints.startswith("https://") and self._probed_scheme() != "https":
            return flags
        return replace(
            flags, endpoints=endpoints, cacert=own["cacert"], cert=own["cert"], key=own["key"]
        )

    @property
    def endpoints(self) -> tuple[str, ...]:
        """The endpoints as full URLs. A missing scheme is chosen from the flags, or else by probing."""
        flags = self._connection_flags()
        given = tuple(each.strip() for each in flags.endpoints.split(",") if each.strip())
        is_default = flags is self.flags and "endpoints" not in self.given
        is_etcdctl = is_named_etcdctl() or (is_default and has_only_etcd_port())
        is_etcdctl = is_etcdctl and not any(map(is_native_key, (flags.cacert, flags.key)))
        if is_etcdctl and is_default:
            given = (ETCD_ENDPOINT,)
        if any(getattr(flags, name) for name in _TLS) or not flags.insecure_transport:
            is_native = is_native_key(flags.cacert) and self._probed_scheme() == "tcp"
            scheme = "tcp" if is_native else "https"
        elif is_etcdctl and is_for_etcd_api(given):
            scheme = "http"
        else:
            scheme = self._probed_scheme()
            has_secret = self.sends_password or flags.user or flags.password or flags.auth_jwt_token
            # An answer from the network must never be the reason that a secret is sent unencrypted.
            if not scheme or (scheme == "http" and has_secret):
                return parse_endpoints(flags.endpoints)
        return parse_endpoints(each if "://" in each else f"{scheme}://{each}" for each in given)

    def _probed_scheme(self) -> str:
        if self._scheme is None:
            self._scheme = probed_scheme(self.flags.endpoints, self.flags.dial_timeout)
        return self._scheme

    def forget_failed_probe(self) -> None:
        """Probe the endpoints again at their next use, unless their protocol is known."""
        self._scheme = self._scheme or None

    @property
    def is_web(self) -> bool:
        """Whether the endpoints use the etcd API rather than the native protocol."""
        return is_web(self.endpoints[0])

    def timeout_of_long_call(self) -> float:
        """Return the timeout in seconds for a call whose duration depends on the store size.

        Raises:
            ZetcdError: no member responds within the normal command timeout.
        """
        self.client.status()
        return self.flags.command_timeout if "command_timeout" in self.given else _LONG_SECONDS

    def options(self, endpoints: Sequence[str] = ()) -> ClientOptions:
        """Return the client options. If ``endpoints`` is empty, the endpoints are taken from the flags."""
        user, password = self.credentials
        anonymous, token = self.anonymous_options(endpoints), self.flags.auth_jwt_token
        return replace(anonymous, user=user, password=password, token=token)

    def anonymous_options(self, endpoints: Sequence[str] = ()) -> ClientOptions:
        """Return the options for a client that does not log in."""
        flags = self._connection_flags()
        return ClientOptions(
            endpoints=tuple(endpoints) or self.endpoints,
            timeout=flags.command_timeout,
            connect_timeout=flags.dial_timeout,
            client="zetcdctl",
            tls=TlsOptions(
                ca_file=flags.cacert,
                cert_file=flags.cert,
                key_file=flags.key,
                skips_verification=flags.insecure_skip_tls_verify,
            ),
            curve=CurveOptions(
                server_keys_file=flags.cacert, key_file=flags.key, public_key_file=flags.cert
            ),
        )

    @property
    def credentials(self) -> tuple[str, str]:
        """The user name and password. Prompts for the password on first access if it was not supplied."""
        if self._credentials is None:
            user, password = self.flags.user, self.flags.password
            if self.flags.auth_jwt_token:
                user = password = ""
            elif user and not password:
                user, separator, password = user.partition(":")
                if not separator:
                    password = prompt("Password: ")
            self._credentials = user, password
        return self._credentials

    @property
    def client(self) -> Client:
        """The client for this invocation, created on first use."""
        if not self._clients:
            self._clients.append(self.connect(self.options(self._other_members())))
        return self._clients[0]

    def _other_members(self) -> list[str]:
        """Return the other members' endpoints if the profile applies and the local member is stopped."""
        own, *others = self.profile.get("members", "").split(",")
        if not others or self.given.intersection(("endpoints", *_TLS)):
            return []
        address = parse_web_address(own)
        try:
            socket.create_connection((address.host, address.port), self.flags.dial_timeout).close()
        except OSError:
            sys.stderr.write(f"Note: {own} does not respond, so another member is used\n")
            return others
        return []

    def client_of(self, endpoint: str) -> Client:
        """Return a separate client for a single endpoint. The caller must close it."""
        return self.connect(self.options((endpoint,)))

    @staticmethod
    def connect(options: ClientOptions) -> Client:
        """Return a connected client. If the port is wrong, fail immediately instead of waiting for the timeout."""
        if all(each.startswith("tcp://") for each in options.endpoints):
            has_keys = bool(options.curve.server_keys_file)
            reason = diagnose_endpoints(options.endpoints, has_keys=has_keys)
            if reason:
                raise NotConnected(reason)
        return Client(options=options)

    @property
    def origin(self) -> Origin:
        """The member that sent the most recent response."""
        return Origin(self.client.cluster_id, self.client.member_id)

    @property
    def is_simple(self) -> bool:
        """Whether the human-readable "simple" output format is selected."""
        return self.flags.write_out == "simple"

    def show(self, what: Printable) -> None:
        """Print a response."""
        render = renderer_of(self.flags.write_out)
        origin = self.origin if self._clients else Origin()
        emit(render(what, origin, self.flags.hex))

    def close(self) -> None:
        """Close the client session."""
        for client in self._clients:
            client.close()


def emit(output: bytes) -> None:
    """Write to stdout and flush, so that each response appears immediately even when output is piped."""
    sys.stdout.flush()
    sys.stdout.buffer.write(output)
    sys.stdout.buffer.flush()


def read_stdin() -> bytes:
    """Read stdin until EOF."""
    return b"".join(read_input(by_line=False))


@contextmanager
def open_cli() -> Iterator[Cli]:
    """Yield the `Cli` instance for the current command."""
    yield cast(Cli, click.get_current_context().find_root().obj)


# --- commands ---------------------------------------------------------------------------------------


def global_options(*, with_environment: bool) -> list[click.Option]:
    """Return the global flags as click options whose callbacks store their values in the `Cli` instance."""
    options = []
    for name, kind, text in _GLOBALS:
        variable = _PREFIX + name.upper().replace("-", "_")
        names = [f"--{name}", *((_SHORT[name],) if name in _SHORT else ())]
        settings: dict[str, Any] = {"is_flag": True} if kind is bool else {"type": kind}
        options.append(
            click.Option(
                names,
                default=None,
                envvar=variable if with_environment else None,
                expose_value=False,
                hidden=not with_environment,
                is_eager=True,
                callback=_record_flag,
                help=text,
                **settings,
            )
        )
    as_json = click.Option(
        ["--json"],
        is_flag=True,
        expose_value=False,
        hidden=not with_environment,
        callback=_record_json,
        help="same as --write-out=json",
    )
    return [*options, as_json]


def _record_json(context: click.Context, _option: click.Parameter, is_given: object) -> None:
    if is_given:
        _record_flag(context, click.Option(["--write-out"]), "json")


def _record_flag(context: click.Context, option: click.Parameter, value: object) -> None:
    if option.name == "command_timeout" and value == 0:
        # In etcdctl, this variable has no effect on most commands, so scripts can set it to zero.
        source = context.get_parameter_source("command_timeout")
        value = None if source is click.core.ParameterSource.ENVIRONMENT else value
    if value is not None:
        root = context.find_root()
        root.obj = root.obj or Cli()
        setattr(cast(Cli, root.obj).flags, str(option.name), value)
        cast(Cli, root.obj).given.add(str(option.name))


class CtlCommand(click.Command):
    """A command that accepts the global flags and keeps any arguments after ``--`` separate."""

    def __init__(self, *arguments: Any, keeps_rest: bool = False, **settings: Any) -> None:  # noqa: ANN401 - click's own signature
        """Add the global flags."""
        super().__init__(*arguments, **settings)
        self.keeps_rest = keeps_rest
        options = global_options(with_environment=False)
        # In `lock NAME PROGRAM --json`, the flag is meant for the program, so it must not be consumed.
        self.params.extend(each for each in options if (self.name, each.name) != ("lock", "json"))

    def format_epilog(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Append a note that explains how to list the global flags."""
        formatter.write(
            "\nUse 'zetcdctl options' for a list of global flags, which apply to all commands.\n"
        )

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse ``args``. If the command runs another program, set aside the arguments after ``--``."""
        args = with_flag_values(self, ctx, args)
        rest: list[str] = []
        if self.keeps_rest and "--" in args:
            position = args.index("--")
            args, rest = args[:position], args[position + 1 :]
        ctx.meta[_TRAILING_ARGS] = rest
        return super().parse_args(ctx, args)


def with_flag_values(command: click.Command, context: click.Context, args: list[str]) -> list[str]:
    """Rewrite ``--flag=true`` and ``--flag=false``, because click does not accept this Go syntax.

    ``--flag=true`` becomes ``--flag``. ``--flag=false`` becomes ``--no-flag`` if the flag is enabled by default, and is
    dropped otherwise. Global flags are set to false directly.
    """
    flags = {
        name: each
        for each in command.params
        if isinstance(each, click.Option) and each.is_flag
        for name in each.opts
    }
    shown: list[str] = []
    for position, argument in enumerate(args):
        if argument == "--":
            return shown + args[position:]
        name, separator, text = argument.partition("=")
        flag = flags.get(name)
        if flag is None or not separator:
            shown.append(argument)
        elif text not in _BOOLEANS:
            reason = f"strconv.ParseBool: parsing {quote(text)}: invalid syntax"
            raise CtlError(f'invalid argument {quote(text)} for "{name}" flag: {reason}')
        elif _BOOLEANS[text]:
            shown.append(name)
        elif flag.callback is _record_flag:
            _record_flag(context, flag, _BOOLEANS[text])
        else:
            shown += flag.secondary_opts
    return shown


def trailing_args() -> list[str]:
    """Return the arguments that followed ``--``."""
    return list(click.get_current_context().meta.get(_TRAILING_ARGS, ()))


def command(name: str, **settings: Any) -> Callable[[Callable[..., int | None]], CtlCommand]:  # noqa: ANN401 - click's own signature
    """Return a decorator that turns a function into a zetcdctl command."""
    return click.command(name, cls=CtlCommand, **settings)


def environment(name: str) -> str:
    """Return the value of an etcdctl environment variable, or "" if it is not set."""
    return os.environ.get(_PREFIX + name, "")
