"""Imports of many modules at once, and the refusal to load any after Argosy's files have been replaced."""

import gc
import os
import sys
from importlib import import_module
from types import ModuleType

REPLACED_MESSAGE = "Argosy was upgraded, removed or made unreadable while this program ran; restart this program"


def import_tree(name: str) -> ModuleType:
    """Import a module with all that it imports, even under `-X lazy_imports=all`, as the files may change later.

    The cyclic collector is paused, because imports create many objects and no garbage.
    """
    was_enabled, was_lazy = gc.isenabled(), sys.get_lazy_imports() == "all"
    gc.disable()
    sys.set_lazy_imports("normal")
    try:
        return import_module(name)
    finally:
        if was_enabled:
            gc.enable()
        if was_lazy:
            sys.set_lazy_imports("all")


def _installed_at() -> int | None:
    """Return the time of this file, which an installer rewrites for each release. It is None in an archive."""
    try:
        return os.stat(__file__).st_mtime_ns
    except OSError:
        return None


_LOADED_INSTALLATION = _installed_at()


def is_package_replaced() -> bool:
    """Return whether further modules or a child process could belong to another release."""
    return _installed_at() != _LOADED_INSTALLATION


class _ReleaseGuard:
    """An entry of `sys.meta_path` that finds nothing, and only refuses."""

    def find_spec(self, name: str, *_: object, **_named: object) -> None:
        if name.startswith("argosy.") and is_package_replaced():
            raise ImportError(f"cannot load {name}: {REPLACED_MESSAGE}", name=name)


sys.meta_path.insert(0, _ReleaseGuard())
