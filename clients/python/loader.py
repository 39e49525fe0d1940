"""Loads the package ``zetcd``: the server's if that is installed, otherwise the client's own.

The distribution zetcd-client installs this file as ``zetcd.py``, and its modules below ``_zetcd_client``.
So it shares no file with the server, and either can be installed or removed without harm to the other.
The server's package must win wherever it is on the path: it contains the client, and the client does not contain it.
"""

import sys
from importlib.machinery import PathFinder
from importlib.util import module_from_spec
from pathlib import Path


def _load() -> None:
    """Put the package in the place of this module."""
    others = [each for each in sys.path if Path(each).name != "_zetcd_client"]
    for folder in (*others, str(Path(__file__).with_name("_zetcd_client"))):
        spec = PathFinder.find_spec("zetcd", [folder])
        if spec and spec.loader and spec.submodule_search_locations:
            sys.modules["zetcd"] = package = module_from_spec(spec)
            spec.loader.exec_module(package)
            return
    raise ImportError("the folder _zetcd_client is missing: install zetcd-client again")


_load()
