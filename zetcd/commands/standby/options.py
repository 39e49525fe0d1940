"""Options shared by the ``zetcd standby`` commands for specifying the member and the source cluster."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import wraps
from pathlib import Path
from typing import Any, Final

import click

from zetcd.commands.backup.options import FILE, exit_on_error, print_note
from zetcd.errors import InvalidArgument
lazy from zetcd.client.web import TlsOptions, parse_web_address
lazy from zetcd.config import load_config
lazy from zetcd.standby import variables
lazy from zetcd.standby.source import SourceClient, SourceOptions

_FROM: Final = click.option(
    "--from",
    "urls",
    metavar="URLS",
    envvar="ZETCD_STANDBY_FROM",
    show_envvar=True,
    help="Comma-separated client URLs of the source cluster. By default, the URLs and credentials are read "
    "from standby.env in the same directory as CONFIG_FILE.",
)
_CREDENTIALS: Final = (
    ("cacert", FILE, "CA bundle used to verify the source cluster's certificates."),
    ("cert", FILE, "Client certificate to present to the source cluster."),
    ("key", FILE, "Private key for the client certificate."),
    (
        "user",
        str,
        (
            "User to authenticate as, in the form name[:password]. Must have the root role on the source cluster."
        ),
    ),
    (
        "password",
        str,
        "Password for --user. If this option is set, --user must contain only the user name.",
    ),
)
#: Groups of related options. The options in a group are always read together from the same place.
_GROUPS: Final = (("cacert",), ("cert", "key"), ("user", "password"))


def with_credentials(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options for authenticating to the source cluster."""
    for name, kind, text in reversed(_CREDENTIALS):
        variable = f"ZETCD_STANDBY_{name.upper()}"
        click.option(f"--{name}", type=kind, envvar=variable, show_envvar=True, help=text)(command)
    return command


def with_source(command: Callable[..., None]) -> Callable[..., None]:
    """Add the CONFIG_FILE argument and the source cluster options to a command.

    The decorated command receives a `Config` and a `SourceOptions`. Any `ZetcdError` that it raises is converted to an
    error message and an exit code.
    """

    @click.argument("config_file", type=FILE)
    @_FROM
    @with_credentials
    @wraps(command)
    def called(config_file: Path, urls: str | None, **given: Any) -> None:  # noqa: ANN401 - click has checked each of them
        credentials = {name: given.pop(name) for name, _, _ in _CREDENTIALS}
        with exit_on_error():
            stored = variables.read(config_file.parent, print_note) if urls is None else {}
            if not (urls := stored.get("from", urls)):
                raise click.UsageError("Missing option '--from'.")
            source = source_of(endpoints_of(urls), merge_credentials(credentials, stored))
            command(load_config(config_file), source, **given)

    return called


def merge_credentials(*places: Mapping[str, object]) -> dict[str, str]:
    """Merge the credential options from several mappings.

    Each group of related options is taken from the first mapping in ``places`` that sets any option in the group.
    """
    values = {}
    for group in _GROUPS:
        place = next((each for each in places if any(map(each.get, group))), places[0])
        values.update({name: str(place.get(name) or "") for name in group})
    return values


def endpoints_of(urls: str) -> tuple[str, ...]:
    """Parse the value of ``--from``."""
    try:
        return tuple(str(parse_web_address(each.strip())) for each in urls.split(","))
    except InvalidArgument as error:
        raise InvalidArgument(field="--from", value=error.value, limit=error.limit) from None


def source_of(endpoints: tuple[str, ...], credentials: Mapping[str, str]) -> SourceOptions:
    """Build the connection options for a source cluster. Raise `InvalidArgument` if they are invalid."""
    user, password = credentials["user"], credentials["password"]
    if not password:
        user, _, password = user.partition(":")
    if bool(user) != bool(password):
        raise InvalidArgument(
            "--user requires a password; use name:password or set $ZETCD_STANDBY_PASSWORD"
        )
    files = (credentials[each] for each in ("cacert", "cert", "key"))
    cacert, cert, key = (each and str(Path(each).absolute()) for each in files)
    tls = TlsOptions(ca_file=cacert, cert_file=cert, key_file=key)
    options = SourceOptions(endpoints, tls, user, password)
    SourceClient(options).close()  # Check that the certificates can be loaded.
    return options
