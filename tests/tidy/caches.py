"""Finds caches that the list of shortcuts lacks. A fast path has no form by which it could be found."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

from tests.shortcuts.entries import SHORTCUTS
from tests.shortcuts.exemptions import EXEMPTIONS
from tests.tidy.sources import engine_modules, parse

MEMOIZERS = ("cache", "lru_cache", "cached_property")
CACHE_NAME = re.compile(r"(^|_)(cache|memo)s?$", re.IGNORECASE)


def unlisted_caches(root: Path) -> list[str]:
    """Report the caches that neither have an audit nor are exempt, and the exemptions that name no cache."""
    audited = {target for each in SHORTCUTS.values() if each.audit for target in each.caches}
    exempt = {target for targets in EXEMPTIONS.values() for target in targets.split()}
    findings = []
    found = set()
    for name, module, path in engine_modules(root):
        for cache, line in dict(_caches(parse(path))).items():
            found.add(target := f"{module}:{cache}")
            if target not in audited and target not in exempt:
                findings.append(f"{name}:{line}: {target} looks like a cache; add it to tests/shortcuts/entries/")
    stale = exempt - found if (root / "tests/shortcuts").exists() else ()
    return findings + [f"tests/shortcuts/exemptions.py:1: {each} is not a cache" for each in sorted(stale)]


def _caches(module: ast.Module) -> Iterator[tuple[str, int]]:
    for top in module.body:
        is_class = isinstance(top, ast.ClassDef)
        if is_class and top.name.endswith("Cache"):
            yield top.name, top.lineno
        for member in top.body if is_class else (top,):
            for name in _caches_in(member):
                yield f"{top.name}.{name}" if is_class else name, member.lineno


def _caches_in(member: ast.stmt) -> Iterator[str]:
    """Yield the name of a member that uses a memoizer, and those of the containers that it creates or fills."""
    is_function = isinstance(member, ast.FunctionDef | ast.AsyncFunctionDef)
    for node in ast.walk(member):
        applied = [node.func] if isinstance(node, ast.Call) else getattr(node, "decorator_list", ())
        if any(_is_memoizer(each) for each in applied):
            yield member.name if is_function else _last_name(_targets(member)[0])
        for target in _targets(node):
            if (isinstance(target, ast.Attribute) or not is_function) and _creates_cache(target, node.value):
                yield _last_name(target)
            if is_function and isinstance(target, ast.Subscript) and _is_filled_on_a_miss(target, member):
                yield _last_name(target.value)


def _is_memoizer(node: ast.expr) -> bool:
    return _last_name(node) in MEMOIZERS and ast.unparse(node).removeprefix("functools.") in MEMOIZERS


def _targets(node: ast.AST) -> list[ast.expr]:
    if isinstance(node, ast.Assign):
        return node.targets
    return [node.target] if isinstance(node, ast.AnnAssign) and node.value else []


def _last_name(node: ast.AST) -> str:
    return getattr(node, "attr", "") or getattr(node, "id", "")


def _creates_cache(target: ast.expr, value: ast.expr) -> bool:
    if not isinstance(value, ast.Call | ast.Dict):
        return False
    return bool(CACHE_NAME.search(_last_name(target))) or "StatementCache" in map(_last_name, ast.walk(value))


def _is_filled_on_a_miss(entry: ast.Subscript, function: ast.stmt) -> bool:
    """Return whether a function looks an entry up, stores it, and returns it. Local containers do not count."""
    if not isinstance(entry.value, ast.Attribute) and not re.match(r"[_A-Z]", _last_name(entry.value)):
        return False
    container = re.escape(ast.unparse(entry.value))
    tested = rf" in {container}\b.*return {container}[\[.]"
    fetched = rf"(\w+)(: [^=\n]*)? :?= {container}\.get\(.*return \1$"
    return bool(re.search(f"{fetched}|{tested}", ast.unparse(function), re.DOTALL | re.MULTILINE))
