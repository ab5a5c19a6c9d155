"""An importer that loads Argosy's modules as they are written, in hosts that would change their `assert` statements.

`python -O` removes those statements, although they guard stored data. pytest rewrites them in every package that has a
plugin, which is slow. This module is loaded before its own importer, so it must not contain one.
"""

import os
import sys
from collections.abc import Sequence
from functools import cache
from importlib.machinery import EXTENSION_SUFFIXES, ExtensionFileLoader, FileFinder, ModuleSpec, SourceFileLoader
from types import CodeType


class _PlainLoader(SourceFileLoader):
    """A loader that compiles without optimization, and shares the cached bytecode of runs without `-O`."""

    def source_to_code(self, data: bytes, path: str, *_: object) -> CodeType:  # type: ignore[override]
        return compile(data, path, "exec", dont_inherit=True, optimize=0)

    def get_data(self, path: str) -> bytes:
        return super().get_data(_unoptimized(path))

    def set_data(self, path: str, data: bytes, **options: int) -> None:  # type: ignore[override]
        super().set_data(_unoptimized(path), data, **options)


def _unoptimized(path: str) -> str:
    return path.replace(f".opt-{sys.flags.optimize}.pyc", ".pyc")


@cache
def _finder(folder: str) -> FileFinder:
    return FileFinder(folder, (ExtensionFileLoader, EXTENSION_SUFFIXES), (_PlainLoader, [".py"]))


class PlainImporter:
    """An entry of `sys.meta_path` that takes only the modules inside the package `argosy`."""

    def find_spec(self, name: str, path: Sequence[str] | None, _: object = None, /) -> ModuleSpec | None:
        """Return how to load a module from its file, or None to leave it to the other importers."""
        spec = _finder(path[0]).find_spec(name) if path and name.startswith("argosy.") else None
        return spec if spec is not None and spec.loader is not None else None


def keep_assertions(package_path: Sequence[str]) -> None:
    """Load all further modules of Argosy with their assertions. Raises ImportError if their source is missing."""
    importer = PlainImporter()
    if importer.find_spec(__name__, package_path) is None:
        raise ImportError(
            "this copy of argosy was compiled with -O, which has removed the checks that guard stored data; include "
            "its .py files outside any archive, or build the program without -O"
        )
    sys.meta_path.insert(0, importer)


def pyinstaller_hooks() -> list[str]:
    """Return the folder of `hook-argosy.py`. PyInstaller calls this through an entry point."""
    return [os.path.join(os.path.dirname(__file__), "building")]
