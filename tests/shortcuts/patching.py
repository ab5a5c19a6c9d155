"""The replacement of the product's functions, conditions and constants, in the interpreted build.

A target is `module:function` or `module:Class.method`, without the prefix `argosy.`. A function keeps its identity and
gets other code, so the change also reaches bound methods, tables of functions and modules that are imported later.
"""

import ast
import inspect
import re
from collections.abc import Callable
from functools import cache
from importlib import import_module
from pathlib import Path
from types import CodeType, FunctionType, ModuleType

import pytest

import argosy

PACKAGES = ("node", "ranges", "txn", "sql", "api", "backup", "runtime", "dbapi", "gateway", "testing")
IMPORT = re.compile(r"\n(?:lazy )?from argosy\.([\w.]+) import (\([^)]*\)|[^#\n]*)")


def resolve(target: str):
    """Return the object that a target names."""
    module, _, path = target.partition(":")
    found = import_module(f"argosy.{module}")
    for name in path.split("."):
        found = vars(found)[name]
    return found


def function_of(target: str) -> FunctionType:
    """Return the function of a target, without its decorators."""
    found = resolve(target)
    return inspect.unwrap(found.fget if isinstance(found, property) else found)


def _forward(*arguments, _around, _original, **named):
    return _around(_original, *arguments, **named)


def _forward_coroutine(*arguments, _around, _original, **named):
    return (yield from _around(_original, *arguments, **named))


async def _forward_async(*arguments, _around, _original, **named):
    return await _around(_original, *arguments, **named)


def wrap(patch: pytest.MonkeyPatch, target: str, around: Callable) -> None:
    """Make each call of a function a call of `around(original, *arguments)`."""
    function = function_of(target)
    if function.__closure__:  # A method that uses `super` accepts only code that does too.
        owner, _, name = target.rpartition(".")
        patch.setattr(resolve(owner), name, lambda *arguments, **named: around(function, *arguments, **named))
        return
    original = FunctionType(function.__code__, function.__globals__, argdefs=function.__defaults__)
    original.__kwdefaults__ = function.__kwdefaults__
    forward = _forward_async if inspect.iscoroutinefunction(function) else _forward
    forward = _forward_coroutine if inspect.isgeneratorfunction(function) else forward
    # In this order, a call from another thread works at every moment.
    patch.setattr(
        function, "__kwdefaults__", {**(function.__kwdefaults__ or {}), "_around": around, "_original": original}
    )
    patch.setattr(function, "__code__", forward.__code__)


def intercept(patch: pytest.MonkeyPatch, target: str, expression: str, through: Callable) -> None:
    """Pass the value of an expression, which must occur once in a function, through `through`."""
    function = function_of(target)
    while original := (function.__kwdefaults__ or {}).get("_original"):
        function = original
    # The name of each interceptor is its expression, so the code itself lists the earlier ones.
    prefix = f"{target} "
    names = (*(each for each in function.__code__.co_names if each.startswith(prefix)), prefix + expression)
    function.__globals__.setdefault(names[-1], lambda value: value)  # A suspended coroutine can outlast the patch.
    patch.setitem(function.__globals__, names[-1], through)
    patch.setattr(function, "__code__", _intercepting_code(target, function.__code__.co_filename, names))


@cache
def _intercepting_code(target: str, filename: str, names: tuple[str, ...]) -> CodeType:
    definition = ast.parse(Path(filename).read_text(encoding="utf-8"))
    for part in target.partition(":")[2].split("."):
        definition = next(each for each in definition.body if getattr(each, "name", "") == part)
    for name in names:
        interception = _Interception(name)
        interception.visit(definition)
        assert interception.count == 1, f"expected one match of {name!r}, but found {interception.count}"
    module = ast.fix_missing_locations(ast.Module([definition], []))
    code = compile(module, filename, "exec")
    scopes = (definition.name, f"<generic parameters of {definition.name}>")  # The latter encloses a generic function.
    while code.co_name != definition.name:
        code = next(each for each in code.co_consts if isinstance(each, CodeType) and each.co_name in scopes)
    return code


class _Interception(ast.NodeTransformer):
    def __init__(self, name: str) -> None:
        self._name = name
        self._wanted = ast.dump(ast.parse(name.partition(" ")[2], mode="eval").body)
        self.count = 0

    def visit(self, node: ast.AST) -> ast.AST:
        if not isinstance(node, ast.expr) or ast.dump(node) != self._wanted:
            return self.generic_visit(node)
        self.count += 1
        return ast.copy_location(ast.Call(ast.Name(self._name, ast.Load()), [node], []), node)


def set_global(patch: pytest.MonkeyPatch, target: str, value: object) -> None:
    """Replace a global in the module that defines it, and in all that import it."""
    name = target.partition(":")[2]
    for module in reversed(holders_of(target)):  # An importer that is lazy must get the original first.
        patch.setattr(module, name, value)


@cache
def holders_of(target: str) -> list[ModuleType]:
    """Import and return the modules that have a global. One that was imported later would keep a replacement."""
    module, _, name = target.partition(":")
    importers = _importers().get(target, ())
    return [import_module(f"argosy.{module}"), *(each for other in importers for each in holders_of(f"{other}:{name}"))]


@cache
def _importers() -> dict[str, list[str]]:
    root = Path(argosy.__file__).parent
    importers = {}
    for path in (path for package in PACKAGES for path in sorted((root / package).rglob("*.py"))):
        importer = ".".join(path.relative_to(root).with_suffix("").parts).removesuffix(".__init__")
        for module, names in IMPORT.findall(path.read_text(encoding="utf-8")):
            for name in names.strip("()").split(","):
                importers.setdefault(f"{module}:{name.strip()}", []).append(importer)
    return importers
