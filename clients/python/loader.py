"""Loads the ``zetcd`` package from the server distribution if it is installed, or else from the client's.

The zetcd-client distribution installs this file as ``zetcd.py`` and puts its modules under ``_zetcd_client``. The
client and the server therefore share no files, and either can be installed or removed without breaking the other. The
server's package must take precedence regardless of its position on the import path, because it is a superset of the
client's.
"""

import sys
from importlib.machinery import PathFinder
from importlib.util import module_from_spec
from pathlib import Path


def _load() -> None:
    """Replace this module with the real package in `sys.modules`."""
    others = [each for each in sys.path if Path(each).name != "_zetcd_client"]
    for folder in (*others, str(Path(__file__).with_name("_zetcd_client"))):
        spec = PathFinder.find_spec("zetcd", [folder])
        if spec and spec.loader and spec.submodule_search_locations:
            sys.modules["zetcd"] = package = module_from_spec(spec)
            spec.loader.exec_module(package)
            return
    raise ImportError("the folder _zetcd_client is missing: install zetcd-client again")


_load()
