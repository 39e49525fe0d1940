"""The options with which the commands of ``zetcd standby`` name the member and its source."""

from __future__ import annotations

from collections.abc import Callable
from functools import wraps
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import click

from zetcd.commands.backup.options import FILE, refusing
from zetcd.errors import InvalidArgument

if TYPE_CHECKING:
    from zetcd.standby.source import SourceOptions

_OPTIONS: Final = (
    click.argument("config_file", type=FILE),
    click.option(
        "--from",
        "urls",
        required=True,
        metavar="URLS",
        envvar="ZETCD_STANDBY_FROM",
        show_envvar=True,
        help="Client URLs of the source, with commas between them.",
    ),
    *(
        click.option(
            f"--{name}",
            type=kind,
            envvar=f"ZETCD_STANDBY_{name.upper()}",
            show_envvar=True,
            help=text,
        )
        for name, kind, text in (
            ("cacert", FILE, "Authority of the source's certificates."),
            ("cert", FILE, "Certificate to show to the source."),
            ("key", FILE, "Key of that certificate."),
            ("user", str, "name[:password] of a user with the role root at the source."),
            ("password", str, "Password of --user, which is then only the name."),
        )
    ),
)


def with_source(command: Callable[..., None]) -> Callable[..., None]:
    """Give a command CONFIG_FILE and the source's options, as a `Config` and a `SourceOptions`.

    A `ZetcdError` that it raises becomes a line and an exit code.
    """

    @wraps(command)
    def called(config_file: Path, **given: Any) -> None:  # noqa: ANN401 - click has checked each of them
        from zetcd.config import load_config  # noqa: PLC0415 - `zetcd --help` must answer at once

        names = ("urls", "cacert", "cert", "key", "user", "password")
        with refusing():
            source = _source(*(str(given.pop(each) or "") for each in names))
            command(load_config(config_file), source, **given)

    for option in reversed(_OPTIONS):
        option(called)
    return called


def _source(*given: str) -> SourceOptions:
    from zetcd.client.web import TlsOptions, parse_web_address  # noqa: PLC0415
    from zetcd.standby.source import Source, SourceOptions  # noqa: PLC0415

    urls, cacert, cert, key, user, password = given
    try:
        endpoints = tuple(str(parse_web_address(each.strip())) for each in urls.split(","))
    except InvalidArgument as error:
        raise InvalidArgument(field="--from", value=error.value, limit=error.limit) from None
    if not password:
        user, _, password = user.partition(":")
    if bool(user) != bool(password):
        raise InvalidArgument("--user needs a password: name:password, or $ZETCD_STANDBY_PASSWORD")
    tls = TlsOptions(ca_file=cacert, cert_file=cert, key_file=key)
    options = SourceOptions(endpoints, tls, user, password)
    Source(options).close()  # Reads the certificates.
    return options
