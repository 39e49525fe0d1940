"""Provides the global flags, client and output functions shared by all commands.

As with etcdctl, global flags may appear anywhere on the command line. Each flag can also be set with an
``ETCDCTL_<FLAG>`` environment variable, but the command line takes precedence.
"""

from __future__ import annotations

import os
import socket
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from typing import Any, Final, cast

import click

from zetcd.client import Client, ClientOptions
from zetcd.client.curve import CurveOptions
from zetcd.client.options import is_web, parse_endpoint, parse_endpoints, uses_tls
from zetcd.client.web import TlsOptions, parse_web_address
from zetcd.commands import flag_parser
from zetcd.commands.flag_commands import FlagCommand, FlagOption, integer
from zetcd.commands.flag_parser import CommandLine, first_word
from zetcd.commands.output import emit as emit  # noqa: PLC0414 - the commands import it from here
from zetcd.commands.zetcdctl.dialling import dial
from zetcd.commands.zetcdctl.etcd_defaults import (
    ETCD_ENDPOINT,
    has_only_etcd_port,
    is_for_etcd_api,
    is_native_key,
    plain_endpoint,
)
from zetcd.commands.zetcdctl.exits import CtlError, bad_arguments, warn
from zetcd.commands.zetcdctl.global_flags import (
    COMMAND_SECONDS,
    GLOBAL_FLAGS,
    from_variables,
    variable_of,
)
from zetcd.commands.zetcdctl.member_profile import is_named_etcdctl, member_profile
from zetcd.commands.zetcdctl.password import prompt
from zetcd.commands.zetcdctl.printer import Origin, Printable, renderer_of, unsupported
from zetcd.commands.zetcdctl.probing import probed_scheme
from zetcd.commands.zetcdctl.standard_input import read_input
from zetcd.common.go_text import parse_int, quote, text_bytes
from zetcd.common.units import seconds_in
from zetcd.errors import NotConnected, PermissionDenied
lazy from zetcd.commands.zetcdctl.own_machine import is_local
lazy from zetcd.commands.zetcdctl.quick_grpc import SentWrite

#: The context key that stores the arguments after ``--``, for commands that run another program.
_TRAILING_ARGS: Final = "zetcd.rest"


def duration(value: str | float) -> float:
    """Parse a duration flag such as ``1.5s``, and return it in seconds."""
    found = value if isinstance(value, float) else seconds_in(str(value))
    if found is None:
        advice = "write a number with a unit, such as 30s or 5m"
        raise ValueError(f"invalid duration {quote(str(value))}: {advice}")
    return found


def seconds(value: str | int) -> int:
    """Parse a TTL, which is either a number of seconds or a duration such as ``5m``."""
    text = str(value)
    found = seconds_in(text)
    is_whole = found is not None and round(found, 6).is_integer()
    try:
        return parse_int(f"{found:.0f}" if is_whole else text, 0)
    except ValueError as error:
        raise ValueError(
            f"{error}: write a whole number of seconds, such as 300, 90s or 5m"
        ) from None


def raw_bytes(value: str | bytes) -> bytes:
    """Convert a key or value argument back to the raw bytes passed by the shell."""
    return value if isinstance(value, bytes) else text_bytes(value)


def number(value: str | int) -> int:
    """Parse the value of a numeric flag such as ``--rev``. A prefix such as ``0x`` selects the base."""
    try:
        return value if isinstance(value, int) else parse_int(value, 0)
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
    follow_members: bool | None = None
    write_out: str = "simple"
    hex: bool = False
    debug: bool = False
    dial_timeout: float = 2.0
    command_timeout: float = COMMAND_SECONDS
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

    @property
    def asks_for_encryption(self) -> bool:
        return any(getattr(self, name) for name in _TLS) or not self.insecure_transport

    @property
    def has_login(self) -> bool:
        return bool(self.user or self.password or self.auth_jwt_token)


_TYPES: Final[dict[str, Callable[[str], object]]] = {
    flag_parser.DURATION: duration,
    flag_parser.INTEGER: integer,
    flag_parser.SWITCH: click.BOOL,
}
_SHORT: Final = {"write-out": "-w", "discovery-srv": "-d"}
#: The default timeout for operations whose duration depends on the store size. Overridden by --command-timeout.
_LONG_SECONDS: Final = 600.0
#: The commands that work in etcdctl with ``--command-timeout=0s``, because they ignore that flag.
_WITHOUT_DEADLINE: Final = frozenset(
    ("check", "elect", "lock", "make-mirror", "role", "txn", "user", "watch")
) | {"lease keep-alive", "lease list", "lease timetolive"}
#: The commands that follow the membership.
_LONG_RUNNING: Final = frozenset(
    ("elect", "lease keep-alive", "lock", "make-mirror", "top", "watch")
)
#: The commands that would find out only after their work that they cannot print a table.
_WITHOUT_TABLE: Final = frozenset(
    ("alarm", "del", "elect", "lease", "move-leader", "put", "role", "txn", "user", "watch")
) | {"limit set", "limit remove", *(f"member {x}" for x in ("add", "promote", "remove", "update"))}
_NOT_IMPLEMENTED: Final = ("discovery_srv", "discovery_srv_name")
_TLS: Final = ("cert", "key", "cacert", "insecure_skip_tls_verify")


@dataclass(slots=True)
class Cli:
    """The state of a single zetcdctl invocation."""

    flags: Flags = field(default_factory=Flags)
    #: The fields of `flags` that were set explicitly, on the command line or in the environment.
    given: set[str] = field(default_factory=set)
    #: The default connection flags when running as root on a member's host. In all other cases, this is empty.
    profile: dict[str, str] = field(default_factory=member_profile)
    _clients: list[Client] = field(default_factory=list)
    #: Whether the command sends a new password, which TLS flags must protect like a login.
    sends_password: bool = False
    #: The cached user name and password.
    _credentials: tuple[str, str] | None = None
    #: The cached result of probing the endpoints.
    _scheme: str | None = None
    #: The part of the command timeout that was used before the dialling, such as for probes.
    spent_seconds: float = 0.0
    #: The command's write, if the fast path has already sent it.
    sent_write: SentWrite | None = None
    #: Whether `client` may follow the membership.
    is_long_running: bool = False

    def check(self) -> None:
        """Reject unsupported flags instead of silently ignoring them.

        Raises:
            CtlError: a flag is not implemented, or the command does not support the output format.
        """
        for name in _NOT_IMPLEMENTED:
            if getattr(self.flags, name):
                raise CtlError(f"--{name.replace('_', '-')}: not implemented yet")
        renderer_of(self.flags.write_out)
        if self.flags.write_out == "table" and _is_running(_WITHOUT_TABLE):
            raise unsupported("table")
        if self.flags.debug:
            for name in Flags.__slots__:
                value = getattr(self.flags, name)
                if name == "user":
                    value = value.partition(":")[0]
                elif name in ("password", "auth_jwt_token") and value:
                    value = "(hidden)"
                sys.stderr.write(f"{variable_of(name)}={value}\n")
        self._replace_zero_timeouts()
        self.is_long_running = _is_running(_LONG_RUNNING)

    def read_variables(self, names: Sequence[str] = ()) -> None:
        """Give each flag that is not on the command line the value of its variable. ``names`` limits the flags."""
        texts = from_variables(os.environ, {each.replace("_", "-") for each in self.given})
        for flag in (x for x in GLOBAL_FLAGS if x.name in texts and (not names or x.name in names)):
            try:
                value = _TYPES.get(flag.kind, str)(texts[flag.name])
            except click.BadParameter, ValueError:
                # etcdctl goes on without a warning.
                value, result = (
                    (None, "is ignored") if flag.takes_value else (False, "counts as false")
                )
                warn(
                    f"{variable_of(flag.name)}={quote(texts[flag.name])} is invalid, and {result}."
                )
            # In etcdctl, the variable of this timeout has no effect on most commands, so scripts can set it to zero.
            if (flag.name, value) != ("command-timeout", 0):
                self.set_flag(flag.name.replace("-", "_"), value)

    def set_flag(self, name: str, value: object) -> None:
        """Set a field of `flags` explicitly, unless ``value`` is None."""
        if value is not None:
            setattr(self.flags, name, value)
            self.given.add(name)

    def _replace_zero_timeouts(self) -> None:
        """Follow etcdctl, where zero is no limit for connecting, but a deadline that has passed for a command."""
        flags, defaults = self.flags, Flags()
        if flags.command_timeout <= 0:
            if not _is_running(_WITHOUT_DEADLINE):
                raise CtlError(
                    f"context deadline exceeded: --command-timeout is {flags.command_timeout:g}s, "
                    "but this command needs a positive one"
                )
            flags.command_timeout = defaults.command_timeout
            self.given.discard("command_timeout")
        if flags.dial_timeout <= 0:
            # A failover tries the endpoints in turn, so a silent one must leave time for the others.
            share = flags.command_timeout / (flags.endpoints.count(",") + 1)
            flags.dial_timeout = max(share, defaults.dial_timeout)
            self.given.discard("dial_timeout")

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
        return parse_endpoints([url for _, url in self._typed_and_full_endpoints()])

    @property
    def endpoint_names(self) -> tuple[str, ...]:
        """The endpoints as the output names them. etcdctl prints each one as it was typed."""
        urls = self.endpoints
        return tuple(x for x, _ in self._typed_and_full_endpoints()) if is_named_etcdctl() else urls

    def _typed_and_full_endpoints(self) -> list[tuple[str, str]]:
        flags = self._connection_flags()
        typed = [each for each in flags.endpoints.split(",") if each.strip()]
        is_default = flags is self.flags and "endpoints" not in self.given
        is_etcdctl = is_named_etcdctl() or (is_default and has_only_etcd_port())
        is_etcdctl = is_etcdctl and not any(map(is_native_key, (flags.cacert, flags.key)))
        if is_etcdctl and is_default:
            typed = [ETCD_ENDPOINT]
        given = [plain_endpoint(each) for each in typed]
        if flags.asks_for_encryption:
            is_native = is_native_key(flags.cacert) and self._probed_scheme() == "tcp"
            scheme = "tcp" if is_native else "https"
            # As in etcdctl, TLS needs a host, so an unset variable cannot stand for the local member.
            given = [
                x if x[0] == ":" else y.replace("unix://", "unixs://", 1)
                for x, y in zip(typed, given, strict=True)
            ]
        elif is_etcdctl and is_for_etcd_api(tuple(given)):
            scheme = "http"
        else:
            scheme = self._probed_scheme() or "tcp"
            # Only the flags decide this, so that all commands choose the same protocol.
            scheme = "tcp" if scheme == "http" and flags.has_login else scheme
        urls = (each if "://" in each else f"{scheme}://{each}" for each in given)
        return list(zip(typed, urls, strict=True))

    def _probed_scheme(self) -> str:
        if self._scheme is None:
            endpoints = ",".join(map(plain_endpoint, self.flags.endpoints.split(",")))
            with self._spending() as timeout:
                self._scheme = probed_scheme(endpoints, timeout)
        return self._scheme

    def forget_failed_probe(self) -> None:
        """Probe the endpoints again at their next use, unless their protocol is known."""
        self._scheme = self._scheme or None
        self.spent_seconds = 0.0

    @property
    def is_web(self) -> bool:
        """Whether the endpoints use the etcd API rather than the native protocol."""
        return is_web(self.endpoints[0])

    def timeout_of_long_call(self) -> float:
        """Return the timeout in seconds for a call whose duration depends on the store size.

        Raises:
            ZetcdError: no member responds within the normal command timeout.
        """
        with suppress(PermissionDenied):  # Some versions of etcd tell their status only to root.
            self.client.status()
        return self.flags.command_timeout if "command_timeout" in self.given else _LONG_SECONDS

    def options(self, endpoints: Sequence[str] = ()) -> ClientOptions:
        """Return the client options. If ``endpoints`` is empty, the endpoints are taken from the flags."""
        user, password = self.credentials
        anonymous, token = self.anonymous_options(endpoints), self.flags.auth_jwt_token
        return replace(anonymous, user=user, password=password, token=token)

    def anonymous_options(self, endpoints: Sequence[str] = ()) -> ClientOptions:
        """Return the options for a client that does not log in."""
        flags, urls = self._connection_flags(), tuple(endpoints) or self.endpoints
        if flags.asks_for_encryption:
            # A failover must not lead from an encrypted endpoint to an unencrypted one.
            urls = tuple(filter(uses_tls, urls)) or urls
            if not (uses_tls(urls[0]) or (flags.cacert and not is_web(urls[0]))):
                self._check_unencrypted(urls)
                flags = replace(flags, cacert="", cert="", key="", insecure_skip_tls_verify=False)
        return ClientOptions(
            endpoints=urls,
            follows_members=False,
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

    def _check_unencrypted(self, urls: Sequence[str]) -> None:
        """Refuse to ignore the TLS flags, except where etcdctl does so and no secret leaves the machine."""
        for url in urls:
            if not is_web(url):
                raise CtlError(
                    f"{url} would not be encrypted: name the members' public keys in --cacert, or use https://"
                )
            if self.would_expose_secret(url):
                raise CtlError(_exposure(url))

    def would_expose_secret(self, endpoint: str) -> bool:
        """Return whether a password or token would leave the machine unencrypted, in spite of the TLS flags."""
        flags, url = self._connection_flags(), self.url_of(endpoint)
        is_plain = flags.asks_for_encryption and is_web(url) and not uses_tls(url)
        return is_plain and (self.sends_password or flags.has_login) and not is_local(url)

    @property
    def would_prompt(self) -> bool:
        """Whether a login would ask for the password."""
        flags = self.flags
        is_known = self._credentials or flags.auth_jwt_token or flags.password or ":" in flags.user
        return bool(flags.user) and not is_known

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
            options = self.options(self._other_members())
            if self.is_long_running:
                options = replace(options, follows_members=self.flags.follow_members)
            self._clients.append(self.connect(options))
        return self._clients[0]

    def _other_members(self) -> list[str]:
        """Return the other members' endpoints if the profile applies and the local member is stopped."""
        own, *others = self.profile.get("members", "").split(",")
        if not others or self.given.intersection(("endpoints", *_TLS)):
            return []
        address = parse_web_address(own)
        try:
            with self._spending() as timeout:
                timeout_share = min(timeout, self.flags.command_timeout / 2)
                socket.create_connection((address.host, address.port), timeout_share).close()
        except OSError:
            sys.stderr.write(f"Note: {own} does not respond, so another member is used\n")
            return others
        return []

    def client_of(self, endpoint: str) -> Client:
        """Return a separate client for a URL or one of `endpoint_names`. The caller must close it.

        Raises:
            NotConnected: this endpoint cannot be used, although others may.
        """
        url = self.url_of(endpoint)
        if self.would_expose_secret(url):
            raise NotConnected(_exposure(url))
        return self.connect(self.options((url,)))

    def url_of(self, endpoint: str) -> str:
        """Return the full form of a URL or of one of `endpoint_names`."""
        return parse_endpoint(dict(self._typed_and_full_endpoints()).get(endpoint, endpoint))

    def connect(self, options: ClientOptions) -> Client:
        """Return a connected client. If the port is wrong, fail immediately instead of waiting for the timeout."""
        if self._has_own_dial_time:
            seconds = min(max(options.timeout, options.connect_timeout), self._seconds_left)
            return dial(options, seconds, is_shared=False)
        return dial(options, min(options.timeout, self._seconds_left))

    @property
    def _has_own_dial_time(self) -> bool:
        """Whether the dialling has an explicit timeout, which the default command timeout must not cut short."""
        return "dial_timeout" in self.given and "command_timeout" not in self.given

    @property
    def _seconds_left(self) -> float:
        dial_seconds = self.flags.dial_timeout if self._has_own_dial_time else 0.0
        return max(max(self.flags.command_timeout, dial_seconds) - self.spent_seconds, 0.0)

    @contextmanager
    def _spending(self) -> Iterator[float]:
        """Yield the timeout for a probe, and count its duration against the command timeout."""
        begun = time.monotonic()
        try:
            yield min(self.flags.dial_timeout, self._seconds_left)
        finally:
            self.spent_seconds += time.monotonic() - begun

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


def _exposure(url: str) -> str:
    return (
        f"{url} ignores the TLS flags, so the password or token would be sent unencrypted: use https://, "
        "or remove those flags and their ETCDCTL_ variables"
    )


def _is_running(commands: frozenset[str]) -> bool:
    """Return whether the current command or its group is one of ``commands``."""
    context = click.get_current_context()
    words = context.command_path.removeprefix(context.find_root().command_path).split()
    return not commands.isdisjoint((words[0], " ".join(words)))


def read_stdin() -> bytes:
    """Read stdin until EOF."""
    return b"".join(read_input(by_line=False))


# --- commands ---------------------------------------------------------------------------------------


def global_options(*, with_environment: bool) -> list[click.Option]:
    """Return the global flags as click options whose callbacks store their values in the `Cli` instance.

    Help shows them only if ``with_environment`` is true. `Cli.read_variables` reads their variables.
    """
    shared: dict[str, Any] = {
        "default": None,
        "expose_value": False,
        "hidden": not with_environment,
        "callback": _record_flag,
    }
    options: list[click.Option] = []
    for flag, text in GLOBAL_FLAGS.items():
        names = [f"--{flag.name}", *((_SHORT[flag.name],) if flag.name in _SHORT else ())]
        own = {"type": _TYPES.get(flag.kind, str)} if flag.takes_value else {"is_flag": True}
        options.append(
            FlagOption(
                names, kind=flag.kind, empty=flag.empty, help=text, is_eager=True, **own, **shared
            )
        )
    return [
        *options,
        click.Option(["--json"], is_flag=True, help="same as --write-out=json", **shared),
    ]


def _record_flag(context: click.Context, option: click.Parameter, value: object) -> None:
    name = str(option.name)
    if name == "json":
        name, value = "write_out", "json" if value else None
    if value is not None:
        root = context.find_root()
        root.obj = root.obj or Cli()
        cast(Cli, root.obj).set_flag(name, value)


class CtlCommand(FlagCommand):
    """A command that accepts the global flags, and can keep the arguments after ``--`` separate."""

    def __init__(self, *arguments: Any, keeps_rest: bool = False, **settings: Any) -> None:  # noqa: ANN401 - click's own signature
        """Add the global flags."""
        super().__init__(*arguments, **settings)
        self.keeps_rest = keeps_rest
        self.params.extend(global_options(with_environment=False))

    def invoke(self, ctx: click.Context) -> object:
        """Run the command, with variables in place of the global flags that were not given."""
        ctx.ensure_object(Cli).read_variables()
        return super().invoke(ctx)

    def format_epilog(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Append a note that explains how to list the global flags."""
        formatter.write(
            "\nUse 'zetcdctl options' for a list of global flags, which apply to all commands.\n"
        )

    def read_line(self, ctx: click.Context, args: list[str]) -> CommandLine:
        """Parse ``args``. If the command runs another program, set aside the arguments after ``--``."""
        line = super().read_line(ctx, args)
        if self.name == "lock" and "json" in line.values:
            # In `lock NAME PROGRAM --json`, the flag is meant for the program, so it must not be consumed.
            late = super().read_line(ctx, args[first_word(args, self.flag_table(ctx)) :])
            if "json" in late.values:
                raise click.NoSuchOption("--json")
        if self.keeps_rest:
            dash = len(line.arguments) - line.trailing
            line.arguments, ctx.meta[_TRAILING_ARGS] = line.arguments[:dash], line.arguments[dash:]
        return line


def trailing_args() -> list[str]:
    """Return the arguments that followed ``--``."""
    return list(click.get_current_context().meta.get(_TRAILING_ARGS, ()))


def command(name: str, **settings: Any) -> Callable[[Callable[..., int | None]], CtlCommand]:  # noqa: ANN401 - click's own signature
    """Return a decorator that turns a function into a zetcdctl command."""
    return click.command(name, cls=CtlCommand, **settings)


def environment(name: str) -> str:
    """Return the value of an etcdctl environment variable, or "" if it is not set."""
    return os.environ.get(variable_of(name), "")
