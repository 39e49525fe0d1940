"""The options of encrypted native connections. `zetcd.client.keyring` applies them."""

from __future__ import annotations

from dataclasses import asdict, dataclass, replace
from pathlib import Path

from zetcd.client.web import TlsOptions


@dataclass(frozen=True, slots=True, kw_only=True)
class CurveOptions:
    """Paths to the key files used for ``tcp://`` endpoints. Use ``zetcd keys`` to create these files."""

    #: The file containing the members' public keys. If not set, connections are unencrypted.
    server_keys_file: str = ""
    #: The file containing the client's secret key. If not set, the client is anonymous.
    key_file: str = ""
    #: The file containing the client's public key. If not set, the public key is derived from the secret key.
    public_key_file: str = ""


def with_absolute_paths[Files: (CurveOptions, TlsOptions)](files: Files) -> Files:
    """Return options whose files can be read again after the working directory has changed."""
    paths = {name: path for name, path in asdict(files).items() if name.endswith("_file") and path}
    return replace(files, **{name: str(Path(path).absolute()) for name, path in paths.items()})  # type: ignore[arg-type]
