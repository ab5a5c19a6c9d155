"""The files that the checks read, parsed once per run."""

import ast
from collections.abc import Iterator
from functools import cache
from pathlib import Path

# `argosy` has a link to each of these. The checks do not follow links, so they see each file once.
LINKED_FOLDERS = ("bench", "sql_lite_frontend", "txn", "ranges", "node")
PACKAGES = ("argosy", *LINKED_FOLDERS)


def modules(root: Path, *folders: str) -> Iterator[tuple[str, Path]]:
    """Yield the relative name and the path of every Python file in these folders, sorted."""
    for folder in folders or (*PACKAGES, "tests"):
        for path in sorted((root / folder).rglob("*.py")):
            yield path.relative_to(root).as_posix(), path


def engine_modules(root: Path) -> Iterator[tuple[str, str, Path]]:
    """Yield the relative name, the module name within `argosy`, and the path of each file that handles users' data."""
    for name, path in modules(root, *PACKAGES):
        module = name.removeprefix("argosy/").replace("sql_lite_frontend", "sql").removesuffix(".py").replace("/", ".")
        if not module.startswith(("bench.", "testing.", "cli.")):
            yield name, module.removesuffix(".__init__"), path


@cache
def _parse(path: Path, _stamp: int) -> ast.Module:
    return ast.parse(path.read_text(encoding="utf-8"), str(path))


def parse(path: Path) -> ast.Module:
    """Return the syntax tree of a file. It is cached until the file changes."""
    return _parse(path, path.stat().st_mtime_ns)
