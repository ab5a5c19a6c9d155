"""Imports of many modules at once, and attributes that put off an import until their first use."""

import gc
from collections.abc import Callable
from importlib import import_module
from types import ModuleType
from typing import Generic, TypeVar

Owner = TypeVar("Owner")
T = TypeVar("T")


def import_tree(name: str) -> ModuleType:
    """Import a module with the cyclic collector paused. Imports create many objects and no garbage."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        return import_module(name)
    finally:
        if was_enabled:
            gc.enable()


class OnFirstUse(Generic[Owner, T]):
    """A `cached_property` that gives all threads the same value, without a lock that a fork could inherit."""

    def __init__(self, build: Callable[[Owner], T]) -> None:
        self._build = build

    def __get__(self, owner: Owner, _: type) -> T:
        if owner is None:
            raise AttributeError(f"only instances have {self._build.__name__}")
        value: T = vars(owner).setdefault(self._build.__name__, self._build(owner))
        return value
