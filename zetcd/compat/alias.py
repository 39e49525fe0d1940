"""Loads the moved and split modules listed in `zetcd.compat.imports`.

The code that finds a module spec must not import anything. Python holds the global import lock during the search, so
waiting for a module that another thread is loading would cause a deadlock.
"""

from __future__ import annotations

import sys
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from types import CodeType, ModuleType
    from typing import Any


def alias_spec(name: str, current: str) -> ModuleSpec | None:
    """Return a spec that makes ``name`` an alias for module ``current``, or None if there is no such module."""
    real = _find_without_import(current)
    if real is None:
        return None
    loader: Any = _Alias(real)
    spec = ModuleSpec(name, loader, origin=real.origin)
    spec.submodule_search_locations = real.submodule_search_locations
    return spec


def _find_without_import(name: str) -> ModuleSpec | None:
    package = name.rpartition(".")[0]
    parent = _find_without_import(package) if "." in package else sys.modules[package].__spec__
    path = parent.submodule_search_locations if parent else None
    return PathFinder.find_spec(name, path) if path else None


def split_spec(name: str, path: Sequence[str] | None, heirs: Sequence[str]) -> ModuleSpec | None:
    """Return a spec whose module looks up missing attributes in ``heirs``. Only programs for 0.5.0 call this."""
    spec = PathFinder.find_spec(name, path)
    if spec:
        call_after_import(
            spec, lambda: name in sys.modules and add_old_names(sys.modules[name], heirs, "")
        )
    return spec


def call_after_import(spec: ModuleSpec, callback: Callable[[], object]) -> None:
    """Patch a module's loader so that it calls ``callback`` after executing the module."""
    loader: Any = spec.loader
    execute = loader.exec_module

    def exec_module(module: ModuleType) -> None:
        execute(module)
        callback()

    loader.exec_module = exec_module


def add_old_names(module: ModuleType, heirs: Sequence[str], renamed: str) -> bool:
    """Give a module the names that it no longer defines. Return False if the module is still loading.

    Missing attributes are looked up in the ``heirs`` modules. ``renamed`` holds ``old=new`` pairs.
    """

    def find(attribute: str) -> object:
        for heir in () if attribute.startswith("_") else heirs:
            if attribute in (names := vars(import_module(heir))):
                return names[attribute]
        raise AttributeError(f"module {module.__name__!r} has no attribute {attribute!r}")

    for old, new in (pair.split("=") for pair in renamed.split()):
        if not hasattr(module, new):
            return False
        setattr(module, old, getattr(module, new))
    if heirs:
        vars(module)["__getattr__"] = find
    return True


class _Alias:
    """The loader for module aliases. It does not subclass importlib.abc.Loader, which is slow to import."""

    def __init__(self, real: ModuleSpec) -> None:
        self._real = real

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        """Return a placeholder module that forwards attribute access to the real module.

        Forwarding is necessary because a concurrent import may receive the placeholder.
        """
        real = import_module(self._real.name)
        placeholder = type(sys)(spec.name)
        vars(placeholder)["__getattr__"] = lambda attribute: getattr(real, attribute)
        return placeholder

    def exec_module(self, module: ModuleType) -> None:
        # The import system returns whichever module is in sys.modules after this method finishes.
        sys.modules[module.__name__] = sys.modules[self._real.name]

    def get_code(self, name: str) -> CodeType | None:
        """Return the real module's code object, so that ``python -m`` works with the alias."""
        loader: Any = self._real.loader
        code: CodeType | None = loader.get_code(self._real.name)
        return code
