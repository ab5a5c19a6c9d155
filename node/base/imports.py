"""Imports of many modules at once, and the refusal to load any after Argosy's files have been replaced."""

import gc
import os
import sys
from importlib import _bootstrap, import_module
from importlib.machinery import ModuleSpec
from types import FrameType, ModuleType
from typing import Any, cast

REPLACED_MESSAGE = "Argosy was upgraded, removed or made unreadable while this program ran; restart this program"


def import_tree(name: str) -> ModuleType:
    """Import a module with all that it imports, even under `-X lazy_imports=all`, as the files may change later.

    The cyclic collector is paused, because imports create many objects and no garbage.
    """
    is_new, was_enabled, was_lazy = name not in sys.modules, gc.isenabled(), sys.get_lazy_imports() == "all"
    gc.disable()
    sys.set_lazy_imports("normal")
    try:
        return import_module(name)
    finally:
        if is_new:
            promote_young_objects()
        if was_enabled:
            gc.enable()
        if was_lazy:
            sys.set_lazy_imports("all")


def promote_young_objects() -> None:
    """Move all objects to the oldest generation without a collection, unless the program has frozen some."""
    if not gc.get_freeze_count():
        gc.freeze()
        gc.unfreeze()


def blocks_imports(frame: FrameType | None) -> bool:
    """Return whether the thread of a frame holds the global import lock, or the lock of one of Argosy's modules."""
    while frame is not None:
        if frame.f_globals is vars(_bootstrap):
            function = frame.f_code.co_name
            if function in ("_find_spec", "_get_module_lock", "cb"):
                return True
            if function == "_find_and_load" and frame.f_locals["name"].startswith("argosy."):
                return True
        frame = frame.f_back
    return False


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


class _LoadedModule:
    """A loader that returns a module which has been loaded before."""

    def __init__(self, module: ModuleType) -> None:
        self._module, self._spec = module, module.__spec__

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        return self._module

    def exec_module(self, module: ModuleType) -> None:
        module.__spec__ = self._spec


class _ReleaseGuard:
    """An entry of `sys.meta_path` that lets each of Argosy's modules be loaded only once, and only of this release.

    `mock.patch.dict(sys.modules)` forgets the modules that were loaded meanwhile. A copy would have other classes.
    """

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        if not name.startswith("argosy."):
            return None
        package, _, last = name.rpartition(".")
        loaded = vars(sys.modules[package]).get(last) if package in sys.modules and target is None else None
        if type(loaded) is ModuleType and loaded.__name__ == name:
            return ModuleSpec(name, cast(Any, _LoadedModule(loaded)))
        if is_package_replaced():
            raise ImportError(f"cannot load {name}: {REPLACED_MESSAGE}", name=name)
        return None


sys.meta_path.insert(0, _ReleaseGuard())
