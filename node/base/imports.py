"""Imports of many modules at once."""

import gc
from importlib import import_module
from types import ModuleType


def import_tree(name: str) -> ModuleType:
    """Import a module with the cyclic collector paused. Imports create many objects and no garbage."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        return import_module(name)
    finally:
        if was_enabled:
            gc.enable()
