"""Loads the ``zetcd`` package from the server distribution if it is installed, or else from the client's.

zetcd-client keeps its package in ``_zetcd_client``, so that it shares no file with the server, and either can be
removed without breaking the other. ``zetcd_client.pth`` puts that folder on the import path. This code runs in two
places:

- At the end of the client's ``zetcd/__init__.py``. The server's package is a superset, so it takes precedence even if
  it comes later on the import path.
- As ``zetcd.py``, for ``pip install --target``, where Python reads no ``.pth`` file. It is installed as a data file,
  which lands beside the package only there. In ``site-packages``, it would hide the package from editors.
"""


def _load() -> None:
    """Replace this module in `sys.modules`, unless it is the right package already."""
    import sys  # noqa: PLC0415 - these names must not become part of the package
    from importlib.machinery import PathFinder  # noqa: PLC0415
    from importlib.util import module_from_spec  # noqa: PLC0415
    from pathlib import Path  # noqa: PLC0415

    here = Path(__file__)
    folders = sorted(sys.path, key=lambda each: Path(each).name == "_zetcd_client")
    for folder in (*folders, str(here.with_name("_zetcd_client"))):
        spec = PathFinder.find_spec("zetcd", [folder])
        if spec and spec.loader and spec.submodule_search_locations:
            if spec.origin != __file__:
                sys.modules["zetcd"] = package = module_from_spec(spec)
                spec.loader.exec_module(package)
            return
    if here.name != "__init__.py":
        raise ImportError("the folder _zetcd_client is missing: install zetcd-client again")


_load()
