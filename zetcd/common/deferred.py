"""Lets a command skip imports that an application needs up front.

An application may fork, start threads or lose access to its files before it first uses a module, so ``lazy import``
could fail or deadlock there. A module that sets ``__lazy_modules__ = DEFERRED`` therefore imports eagerly, unless the
program has added the imported module's name first.
"""

#: The modules to import on first use.
DEFERRED: set[str] = set()
